// Package node is one member of a DoubleDutch cluster. It commits commands to the replicated log,
// applies the log to the lock table, and serves the clients that wait for locks.
//
// When Propose or Acquire returns an outcome, the command is applied and, unless the node is
// in-memory, on disk. An error that wraps ErrUnknown means that the command may still take effect;
// any other error means that it will not. All methods are safe for concurrent use.
//
// Any node accepts any request. A follower forwards commands to the leader, wakes its waiters from
// its own copy of the lock table, and serves linearizable reads after asking the leader for a read
// index. A single server is the only voter of its cluster.
//
// [Node] only assembles these packages, each of which imports only those below it:
//
//	waiter       blocks and wakes acquires; cleans up after clients that go away
//	membership   bootstrap, join, remove, upgrade, leader failure detection
//	replication  batches, proposes and forwards commands; linearizable reads
//	cluster      the members and the leader; RPCs between nodes
//	fsm          applies entries; snapshots and backups
//	journal      recent events, for event streams
//	raftutil     adapters and workarounds for hashicorp/raft
//	nodeerr      shared errors
//
// Package nodetest runs nodes on an in-memory network for the tests of these packages.
package node
