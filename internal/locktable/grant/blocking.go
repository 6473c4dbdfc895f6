package grant

// Blocking returns the number of waiters for other locks that l blocks: those below l if it is a
// tree, and those for the trees above l if it is held. It only informs observers, and takes time
// linear in the number of waiters below l.
func (t *Table) Blocking(l *Lock) (n int) {
	if h := l.holders.head; h != nil {
		for tree := range t.treesAbove(l.name) {
			// The rest of the queue waits behind its head.
			if w := tree.waiters.head; w != nil && (w.mode == Exclusive || h.mode == Exclusive) && !l.heldOnlyBy(w.session) {
				n += tree.waiters.Len()
			}
		}
	}
	if l.Tree() {
		n += l.blockedBelow()
	}
	return n
}

// heldOnlyBy reports whether the shared session s, which may be nil, is the only holder of l.
func (l *Lock) heldOnlyBy(s *Session) bool {
	h := l.holders.head
	return s != nil && h.session == s && (h.mode == Exclusive || l.holders.n == 1)
}

// blockedBelow counts the waiters below the tree l that its lock delay, its holders or its earlier
// waiters block. A set counts once.
func (l *Lock) blockedBelow() (n int) {
	counted := map[*set]bool{} // never has nil, the set of a single claim
	for mode := Exclusive; mode <= Shared; mode++ {
		// Find the first holder and the first waiter of l that conflict with this mode.
		holder, waiter := l.holders.head, l.waiters.head
		if mode == Shared && holder != nil && holder.mode == Shared {
			holder = nil
		}
		for mode == Shared && waiter != nil && waiter.mode == Shared {
			waiter = waiter.next
		}
		l.subtree().waiting[mode].Scan(func(w rankedWaiter) bool {
			c := w.claim
			byHolder := holder != nil && !l.heldOnlyBy(c.session)
			byWaiter := waiter != nil && waiter.Rank().Before(w.rank) && (c.session == nil || c.session != waiter.session)
			if s := c.set(); (byHolder || byWaiter || l.activeDelay() != nil) && !counted[s] {
				n++
				if s != nil {
					counted[s] = true
				}
			}
			return true
		})
	}
	return n
}
