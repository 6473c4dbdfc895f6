package grant

// This file counts the waiters through which a deadlock can run, so that package deadlock can rule
// one out without walking a queue. It also maintains each session's number of waiters, and its
// oldest waiter.

// HoldAndWait reports whether any session waits for a lock while it has another lock key. Without
// such a session there is no deadlock, because the waiter of lowest rank waits only for holders
// that wait for nothing.
func (t *Table) HoldAndWait() bool { return t.holdAndWait > 0 }

func (s *Session) holdsAndWaits() bool { return s.numWaiting > 0 && s.numKeys > 1 }

// recountSession must be called when the session, which may be nil, has gained or lost a key or a
// waiter.
func (t *Table) recountSession(session *Session) {
	if session == nil || session.counted == session.holdsAndWaits() {
		return
	}
	session.counted = session.holdsAndWaits() // it has changed, so the table's count changes with it
	if session.counted {
		t.holdAndWait++
	} else {
		t.holdAndWait--
	}
}

// DependentWaiters returns how many waiters for l also wait for something else, because they belong
// to a set or their session has another waiter.
func (l *Lock) DependentWaiters() int {
	if l.extra == nil {
		return 0
	}
	return l.extra.dependent
}

func (c *Claim) dependent() bool {
	return !c.lock.isTask && (c.set() != nil || (c.session != nil && c.session.numWaiting > 1))
}

// countWaiter records that the waiter, which is not on a task lock, has started to wait. It updates
// numWaiting and oldestWaiter of the session, and the counts that depend on them.
func (t *Table) countWaiter(waiter *Claim) {
	if session := waiter.session; session != nil {
		session.numWaiting++
		switch {
		case session.numWaiting == 1:
			session.oldestWaiter = waiter
		case session.numWaiting == 2 && session.oldestWaiter.set() == nil: // the first waiter has become dependent
			session.oldestWaiter.lock.ensureExtra().dependent++
		}
		t.recountSession(session)
	}

	if waiter.dependent() {
		waiter.lock.ensureExtra().dependent++
	}
}

// uncountWaiter is the inverse of countWaiter. The search for the session's next oldest waiter
// passes each claim only once in the life of the session.
func (t *Table) uncountWaiter(waiter *Claim) {
	if waiter.dependent() {
		waiter.lock.extra.dependent--
	}

	session := waiter.session
	if session == nil {
		return
	}

	session.numWaiting--
	if waiter == session.oldestWaiter {
		session.oldestWaiter = nil
		if session.numWaiting > 0 {
			next := waiter.extra.sessionNext
			for !next.WaitsForLock() {
				next = next.extra.sessionNext
			}
			session.oldestWaiter = next
		}
	}

	if session.numWaiting == 1 && session.oldestWaiter.set() == nil {
		session.oldestWaiter.lock.extra.dependent--
	}
	t.recountSession(session)
}

// OldestWaiter returns the session's oldest waiter for an ordinary lock, or nil.
func (s *Session) OldestWaiter() *Claim { return s.oldestWaiter }
