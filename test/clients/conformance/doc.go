// Package conformance checks that all clients and the command line behave alike. The scenarios in
// the scenarios directory run against each client through a driver, with a real server behind a
// fault-injecting proxy. README.md describes the shared behaviour, the scenario format and the
// driver protocol.
package conformance
