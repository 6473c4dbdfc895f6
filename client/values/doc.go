// Package values parses user input: server addresses, API keys, lock names, and text or PEM
// files. The command line, the server and the Go client all use it, so that the same
// input means the same everywhere. The tables in test/cases specify what is accepted and rejected,
// and the clients in other languages are tested against the same tables. A [Reloader] keeps a
// value from a file up to date.
//
// Errors say what is wrong and how to fix it, and never include a secret. All functions are safe
// for concurrent use.
package values
