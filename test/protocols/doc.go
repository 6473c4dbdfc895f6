// Package protocols has clients that nobody here wrote lock at this server, and keeps the table of them in docs/migrate/client-libraries.md. There is
// no code here but tests. In the relay (relay_test.go), clients of all protocols take turns with one lock.
//
// To add a client, write a small program in the directory clients that uses it, and name it in the list of clients_test.go. The program
// gets the host and the port of its protocol as arguments. For each operation it prints a line of JSON,
//
//	{"test": "wait", "outcome": "ok"}
//
// or "failed" with what went wrong as "text". The first line has the test "version", whose text is the version of the client, or which has
// "skipped" and what to install. The last has the outcome "end". check.py, check.sh, check.mjs, check.rb, go/main.go and Check.java do
// that. What a client needs comes from a package of Debian that .ci/run names, or stands in clients/requirements.txt, clients/package.json,
// clients/go/go.mod or clients/java/pom.xml. Then run
//
//	make protocol-clients && go test ./test/protocols -update
//
// Libraries have tests of their own. make protocol-suites SUITES=DIR runs them, over checkouts in DIR, against this server and the real one;
// suites/suites.txt says which and how. Nothing of them is kept here.
//
// Where there is a real server of the protocol on the machine, the program runs against that too: what passes here has to pass there.
package protocols
