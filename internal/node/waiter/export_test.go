package waiter

// Internals for the external tests, which cannot be in this package because they run whole nodes.

const (
	ClockAllowance         = clockAllowance
	DisconnectGrace        = disconnectGrace
	PartitionCheckInterval = partitionCheckInterval
	SupersededDelay        = supersededDelay
)

func (m *Manager) Count() int64         { return m.registry.count.Load() }
func (m *Manager) IsPartitioned() bool  { return m.isPartitioned() }
func (m *Manager) NewRequestID() uint64 { return m.newRequestID() }

// RemoteCount returns the number of requests that are tracked as waiting on other nodes.
func (m *Manager) RemoteCount() int {
	m.remote.mu.Lock()
	defer m.remote.mu.Unlock()
	return len(m.remote.nodes)
}
