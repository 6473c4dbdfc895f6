package locktable

import "time"

// LockSummary is the state of a lock for frontends whose clients prove ownership without knowing
// the lock key. Key must never be sent to a client.
type LockSummary struct {
	Holders      int
	Waiters      int
	BlockedUntil Time // the end of the lock delay, or 0
	// The remaining fields describe the first holder.
	Key             Key
	Session         string // the ID of its shared session, or empty
	Owner, Metadata string
	Token           uint64
	Set             int // the number of locks in its set, or 0
	TTL             time.Duration
	Deadline        Time
}

// Summary returns the state of a lock, which is zero for an unknown lock. It does not allocate.
func (t *Table) Summary(name string) (g LockSummary) {
	l := t.grants.Lock(name)
	if l == nil {
		return g
	}
	g.Holders, g.Waiters, g.BlockedUntil = l.Holders().Len(), l.Waiters().Len(), l.BlockedUntil()
	c := l.Holders().First()
	if c == nil {
		return g
	}
	g.Key, g.Session, g.Owner, g.Metadata, g.Token, g.Set = c.Key(), sharedID(c), t.displayOwner(c), c.Metadata(), c.Token(), c.SetSize()
	g.TTL, g.Deadline = c.Lease()
	return g
}
