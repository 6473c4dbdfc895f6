// Package clienttest has no code of its own. Its tests run the Go client against a real server in a
// testing/synctest bubble. They are in this module because the client's module has no dependencies.
package clienttest
