package locktable

import "github.com/doubledutch-lock/doubledutch/internal/locktable/grant"

// observer is the table as the observer of its grants: it turns changes of holds and places into events, past holds, spent keys and images for
// snapshots.
type observer struct{ *Table }

// Changing keeps an image of l for the snapshots that are being written.
func (t observer) Changing(l *grant.Lock) { t.beforeChange(l) }

// ChangingSession does the same for a session.
func (t observer) ChangingSession(s *grant.Session) { t.beforeSessionChange(s) }

// Granted tells of a new hold.
func (t observer) Granted(c *grant.Claim) {
	t.addUsage(c, 0, 1)
	if c.Lock().Manual() {
		t.startAttempt(c)
		return
	}
	t.emitGrant(c, EventGranted)
}

func (t *Table) emitGrant(c *grant.Claim, kind EventKind) *Event {
	e := t.emitClaim(c, kind)
	e.TTL, e.Deadline = c.Lease()
	e.Waited = c.Waited()
	return e
}

// Ended tells of a hold that has ended, and remembers it.
func (t observer) Ended(c *grant.Claim, h grant.EndReason, spent bool) {
	t.addUsage(c, 0, -1)
	l := c.Lock()
	if l.Manual() {
		t.endAttempt(c, h, spent)
		return
	}
	e := t.emitClaim(c, endings[h])
	e.HeldFor = t.Now().Sub(c.Since())
	if t.cause != nil {
		e.By, e.Reason = t.cause.by, t.cause.reason
	}
	if t.keepsHistory() {
		t.remember(c, e.Kind, spent || t.level >= 4 && e.HeldFor >= minUndeliveredInHistory)
	}
	if l.Holders().Len() == 0 {
		t.dropAsk(l)
	}
}

// endings are the events of the ways in which holds of locks, and places in their queues, end.
var endings = [...]EventKind{
	grant.Released: EventReleased, grant.Expired: EventExpired, grant.Broken: EventBroken, grant.HandedOver: EventHandedOver,
	grant.Cancelled: EventCancelled, grant.TimedOut: EventTimedOut, grant.Withdrawn: EventWithdrawn,
}

// Left tells of a place that is gone. If its wait ran out, the event describes the lock before the next grant.
func (t observer) Left(c *grant.Claim, h grant.EndReason) {
	l := c.Lock()
	if l.Manual() {
		t.leftTask(c, h)
		return
	}
	e := t.emitClaim(c, endings[h])
	e.Waited = t.Now().Sub(c.Since())
	if h == grant.TimedOut {
		e.Holder, e.Expected = t.describeLock(l), t.expectedWait(l, l.Waiters().Len()+1, c.Take())
	}
}

// Forgotten spends the key, and gives back the room of the texts.
func (t observer) Forgotten(c *grant.Claim, h grant.EndReason, spent bool) {
	t.untrack(c)
	if h == grant.Broken && !c.Lock().Manual() {
		t.spent.broken.add(c.Key(), t.Now(), t.cause)
	}
	if !spent {
		return
	}
	if s := c.Session(); s != nil {
		repliesOf(s).markSpent(c.Key())
	}
	t.spend(c.Key())
}

// Reshape counts the place of a pool anew, as the hold that it becomes.
func (t observer) Reshape(c *grant.Claim, settle func()) {
	t.untrack(c)
	settle()
	t.track(c)
}

// SessionEnds tells of a session that was not renewed in time.
func (t observer) SessionEnds(s *grant.Session, h grant.EndReason) {
	n := s.Attrs()
	t.text -= sessionTextBytes(s)
	if h == grant.Expired {
		t.emit(Event{Kind: EventSessionExpired, Key: s.Key(), Owner: n.Owner, Metadata: n.Metadata})
	}
}

// SessionEnded spends the id.
func (t observer) SessionEnded(s *grant.Session) { t.spend(s.Key()) }

// Serve is for a task whose claimant or waiters have gone.
func (t observer) Serve(l *grant.Lock) { t.serveTask(l) }

// Fire is for all deadlines other than those of holds, places and sessions.
func (t observer) Fire(a grant.Alarm) {
	switch x := a.(type) {
	case *task:
		t.fireTask(x)
	case *releaseRequest:
		t.beforeChange(x.lock)
		t.dropAsk(x.lock)
	}
}

// emitClaim adds an event about c, which the caller completes before there is another one.
func (t *Table) emitClaim(c *grant.Claim, kind EventKind) *Event {
	l := c.Lock()
	t.events = append(t.events, Event{
		Kind: kind, Lock: l.Name(), Key: c.Key(), RequestID: c.Primary().RequestID(), Mode: Mode(c.Mode()), Slots: l.Slots(),
		Permits: permitsOf(c), Token: c.Token(), Owner: t.displayOwner(c), Metadata: c.Metadata(), Set: c.SetSize(), Task: t.taskFor(c),
	})
	return &t.events[len(t.events)-1]
}
