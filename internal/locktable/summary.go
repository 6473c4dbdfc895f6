package locktable

import "time"

// LockSummary is the state of a lock for frontends whose clients prove ownership without knowing
// the lock key. Key must never be sent to a client.
type LockSummary struct {
	Holders      int
	Waiters      int
	BlockedUntil Time // the end of the lock delay, or 0
	// BlockedBy is what blocks a lock without holders because of a subtree lock. Its Name is empty
	// if there is nothing.
	BlockedBy Blocker
	// The remaining fields describe the first holder.
	Key             Key
	Session         string // the ID of its shared session, or empty
	Owner, Metadata string
	Token           uint64
	Set             int // the number of locks in its set, or 0
	TTL             time.Duration
	Deadline        Time
}

// Summary returns the state of a lock, which need not be known. It does not allocate.
func (t *Table) Summary(name string) (g LockSummary) {
	l := t.grants.Lock(name)
	if l == nil || l.Holders().Len() == 0 {
		if b := t.blockerOfNewcomer(name, l); b.Lock != nil {
			g.BlockedBy = describeBlocker(b)
		}
	}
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
