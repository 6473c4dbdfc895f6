package grant

// NumBlockedBy returns the number of waiters for other locks that the lock blocks: those below the
// lock if it is a tree, and those for the trees above the lock if it is held. It only informs
// observers, and takes time linear in the number of waiters below the lock.
func (t *Table) NumBlockedBy(lock *Lock) (n int) {
	if holder := lock.holders.head; holder != nil {
		for tree := range t.treesAbove(lock.name) {
			// The rest of the queue waits behind its head.
			if waiter := tree.waiters.head; waiter != nil && (waiter.mode == Exclusive || holder.mode == Exclusive) &&
				!lock.heldOnlyBy(waiter.session) {
				n += tree.waiters.Len()
			}
		}
	}

	if lock.IsTree() {
		n += lock.blockedBelow()
	}
	return n
}

// heldOnlyBy reports whether the shared session, which may be nil, is the only holder of l.
func (l *Lock) heldOnlyBy(session *Session) bool {
	holder := l.holders.head
	return session != nil && holder.session == session && (holder.mode == Exclusive || l.holders.n == 1)
}

// blockedBelow counts the waiters below the tree l that its lock delay, its holders or its earlier
// waiters block. A set counts once.
func (l *Lock) blockedBelow() (n int) {
	counted := map[*set]bool{} // never has nil, the set of a single claim
	for mode := Exclusive; mode <= Shared; mode++ {
		// Find the first holder and the first waiter of l that conflict with this mode.
		holder := l.holders.head
		waiter := l.waiters.head
		if mode == Shared && holder != nil && holder.mode == Shared {
			holder = nil
		}
		for mode == Shared && waiter != nil && waiter.mode == Shared {
			waiter = waiter.next
		}

		l.subtree().waiting[mode].Scan(func(entry rankedWaiter) bool {
			below := entry.claim
			byHolder := holder != nil && !l.heldOnlyBy(below.session)
			byWaiter := waiter != nil && waiter.Rank().Before(entry.rank) &&
				(below.session == nil || below.session != waiter.session)
			isBlocked := byHolder || byWaiter || l.activeDelay() != nil
			if group := below.set(); isBlocked && !counted[group] {
				n++
				if group != nil {
					counted[group] = true
				}
			}
			return true
		})
	}
	return n
}
