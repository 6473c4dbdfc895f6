package grant

// Draft returns the waiter that Queue would create, for deadlock detection. It is not in the table
// or in any queue. Its Next is the first waiter that it would pass.
func (t *Table) Draft(w LockRequest, r *Request) *Claim {
	c := t.draftByRank(w, r)
	if other := t.companion(c); other != nil && !t.version5 {
		c.extra.rank, c.next = other.Rank(), other.next
	}
	return c
}

func (t *Table) draftByRank(w LockRequest, r *Request) *Claim {
	if w.Lock == nil {
		w.Lock = &Lock{name: w.Name, slots: w.Slots, extra: &lockExtra{below: w.below}}
	}
	c := &Claim{lock: w.Lock, session: r.Session, mode: w.Mode, extra: &extra{Attrs: r.Attrs, rank: t.arrivalRank(r.HeadStart)}}
	c.setTake(w.Take, "", 0)
	c.next = t.firstAfter(c.lock, c.Rank())
	return c
}

// DraftSet is like Draft for a set or pool that has to wait. It omits the locks that are unknown
// and unrelated to trees, because they cannot block anything.
func (t *Table) DraftSet(ws []LockRequest, needed int, r *Request) *Claim {
	set := &set{needed: needed}
	for _, w := range ws {
		if w.Lock != nil || w.Tree || t.Covered(w.Name) {
			c := t.draftByRank(w, r)
			c.extra.set = set
			set.members = append(set.members, c)
		} else if needed > 0 { // the pool can count on the omitted lock
			set.needed--
		}
	}
	return set.members[0]
}

// Overtakes reports whether the draft c ranks before a waiter for one of its locks, or for a
// related lock.
func (t *Table) Overtakes(c *Claim) bool {
	for m := range c.Members() {
		if m.next != nil {
			return true
		}
		for tree := range t.treesAbove(m.lock.name) {
			if head := tree.waiters.head; head != nil && m.Rank().Before(head.prev.Rank()) { // head.prev is the tail
				return true
			}
		}
		for mode := Exclusive; mode <= Shared && m.lock.Tree(); mode++ {
			if last, ok := m.lock.subtree().waiting[mode].Max(); ok && m.Rank().Before(last.rank) {
				return true
			}
		}
	}
	return false
}
