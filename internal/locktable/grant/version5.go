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

// MayPass reports whether version 5 grants the single lock want to req ahead of all waiters. That
// needs a session that waits for nothing, and either holds a covering tree in a sufficient mode, or
// holds a lock that the first waiter for a covering tree is waiting for.
func (t *Table) MayPass(want LockRequest, req *Request) bool {
	session := req.Session
	if !t.version5 || session == nil || session.numWaiting > 0 ||
		(want.Lock != nil && !want.Lock.Grantable(want.Mode, want.Take)) {
		return false
	}

	subject := t.probeFor(want, req)
	subject.rank = Rank{}
	for tree := range t.treesAbove(want.Name) {
		if hold := session.HoldOn(tree); hold != nil && (hold.mode == Exclusive || want.Mode == Shared) {
			return !t.blocked(subject)
		}
		if first := tree.waiters.head; first != nil {
			own := t.leasesBelow(session, tree.name)
			if own[Exclusive].Len() > 0 || (own[Shared].Len() > 0 && first.mode == Exclusive) {
				return !t.blocked(subject)
			}
		}
	}
	return false
}
