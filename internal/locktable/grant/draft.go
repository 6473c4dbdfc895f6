package grant

// Draft returns the waiter that Queue would create, for deadlock detection. It is not in the table
// or in any queue. Its Next is the first waiter that its head start overtakes.
func (t *Table) Draft(w LockRequest, r *Request) *Claim {
	c := &Claim{lock: w.Lock, session: r.Session, mode: w.Mode, extra: &extra{Attrs: r.Attrs, rank: t.arrivalRank(r.HeadStart)}}
	c.setTake(w.Take, "", 0)
	c.next = t.firstAfter(c.lock, c.Rank())
	return c
}

// DraftSet is like Draft for a set or pool, at least one lock of which must be known. It omits the
// unknown locks, which cannot block anything.
func (t *Table) DraftSet(ws []LockRequest, enough int, r *Request) *Claim {
	set := &set{enough: enough}
	for _, w := range ws {
		if w.Lock != nil {
			c := t.Draft(w, r)
			c.extra.set = set
			set.members = append(set.members, c)
		} else if enough > 0 {
			set.enough--
		}
	}
	return set.members[0]
}
