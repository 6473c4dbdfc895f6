package grant

// This file counts the waiters through which a deadlock can run, so that package deadlock can rule
// one out without walking a queue.

// HoldAndWait reports whether any session waits for a lock while it has another lock key. Without
// such a session there is no deadlock, because the waiter of lowest rank waits only for holders
// that wait for nothing.
func (t *Table) HoldAndWait() bool { return t.holdAndWait > 0 }

func (s *Session) holdsAndWaits() bool { return s.waiting > 0 && s.keys > 1 }

// recountSession must be called when s, which may be nil, has gained or lost a key or a waiter.
func (t *Table) recountSession(s *Session) {
	if s == nil || s.counted == s.holdsAndWaits() {
		return
	}
	s.counted = s.holdsAndWaits() // it has changed, so the table's count changes with it
	if s.counted {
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
	return !c.lock.isTask && (c.set() != nil || (c.session != nil && c.session.waiting > 1))
}

// addWaiter records that c, which is not on a task lock, has started to wait.
func (t *Table) addWaiter(c *Claim) {
	if s := c.session; s != nil {
		s.waiting++
		switch {
		case s.waiting == 1:
			s.oldest = c
		case s.waiting == 2 && s.oldest.set() == nil: // the first waiter has become dependent
			s.oldest.lock.ensureExtra().dependent++
		}
		t.recountSession(s)
	}
	if c.dependent() {
		c.lock.ensureExtra().dependent++
	}
}

// removeWaiter is the inverse of addWaiter. The search for the session's next oldest waiter passes
// each claim only once in the life of the session.
func (t *Table) removeWaiter(c *Claim) {
	if c.dependent() {
		c.lock.extra.dependent--
	}
	s := c.session
	if s == nil {
		return
	}
	s.waiting--
	if c == s.oldest {
		s.oldest = nil
		if s.waiting > 0 {
			next := c.extra.sessionNext
			for !next.Queued() {
				next = next.extra.sessionNext
			}
			s.oldest = next
		}
	}
	if s.waiting == 1 && s.oldest.set() == nil {
		s.oldest.lock.extra.dependent--
	}
	t.recountSession(s)
}

// OldestWaiter returns the session's oldest waiter for an ordinary lock, or nil.
func (s *Session) OldestWaiter() *Claim { return s.oldest }
