// Package diagnostics finds locks that need an operator's attention, explains why, and suggests a
// fix. It detects holders that have stopped renewing, unusually long leases, subtree locks that block
// other locks, elections in which no leader stays, long queues, leases that are about to expire or have
// expired, deadlocks, and clients that poll instead of waiting.
//
// The package only observes. A [Recorder] sees each log entry and keeps bounded statistics of the
// last hour. [Analyze] combines them with the current state of one lock. A [Survey] keeps the most
// important findings across all locks, and a [WaitGraph] finds deadlocks among them. A [TaskClock]
// derives overdue tasks and missed runs from their schedules, and a [Cluster] reports on the nodes.
// A [Roster] remembers which replicas are ready to run each job. A [Triage] reduces all these
// findings to one row per problem.
package diagnostics
