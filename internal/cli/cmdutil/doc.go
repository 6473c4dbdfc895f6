// Package cmdutil holds the building blocks of the commands: standard streams, connection flags,
// flag value types, tables, logging, and the translation of client errors into messages and exit
// codes.
package cmdutil
