package locktable

// Restrictions are the reasons, other than a holder or a waiter, for which a lock grants nothing.
type Restrictions struct {
	Paused       bool // its limit is 0
	BlockedUntil Time // the end of its lock delay, or 0
	Exhausted    bool // it is a rate limit with too few permits left for its first waiter
}

// Restrictions returns the restrictions of the named lock. Unlike Lock, it costs nothing for the
// waiters below a subtree lock.
func (t *Table) Restrictions(name string) Restrictions {
	lock := t.grants.Lock(name)
	if lock == nil {
		return Restrictions{}
	}

	first := lock.Waiters().First()
	return Restrictions{
		Paused:       lock.Paused(),
		BlockedUntil: lock.DelayedUntil(),
		Exhausted:    lock.Per() > 0 && first != nil && lock.Taken()+uint64(first.Take()) > uint64(lock.Size()),
	}
}
