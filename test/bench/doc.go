// Package bench measures a real server process from outside: throughput, latency and, above all,
// server CPU time, which remains comparable when the load generator shares the machine. It has only
// benchmarks, because a slow machine must never fail a test.
package bench
