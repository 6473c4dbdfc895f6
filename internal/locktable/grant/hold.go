package grant

import "fmt"

// hold makes c, which is in no list, a holder with the given token. It is the only way to become one. Two holders that exclude
// each other are worse than a server that stands still, so it panics rather than grant such a hold.
func (t *Table) hold(c *Claim, token uint64) {
	l := c.lock
	if !l.mayHold(c, token) {
		panic(fmt.Sprintf("grant: lock %q would get a second holder with token %d beside %d with token %d", l.name, token, l.holders.n, l.holders.head.token))
	}
	primary := c.Primary() == c
	if waited := t.now.Sub(c.since); waited > 0 && primary {
		c.ensureExtra().waited = waited
	}
	c.token, c.since = token, t.now
	if l.slots > 0 {
		t.takePermits(c)
	}
	l.holders.push(c)
	t.countHolder(l)
	switch {
	case !primary:
	case c.session == nil:
		c.deadline = t.now.Add(c.ttl)
		t.timers.arm(c, t.now)
	default:
		t.timers.disarm(c)
	}
	t.observer.Granted(c)
}

// mayHold reports whether c conflicts with nobody who holds l: there is none, or they agree in their modes or leave a permit, or
// they are all one counted hold of the session of c.
func (l *Lock) mayHold(c *Claim, token uint64) bool {
	if l.Compatible(c.mode, c.Take()) {
		return true
	}
	h := l.holders.head
	return l.slots == 0 && !l.manual && c.session != nil && h.session == c.session && h.mode == c.mode && h.token == token
}

// takePermits gives c its permits: the lowest numbers that are free, unless there are too many of them to be told. Those of a rate have
// no numbers.
func (t *Table) takePermits(c *Claim) {
	if r := c.lock.rate(); r != nil {
		part := Time(max(1, r.per/bucketsPerWindow))
		c.setTake(c.Take(), "", (t.now+part-1)/part*part)
		t.adjust(r, c.From(), int64(c.Take()))
		return
	}
	p := &c.lock.ensureExtra().permits
	p.taken += uint64(c.Take())
	if t.numbered && c.Take() <= MaxNumbered {
		c.setTake(c.Take(), p.free.take(c.Take()), 0)
	}
}

// countHolder counts the newest holder of l.
func (t *Table) countHolder(l *Lock) {
	counts := t.counts(l)
	if counts.Holders++; l.holders.n == 1 {
		counts.Held++
	}
}

func (t *Table) counts(l *Lock) *Counts {
	if l.manual {
		return &t.manual
	}
	return &t.plain
}

// end ends the hold or the place c on all its locks, and forgets its key. The caller has the queues looked at.
func (t *Table) end(c *Claim, h EndReason, spent bool) {
	for m := range c.Members() {
		t.leave(m, h, spent)
	}
	t.timers.disarm(c)
	t.keys.remove(c)
	if c.session != nil {
		t.observer.ChangingSession(c.session)
		for m := range c.Members() {
			m.session.unlink(m)
		}
	}
	t.observer.Forgotten(c, h, spent)
}

// leave takes c from among the holders or waiters of its lock.
func (t *Table) leave(c *Claim, h EndReason, spent bool) {
	l := c.lock
	t.observer.Changing(l)
	if c.Waiting() {
		t.leaveQueue(c)
		t.observer.Left(c, h)
		return
	}
	if !spent {
		t.Used(c, 0) // its client never knew of it
	}
	l.holders.remove(c)
	if l.slots > 0 && l.rate() == nil {
		l.extra.permits.taken -= uint64(c.Take())
		for x := range c.Numbers().All() {
			l.extra.permits.free.release(x)
		}
	}
	counts := t.counts(l)
	if counts.Holders--; l.holders.n == 0 {
		counts.Held--
	}
	if h.crashed() {
		t.startDelay(l, c.details().lockDelay)
	}
	t.observer.Ended(c, h, spent)
}

// Remove ends the hold or the place c, and grants what has fallen free to whoever is next. If spent, the key must never stand for
// anything again.
func (t *Table) Remove(c *Claim, h EndReason, spent bool) {
	t.end(c, h, spent)
	t.serve(c)
}

// RemoveAll is Remove for several claims whose keys are spent. Nothing is granted before all are gone.
func (t *Table) RemoveAll(cs []*Claim, h EndReason) {
	for _, c := range cs {
		t.markAllPending(c)
		t.end(c, h, true)
	}
	t.grantPending()
}

// HandOver ends the hold c and grants the waiter w its lock before all others. The caller has made sure that w can have it.
func (t *Table) HandOver(c, w *Claim) {
	t.end(c, HandedOver, true)
	t.grantWaiter(w)
	t.serve(c)
}

// GrantManual grants the manual lock that w waits for.
func (t *Table) GrantManual(w *Claim) {
	t.mustBeManual(w.lock)
	t.observer.Changing(w.lock)
	t.leaveQueue(w)
	t.hold(w, t.nextToken())
}

// Take is Remove for a claim on a manual lock, which it does not Serve.
func (t *Table) RemoveManual(c *Claim, h EndReason, spent bool) {
	t.mustBeManual(c.lock)
	t.end(c, h, spent)
}

func (*Table) mustBeManual(l *Lock) {
	if !l.manual {
		panic("grant: only manual locks are given and taken")
	}
}
