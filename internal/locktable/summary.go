package locktable

import "time"

// LockSummary is the state of a lock. It is for doors whose clients do not know the key of their hold, and prove in another way that it is
// theirs. The key must reach nobody.
type LockSummary struct {
	Holders      int
	Waiters      int
	BlockedUntil Time // 0: not blocked by a delay
	// Of the first holder:
	Key             Key
	Session         string // the id of the shared session that the hold lives in, or ""
	Owner, Metadata string
	Token           uint64
	Set             int // how many locks the hold is on, if it is that of a set
	TTL             time.Duration
	Deadline        Time
}

// Summary returns the state of the lock with that name, or the zero Glimpse if the table does not know it. It allocates nothing.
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
