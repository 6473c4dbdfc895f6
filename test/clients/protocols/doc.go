// Package protocols tests the server with third-party Redis and MySQL clients, and maintains their
// table in docs/migrate/client-libraries.md. It contains only tests. If the protocol's reference
// server is installed, each client also runs against that, so a test cannot pass by relying on a
// quirk of ours.
//
// To add a client, write a small program in the directory clients and list it in redis_test.go or
// mysql_test.go. The program receives the host and port as arguments, and prints one line of JSON
// per operation:
//
//	{"test": "wait", "outcome": "ok"}
//
// A failure has the outcome "failed" and a "text". The first line is the test "version", whose text
// is the client's version; if the client is not installed, its outcome is "skipped". The last line
// has the outcome "end". The helpers check.py, check.sh, check.mjs, check.rb, go/main.go and
// Check.java implement this. Declare dependencies in tools/system-packages (Debian packages),
// clients/requirements.txt, clients/package.json, clients/go/go.mod or clients/java/pom.xml. Then
// run
//
//	tools/install protocol-clients && go test -tags clients ./test/clients/protocols -update
//
// "make protocol-suites SUITES=DIR" runs the libraries' own test suites from checkouts in DIR,
// against this server and the reference server; see suites/suites.txt. None of their code is kept
// here.
package protocols
