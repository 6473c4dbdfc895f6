// Package input parses the user input that only the command line and the server read: durations,
// paths, lists of lock names and text files. Package values of the Go client has the parsers that
// they share with the client libraries.
//
// Errors say what is wrong and how to fix it. All functions are safe for concurrent use.
package input
