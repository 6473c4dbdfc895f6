package grant

// Draft returns the waiter that Queue would create, for deadlock detection. It is not in the table
// or in any queue. Its Next is the first waiter that it would pass.
func (t *Table) Draft(want LockRequest, req *Request) *Claim {
	draft := t.draftByRank(want, req)
	if companion := t.companion(draft); companion != nil && !t.version5 {
		draft.extra.rank = companion.Rank()
		draft.next = companion.next
	}
	return draft
}

func (t *Table) draftByRank(want LockRequest, req *Request) *Claim {
	if want.Lock == nil {
		want.Lock = &Lock{name: want.Name, size: want.Size, extra: &lockExtra{below: want.below}}
	}

	draft := &Claim{
		lock:    want.Lock,
		session: req.Session,
		mode:    want.Mode,
		extra:   &extra{Attrs: req.Attrs, rank: t.arrivalRank(req.HeadStart)},
	}
	draft.setPermits(want.Take, "", 0)
	draft.next = t.firstAfter(draft.lock, draft.Rank())
	return draft
}

// DraftSet is like Draft for a set or pool that has to wait. It omits the locks that are unknown
// and unrelated to trees, because they cannot block anything.
func (t *Table) DraftSet(locks []LockRequest, needed int, req *Request) *Claim {
	set := &set{needed: needed}
	for _, want := range locks {
		if want.Lock != nil || want.Tree || t.Covered(want.Name) {
			draft := t.draftByRank(want, req)
			draft.extra.set = set
			set.members = append(set.members, draft)
		} else if needed > 0 { // the pool can count on the omitted lock
			set.needed--
		}
	}
	return set.members[0]
}

// Overtakes reports whether the draft ranks before a waiter for one of its locks, or for a
// related lock.
func (t *Table) Overtakes(draft *Claim) bool {
	for member := range draft.Members() {
		if member.next != nil {
			return true
		}

		for tree := range t.treesAbove(member.lock.name) {
			// head.prev is the tail.
			if head := tree.waiters.head; head != nil && member.Rank().Before(head.prev.Rank()) {
				return true
			}
		}

		for mode := Exclusive; mode <= Shared && member.lock.IsTree(); mode++ {
			if last, ok := member.lock.subtree().waiting[mode].Max(); ok && member.Rank().Before(last.rank) {
				return true
			}
		}
	}
	return false
}
