// Package counts catches performance regressions without measuring time. It asserts
// machine-independent costs: allocations and system calls per request, log entries and fsyncs per
// command, and memory per lock.
//
// All bounds are in bounds_test.go. The tests are excluded from race builds, because the race
// detector's own allocations would distort the counts.
package counts
