// Package diagnostics finds the locks that need attention, and says why and what to change: long queues, holds that last longer than
// usual, leases that are about to expire or were lost, refused deadlocks, clients that ask again and again instead of waiting.
//
// It changes nothing. A Recorder sees each log entry and remembers, within bounds, what went wrong during the last hour. Judge combines
// that with the present state of one lock. A Survey keeps the findings that matter most.
package diagnostics
