// Package transactions runs the examples of docs/guides/transactions.md, and the manual's examples
// for FastAPI, Rails and Alembic, as printed, against a real PostgreSQL.
//
// Each example becomes part of a small application from testdata. For each line {"id": N} on its
// standard input, the application calls the example concurrently, and then prints {"id": N}, with a
// field "error" if the call failed. It reaches the database through a proxy that can delay one
// statement, so a test can pause a holder without changing the example.
//
// The tests need the build tag "clients", "tools/install frameworks npm-tools", and the system packages of
// "make clients FULL=1".
package transactions
