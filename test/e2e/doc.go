// Package e2e runs black-box tests of a single server process: over HTTP, with signals, with a disk
// that fails, fills up or stalls, and by killing the server at each fsync.
//
// The tests run as any user on Linux. Those that need more (strace, permission to mount or trace,
// time namespaces, curl, Python's requests) are skipped where it is missing. Tests poll for
// conditions with generous deadlines, so they do not depend on the machine's speed.
//
// The package also checks for leaks. Every lock key, session ID, owner, metadata value and API key
// is registered, and TestMain finally searches all server output, metrics and error responses for
// them.
package e2e
