package grant

import "fmt"

// hold makes the unlinked claim c a holder with the given fencing token. It is the only way to
// become a holder. It panics rather than violate mutual exclusion, because conflicting holders are
// worse than a stopped server.
func (t *Table) hold(c *Claim, token uint64) {
	l := c.lock
	if !l.mayHold(c, token) {
		panic(fmt.Sprintf("grant: lock %q would get a second holder with token %d beside %d with token %d", l.name, token, l.holders.n, l.holders.head.token))
	}
	if other := t.conflictingLease(c); other != nil {
		panic(fmt.Sprintf("grant: lock %q would be held while the related lock %q is", l.name, other.lock.name))
	}
	primary := c.Primary() == c
	if waited := t.now.Sub(c.since); waited > 0 && primary {
		c.ensureExtra().waited = waited
	}
	c.token, c.since = token, t.now
	c.reentered = token < t.lastToken // a new grant has the newest fencing token
	if c.extra != nil {
		c.extra.HeadStart = 0
	}
	if l.slots > 0 {
		t.takePermits(c)
	}
	l.holders.push(c)
	t.countHolder(c)
	switch {
	case !primary: // the primary claim has the timer of a set
	case c.session == nil:
		c.deadline = t.now.Add(t.firstTTL(c))
		t.timers.arm(c, t.now)
	default: // the wait is over, and the lease expires with its session
		t.timers.disarm(c)
	}
	t.observer.Granted(c)
}

// mayHold reports whether c is compatible with the holders of l, or is a reentrant lease of the
// session that holds l.
func (l *Lock) mayHold(c *Claim, token uint64) bool {
	if l.Compatible(c.mode, c.Take()) {
		return true
	}
	h := l.holders.head
	return l.slots == 0 && !l.isTask && c.session != nil && h.session == c.session && h.mode == c.mode && h.token == token
}

// takePermits assigns permits to c. They get the lowest free numbers, unless they belong to a rate
// limit or there are more than MaxNumbered.
func (t *Table) takePermits(c *Claim) {
	if r := c.lock.rate(); r != nil {
		width := Time(max(1, r.per/bucketsPerWindow))
		bucket := (t.now + width - 1) / width * width // rounded up, so that no permit returns early
		c.setTake(c.Take(), "", bucket)
		t.adjust(r, c.From(), int64(c.Take()))
		return
	}
	p := &c.lock.ensureExtra().permits
	p.taken += uint64(c.Take())
	if t.numbered && c.Take() <= MaxNumbered {
		c.setTake(c.Take(), p.free.take(c.Take()), 0)
	}
}

// countHolder updates the indexes and counters for the new holder c.
func (t *Table) countHolder(c *Claim) {
	l := c.lock
	counts := t.counts(l)
	counts.Holders++
	if l.holders.n == 1 {
		counts.Held++
	}
	for index := range t.indexesAbove(l) {
		index.leases[c.mode]++
		if l.holders.n == 1 {
			index.held[c.mode].Set(l.name, l)
		}
	}
	t.addHolding(c)
}

// uncountHolder is the inverse of countHolder, for a lease that has left its lock.
func (t *Table) uncountHolder(c *Claim) {
	l := c.lock
	counts := t.counts(l)
	counts.Holders--
	if l.holders.n == 0 {
		counts.Held--
	}
	for index := range t.indexesAbove(l) {
		index.leases[c.mode]--
		if l.holders.n == 0 {
			index.held[c.mode].Delete(l.name)
		}
	}
	t.removeHolding(c)
}

func (t *Table) counts(l *Lock) *Counts {
	if l.isTask {
		return &t.tasks
	}
	return &t.plain
}

// end removes the primary claim c from all its locks and forgets its key. The caller must serve the
// queues afterwards.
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
		t.recountSession(c.session)
	}
	t.observer.Forgotten(c, h, spent)
}

// leave removes c from the holders or waiters of its lock.
func (t *Table) leave(c *Claim, h EndReason, spent bool) {
	l := c.lock
	t.observer.Changing(l)
	if c.Waiting() {
		t.leaveQueue(c)
		t.wakeRelated(l, c.mode, c.Rank())
		t.observer.Left(c, h)
		return
	}
	if !spent { // only a grant that was never delivered leaves its key unspent
		t.Used(c, 0) // a rate limit gets its permits back
	}
	l.holders.remove(c)
	if l.slots > 0 && l.rate() == nil {
		l.extra.permits.taken -= uint64(c.Take())
		for first, last := range c.Numbers().Ranges() {
			l.extra.permits.free.release(first, last)
		}
	}
	t.uncountHolder(c)
	if h.Lost() {
		t.startDelay(l, c.Options().LockDelay)
	}
	t.wakeRelated(l, c.mode, Rank{})
	t.observer.Ended(c, h, spent)
}

// Remove ends the lease or waiter c and grants its locks to the next waiters. spent says that the
// key must not be used again.
func (t *Table) Remove(c *Claim, h EndReason, spent bool) {
	t.end(c, h, spent)
	t.serve(c)
}

// RemoveAll ends several claims and spends their keys. Nothing is granted until all have ended.
func (t *Table) RemoveAll(cs []*Claim, h EndReason) {
	for _, c := range cs {
		t.markAllPending(c)
		t.end(c, h, true)
	}
	t.ServePending()
}

// HandOver ends the lease c and grants the lock to the waiter w, ahead of the queue. The caller
// must have checked that w can hold it.
func (t *Table) HandOver(c, w *Claim) {
	t.end(c, HandedOver, true)
	t.grantWaiter(w)
	t.serve(c)
}

// GrantTask grants a task lock to its waiter w.
func (t *Table) GrantTask(w *Claim) {
	t.mustBeTask(w.lock)
	t.observer.Changing(w.lock)
	t.leaveQueue(w)
	t.hold(w, t.nextToken())
}

// RemoveTaskClaim is like Remove for a claim on a task lock, but does not call Observer.Serve.
func (t *Table) RemoveTaskClaim(c *Claim, h EndReason, spent bool) {
	t.mustBeTask(c.lock)
	t.end(c, h, spent)
}

func (*Table) mustBeTask(l *Lock) {
	if !l.isTask {
		panic("grant: the lock is not a task lock")
	}
}
