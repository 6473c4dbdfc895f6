// Package compat checks the current tree against the previous release, which it builds from git
// history. Stored data must open whole, and a cluster must keep all its state through a rolling
// upgrade and a rollback. Three more checks stand for the programs of that release's users:
//
//   - Its names still exist: routes, fields, flags, metrics and the libraries' APIs.
//   - The examples of its manual run on the current server and libraries.
//   - Its libraries pass their conformance scenarios with the current server.
//
// Those three accept a difference only if deliberateBreaks lists it with its step in the changelog.
//
// The tests are behind the build tag "compat". "make compat" runs the quick ones, and
// "make compat FULL=1" runs all.
package compat
