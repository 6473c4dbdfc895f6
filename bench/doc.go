// Command bench runs the same lock workloads against DoubleDutch, etcd, Redis, PostgreSQL, MariaDB
// and ZooKeeper, in one run on one machine. It writes the results to docs/reference/performance.md,
// RESULTS.md, docs/plots and the README.
//
// A run has two parts. The first (peers.go) uses each system through its usual Go client. The second
// (libraries.go) uses DoubleDutch's production configuration through each of its clients. With
// -scale, the command instead measures how one durable node behaves with up to a million locks.
// With -memory, it finds the server limits with which a node fits a given amount of memory.
// With -overload, it offers DoubleDutch and etcd several times their capacity.
// With -renewals, it measures what one client with many leases costs the others on a distant cluster.
// With -beside, it compares the server's CPU time with that of another DoubleDutch binary.
//
// The command starts and stops all servers itself, on free loopback ports and in a temporary
// directory. It builds DoubleDutch and etcd from source, and takes the others from the
// distribution's packages. It is a separate module so that their client libraries do not become
// dependencies of the server.
//
// The clients share the machine with the servers, and some use more CPU than their server does.
// Server CPU time is therefore the fairest figure for comparing servers.
package main
