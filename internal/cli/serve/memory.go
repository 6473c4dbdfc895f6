package serve

import (
	"math"

	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// The default server limits follow from the memory limit, so that a full node rejects requests instead
// of crashing. All nodes hold the same state, and would crash together.
//
// A node must survive all limits at once, and is largest while it installs a snapshot, when it
// holds two lock tables. The memory benchmark checks that; run it after any change of these figures.
const (
	// reservedMemory is for two copies of the history of a server that has seen many lock names, and
	// for the buffers of the Raft log.
	reservedMemory = 200 << 20

	// Each limit may fill only a part of the memory, so these are several times the real sizes.
	memoryPerLock       = 8 << 10
	memoryPerConnection = 256 << 10
	memoryPerWaiter     = 128 << 10 // for a request that waits on an HTTP/2 stream
	memoryPerSession    = 64 << 10  // with its stored replies

	// Tasks get a fifth of the memory, but a sixth of a small one, which the reserve nearly fills.
	taskMemoryDivisor      = 5
	smallTaskMemoryDivisor = 6
	smallMemory            = 320 << 20

	minDefaultLocks       = 10_000
	minDefaultConnections = 250
	minDefaultWaiters     = 1000
	minDefaultSessions    = 2000

	// --max-waiters applies to each node, but --max-leases counts the waiters of all of them.
	usualNodes = 3
)

// fitMemory derives the server limits that the operator has not set from the memory limit, in bytes,
// which is math.MaxInt64 if it is unknown. The defaults in the flags' tags are the upper bounds.
// The bound on task memory leaves a quarter of the fixed limit on text to locks, which share that limit.
func (s *Cmd) fitMemory(limit uint64) {
	if limit == math.MaxInt64 {
		return
	}
	isDefault := func(flag string) bool { return s.sources.From[flag] == cmdutil.FromDefault }
	spare := limit - min(limit, reservedMemory)

	if isDefault("max-task-memory") {
		share := limit / taskMemoryDivisor
		if limit < smallMemory {
			share = limit / smallTaskMemoryDivisor
		}
		s.MaxTaskMemory = cmdutil.ByteSize(min(share, uint64(s.MaxTaskMemory)))
	}
	locks := max(spare/memoryPerLock, minDefaultLocks)
	if isDefault("max-locks") {
		s.MaxLocks = uint32(min(locks, uint64(s.MaxLocks)))
	}
	if isDefault("max-connections") {
		connections := max(spare/memoryPerConnection, minDefaultConnections)
		s.MaxConnections = int(min(connections, uint64(s.MaxConnections)))
	}

	// The other limits rise with the flags above, so that every connection can have a waiter and a
	// session, and every lock a lease.
	if isDefault("max-waiters") {
		waiters := max(spare/memoryPerWaiter, minDefaultWaiters, uint64(s.MaxConnections))
		s.MaxWaiters = int(min(waiters, uint64(s.MaxWaiters)))
	}
	if isDefault("max-sessions") {
		sessions := max(spare/memoryPerSession, minDefaultSessions, uint64(s.MaxConnections))
		s.MaxSessions = uint32(min(sessions, uint64(s.MaxSessions)))
	}
	if isDefault("max-leases") {
		leases := max(locks, uint64(s.MaxLocks)) + usualNodes*uint64(s.MaxWaiters)
		s.MaxLeases = uint32(min(leases, uint64(s.MaxLeases)))
	}
}

// limitAttrs returns the log attributes of the server limits that can depend on the machine.
func (s *Cmd) limitAttrs() []any {
	return []any{
		"max_task_memory", uint64(s.MaxTaskMemory), "max_locks", s.MaxLocks, "max_connections", s.MaxConnections,
		"max_waiters", s.MaxWaiters, "max_sessions", s.MaxSessions, "max_leases", s.MaxLeases,
	}
}
