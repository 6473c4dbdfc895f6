package locktable

import (
	"fmt"
	"slices"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/task"
)

// observer implements grant.Observer and task.Host. It turns changes of claims into events,
// history, spent keys, quota usage and snapshot images.
type observer struct{ *Table }

// Changing saves an image of l for snapshots in progress, and suspends its quota charge.
func (t observer) Changing(l *grant.Lock) {
	t.beforeChange(l)
	t.uncharge(l)
}

// ChangingSession saves an image of s for snapshots in progress.
func (t observer) ChangingSession(s *grant.Session) { t.beforeSessionChange(s) }

// Granted emits the event for a new lease or task claim.
func (t observer) Granted(c *grant.Claim) {
	t.addUsage(c.Owner(), quotaUsage{holds: 1})
	if c.Lock().IsTask() {
		t.attemptStarted(c)
		return
	}
	if l := c.Lock(); t.level < command.VersionRateLimitQuota && l.Per() > 0 && !l.Limited() && l.Sponsor() == "" {
		t.sponsor(c)
	}
	t.emitGrant(c, EventGranted)
}

func (t *Table) emitGrant(c *grant.Claim, kind EventKind) *Event {
	e := t.emitClaim(c, kind)
	e.TTL, e.Deadline = c.Lease()
	e.Waited = c.Waited()
	return e
}

// Ended emits the event for a lease that has ended, and records it in the history.
func (t observer) Ended(c *grant.Claim, h grant.EndReason, spent bool) {
	t.addUsage(c.Owner(), quotaUsage{holds: -1})
	l := c.Lock()
	if l.IsTask() {
		t.attemptEnded(c, h, spent)
		return
	}
	t.stamps.Touch(l.Name())
	e := t.emitClaim(c, endings[h])
	e.HeldFor = t.Now().Sub(c.Since())
	if t.cause != nil {
		e.By, e.Reason = t.cause.By, t.cause.Reason
	}
	if h.Lost() {
		t.issueReceipt(c)
		if c.Options().LockDelay > 0 && l.Per() == 0 {
			t.sponsor(c)
		}
	}
	if t.keepsHistory() {
		t.remember(c, e.Kind, spent || t.level >= command.VersionAbandonedInHistory && e.HeldFor >= minUndeliveredInHistory)
	}
	if l.Holders().Len() == 0 {
		t.dropAsk(l)
	}
}

// endings maps the reason why a lease or wait ended to its event.
var endings = [...]EventKind{
	grant.Released: EventReleased, grant.Expired: EventExpired, grant.Broken: EventBroken, grant.HandedOver: EventHandedOver,
	grant.Cancelled: EventCancelled, grant.TimedOut: EventTimedOut, grant.Withdrawn: EventWithdrawn, grant.Evicted: EventCancelled,
}

// Left emits the event for a waiter that has left. After a timeout, the event describes the lock
// before the next grant.
func (t observer) Left(c *grant.Claim, h grant.EndReason) {
	l := c.Lock()
	if l.IsTask() {
		t.emitClaim(c, taskWaitEnding(h)).Waited = t.Now().Sub(c.Since())
		return
	}
	e := t.emitClaim(c, endings[h])
	e.Waited = t.Now().Sub(c.Since())
	switch {
	case h == grant.TimedOut:
		e.Holder, e.Expected = t.describeLock(l), t.past.ExpectedWait(t.Now(), l, l.Waiters().Len()+1, c.Take())
		e.BlockedBy = optionalBlocker(t.grants.BlockerOf(c))
		next := l.Waiters().First()
		e.Available = e.BlockedBy == nil && l.Grantable(c.Mode(), c.Take()) && (next == nil || c.Rank().Before(next.Rank()))
	case (h == grant.Evicted || h == grant.Withdrawn) && t.level >= command.VersionRejectionDetails && l.Limited() && !l.Paused() && c.Take() > l.Slots():
		e.Reason = fmt.Sprintf("the limit of lock %q was set to %d slots, fewer than the %d that the request needs", l.Name(), l.Slots(), c.Take())
	}
}

// Forgotten releases the resources of c and spends its key.
func (t observer) Forgotten(c *grant.Claim, h grant.EndReason, spent bool) {
	t.untrack(c)
	if h == grant.Broken && !c.Lock().IsTask() {
		t.spent.AddCause(c.Key(), t.Now(), t.cause)
	}
	if !spent {
		return
	}
	if s := c.Session(); s != nil {
		repliesOf(s).markSpent(c.Key())
	}
	if t.level >= command.VersionFinishMarks && (h == grant.Finished || h == grant.Failed) {
		t.spend(c.Key(), finishMark(c.Lock().Name(), h != grant.Finished))
		return
	}
	t.spend(c.Key(), 0)
}

// Reshape recounts a pool that loses some of its locks.
func (t observer) Reshape(c *grant.Claim, settle func()) {
	t.untrack(c)
	settle()
	t.track(c)
}

// SessionEnds releases the resources of s, and emits an event if it expired.
func (t observer) SessionEnds(s *grant.Session, h grant.EndReason) {
	n := s.Attrs()
	t.countSession(s, -1)
	if h == grant.Expired {
		t.emit(Event{Kind: EventSessionExpired, Key: s.Key(), Owner: n.Owner, Metadata: n.Metadata})
	}
}

// SessionEnded spends the session ID.
func (t observer) SessionEnded(s *grant.Session) { t.spend(s.Key(), 0) }

// Serve handles a task that has lost its claimant or a waiter.
func (t observer) Serve(l *grant.Lock) { t.tasks.Serve(l) }

// Fire handles the timers of tasks and release requests.
func (t observer) Fire(a grant.Timer) {
	switch x := a.(type) {
	case *task.Task:
		t.tasks.Fire(x)
	case *releaseRequest:
		t.beforeChange(x.lock)
		t.dropAsk(x.lock)
	}
}

// emitClaim appends an event about c. The result is valid until the next event is appended.
func (t *Table) emitClaim(c *grant.Claim, kind EventKind) *Event {
	l := c.Lock()
	if len(t.events) == cap(t.events) {
		t.events = slices.Grow(t.events, len(t.events)) // append would grow a large burst in small steps
	}
	t.events = append(t.events, Event{
		Kind: kind, Tree: l.Tree(), Lock: l.Name(), Key: c.Key(), RequestID: c.Primary().RequestID(), Mode: Mode(c.Mode()), Slots: l.Slots(),
		Permits: permitsOf(c), Token: c.Token(), Owner: t.displayOwner(c), Metadata: c.Metadata(), Set: c.SetSize(), Task: t.tasks.InfoOf(c),
	})
	return &t.events[len(t.events)-1]
}
