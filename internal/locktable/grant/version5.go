package grant

// This file keeps the rules that cluster version 5 has for waiters on and below trees, so that its
// logs replay unchanged. That version also places polling clients and the companions of pools
// differently; see Table.joinQueue.

// LeaveVersion5 switches to the current rules: MayPass allows nothing, and the waiters for paused
// locks no longer hold back trees. It grants the trees that only such waiters blocked.
func (t *Table) LeaveVersion5() {
	if !t.version5 {
		return
	}
	t.version5 = false
	for name, tree := range t.trees { // woken waiters are served by rank, whatever this order
		tree.extra.below = t.indexBelow(name)
		t.wake(tree.waiters.head)
	}
	t.ServePending()
}

// MayPass reports whether version 5 grants the single lock w to r ahead of all waiters. That needs
// a session that waits for nothing, and either holds a covering tree in a sufficient mode, or holds
// a lock that the first waiter for a covering tree is waiting for.
func (t *Table) MayPass(w LockRequest, r *Request) bool {
	s := r.Session
	if !t.version5 || s == nil || s.waiting > 0 || (w.Lock != nil && !w.Lock.Grantable(w.Mode, w.Take)) {
		return false
	}
	p := t.probeFor(w, r)
	p.rank = Rank{}
	for tree := range t.treesAbove(w.Name) {
		if h := s.HoldOn(tree); h != nil && (h.mode == Exclusive || w.Mode == Shared) {
			return !t.blocked(p)
		}
		if first := tree.waiters.head; first != nil {
			own := t.leasesBelow(s, tree.name)
			if own[Exclusive].Len() > 0 || (own[Shared].Len() > 0 && first.mode == Exclusive) {
				return !t.blocked(p)
			}
		}
	}
	return false
}
