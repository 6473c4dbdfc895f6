package grant

import "slices"

// serve looks at the queues of all locks of c, which has left them. Everything that ends a hold or a place calls it once,
// after the change.
func (t *Table) serve(c *Claim) {
	if c.set() == nil {
		t.grantWaiters(c.lock) // as if it had been alone on the list
	} else {
		t.markAllPending(c)
	}
	if len(t.pending) > 0 {
		t.grantPending()
	}
}

// markAllPending puts the locks of c on the list of locks to look at, in the order of their names.
func (t *Table) markAllPending(c *Claim) {
	for m := range c.Members() {
		t.markPending(m.lock)
	}
}

// serveQueue looks at the queue of l, and at those that it makes way on.
func (t *Table) serveQueue(l *Lock) {
	t.markPending(l)
	t.grantPending()
}

func (t *Table) markPending(l *Lock) {
	if !l.pending {
		l.pending = true
		t.pending = append(t.pending, l)
	}
}

// grantPending works off the list of locks to look at. Grants may put further locks on the list, but only when a set leaves its queues, so
// the list comes to an end.
func (t *Table) grantPending() {
	for i := 0; i < len(t.pending); i++ {
		l := t.pending[i]
		l.pending = false
		t.grantWaiters(l)
	}
	clear(t.pending)
	t.pending = t.pending[:0]
}

// grantWaiters grants l to the waiters that have become eligible, from the head of the queue, and forgets l if it is idle.
func (t *Table) grantWaiters(l *Lock) {
	if l.manual {
		t.observer.Serve(l)
		return
	}
	for w := t.firstAlive(l); w != nil && t.eligible(w); w = t.firstAlive(l) {
		t.grantWaiter(w)
	}
	if !l.retained() {
		t.locks.Delete(l.name)
		t.nameBytes -= uint64(len(l.name))
	}
}

// firstAlive returns the head of the queue, passing over sessions that are overdue: in a late entry, the lock may become free before their
// deadline fires, but a dead session is granted nothing.
func (t *Table) firstAlive(l *Lock) *Claim {
	w := l.waiters.head
	for w != nil && w.session != nil && w.session.deadline <= t.now {
		w = w.next
	}
	return w
}

// eligible reports whether the head of a queue can be granted: a set, if it is the head of all its queues, or of enough of them.
func (t *Table) eligible(w *Claim) bool {
	s := w.set()
	if s == nil {
		return w.lock.Grantable(w.mode, w.Take())
	}
	spare := 0
	if s.enough > 0 {
		spare = len(s.members) - s.enough
	}
	for _, m := range s.members {
		if !t.memberEligible(m) {
			if spare--; spare < 0 {
				return false
			}
		}
	}
	return true
}

// memberEligible reports whether m, of a set, is the head of its queue and conflicts with nobody.
func (t *Table) memberEligible(m *Claim) bool {
	return m.lock.Grantable(m.mode, m.Take()) && t.firstAlive(m.lock) == m
}

// grantWaiter gives w its hold, and with it the other places of the same session that only wait for the session itself. Of a
// set, the other locks are to be looked at: it has made way.
func (t *Table) grantWaiter(w *Claim) {
	token := t.nextToken()
	if w.set() == nil {
		t.grantQueued(w, token)
		t.grantSameSession(w)
		return
	}
	s := w.set()
	got := t.choose(s)
	for _, m := range s.members {
		t.observer.Changing(m.lock)
		if m != w {
			t.markPending(m.lock)
		}
	}
	for _, m := range s.members {
		if t.leaveQueue(m); !slices.Contains(got, m) {
			t.observer.Left(m, Withdrawn)
		}
	}
	if len(got) < len(s.members) {
		t.observer.Reshape(s.members[0], func() { s.keep(got) })
	}
	for _, m := range s.members {
		t.hold(m, token)
	}
	for _, m := range s.members {
		t.grantSameSession(m)
	}
}

// choose returns those of s that are granted: all, or the first that can be, as many as are enough.
func (t *Table) choose(s *set) []*Claim {
	if s.enough == 0 {
		return s.members
	}
	got := make([]*Claim, 0, s.enough)
	for _, m := range s.members {
		if len(got) < s.enough && t.memberEligible(m) {
			got = append(got, m)
		}
	}
	return got
}

func (t *Table) grantQueued(w *Claim, token uint64) {
	t.observer.Changing(w.lock)
	t.leaveQueue(w)
	t.hold(w, token)
}

// grantSameSession grants the places that the session of w, which has just come to hold its lock, has in the queue in the same
// mode.
func (t *Table) grantSameSession(w *Claim) {
	if w.session == nil || w.session.waiting == 0 || w.lock.slots > 0 {
		return
	}
	for _, c := range w.session.WaitersOn(w.lock) {
		if c.mode == w.mode && c.set() == nil {
			t.leaveQueue(c)
			t.hold(c, w.token)
		}
	}
}

// leaveQueue takes c out of the queue that it stands in.
func (t *Table) leaveQueue(c *Claim) {
	c.lock.waiters.remove(c)
	t.retireNumber(c.lock, c.extra.number)
	t.counts(c.lock).Waiters--
	if c.session != nil && !c.lock.manual {
		c.session.removeWaiter(c)
	}
}
