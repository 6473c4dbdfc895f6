package locktable

import (
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/deadlock"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

func (t *Table) acquire(a *command.Acquire) Outcome {
	if err := CheckAcquire(t.settings, a); err != nil {
		return invalid(err)
	}
	o := t.once(a, opAcquire, func() Outcome { return t.acquireKey(Key([]byte(a.GetKey())), a) }) // CheckAcquire has looked at the key
	if o.Code == Held && o.Holder == nil {
		o.Holder, o.Expected = t.describeFor(a)
	}
	return o
}

// acquireKey answers an acquire. Of a pool it says which locks it got.
func (t *Table) acquireKey(key Key, a *command.Acquire) Outcome {
	o := t.grantKey(key, a)
	if a.GetEnough() > 0 && o.Code == Granted {
		o.Locks = JoinNames(lockNames(t.grants.Find(key)))
	}
	return o
}

// grantKey answers for a known key, refuses a spent one, and asks for the lock for a fresh one.
func (t *Table) grantKey(key Key, a *command.Acquire) Outcome {
	if c := t.grants.Find(key); c != nil {
		if !t.isRetryOf(a, c) {
			return Outcome{Code: KeyInUse}
		}
		return t.again(c, a, func() Outcome {
			o := Outcome{Code: Held}
			o.Holder, o.Expected = t.describeFor(a)
			return o
		})
	}
	r := grant.Request{LockDelay: time.Duration(a.GetLockDelay()), Polled: time.Duration(a.GetAsked())}
	if o, refused := t.fresh(&r, key, a, numLocks(a)); refused {
		return o
	}
	return t.enter(&r, a)
}

// isRetryOf reports whether c is what a asks for.
func (t *Table) isRetryOf(a *command.Acquire, c *grant.Claim) bool {
	switch {
	case sharedID(c) != a.GetSession() || c.Lock().Manual():
		return false
	case c.SetSize() > 0 || len(a.GetSet()) > 0:
		return t.isRetryOfSet(a, c)
	}
	return t.is(c, a)
}

// enter grants the lock to a new key, refuses it, or puts it into the queue.
func (t *Table) enter(r *grant.Request, a *command.Acquire) Outcome {
	if len(a.GetSet()) > 0 {
		return t.enterSet(r, a)
	}
	w := t.lockRequest(a)
	l := w.Lock
	if o, no := t.checkFit(w); no {
		return o
	}
	if l != nil && r.Session != nil && w.Slots == 0 {
		if held := r.Session.HoldOn(l); held != nil {
			return t.reenter(held, r, a)
		}
	}
	switch {
	case l == nil && t.grants.NumLocks() >= int(t.settings.GetMaxLocks()):
		return Outcome{Code: TooManyLocks}
	case !w.Free():
		return t.queue(w, r, a)
	}
	if code, full := t.checkHoldCapacity(l, a); full {
		return Outcome{Code: code}
	}
	return t.grantedOutcome(t.track(t.grants.Grant(w, r)))
}

// checkLockCapacity is full for one more claim on l (nil: a new lock).
func (t *Table) checkLockCapacity(l *grant.Lock, a *command.Acquire) (Code, bool) {
	text := permitText(a.GetTake())
	if l == nil {
		text += len(a.GetName())
	}
	return t.full(a, text)
}

// checkHoldCapacity is checkLockCapacity a claim that would hold l at once.
func (t *Table) checkHoldCapacity(l *grant.Lock, a *command.Acquire) (Code, bool) {
	if l != nil && l.Holders().Len() >= int(t.settings.GetMaxHoldersPerLock()) {
		return TooManyHolders, true
	}
	return t.checkLockCapacity(l, a)
}

// reenter counts one more hold of a session that holds the lock already.
func (t *Table) reenter(held *grant.Claim, r *grant.Request, a *command.Acquire) Outcome {
	if Mode(held.Mode()) != a.GetMode() {
		return Outcome{Code: ModeMismatch}
	}
	if code, full := t.checkHoldCapacity(held.Lock(), a); full {
		return Outcome{Code: code}
	}
	return t.grantedOutcome(t.track(t.grants.Reenter(held, r)))
}

// queue refuses an acquire that does not want to wait, and gives any other a place.
func (t *Table) queue(w grant.LockRequest, r *grant.Request, a *command.Acquire) Outcome {
	l := w.Lock
	switch {
	case a.GetWait() == 0:
		return Outcome{Code: Held, Holder: t.describeLock(l), Expected: t.expectedWait(l, l.Waiters().Len()+1, w.Take)}
	case l.Waiters().Len() >= int(t.settings.GetMaxWaitersPerLock()):
		return Outcome{Code: TooManyWaiters}
	case t.exceedsQuota(a.GetOwner(), 1, true):
		return Outcome{Code: ShareUsed}
	}
	if code, full := t.checkLockCapacity(l, a); full {
		return Outcome{Code: code}
	}
	if t.level >= 2 && deadlock.Possible(r.Session, l) {
		if cycle := cycle(grant.Draft(w, r.Session, a.GetOwner())); cycle != nil {
			return Outcome{Code: Deadlock, Cycle: cycle}
		}
	}
	c := t.track(t.grants.Queue(w, r, t.waitDeadlines(a.GetWait()), t.level >= 2))
	t.emitClaim(c, EventQueued).Waited = t.Now().Sub(c.Since())
	n := l.Waiters().Len()
	if c.Next() != nil {
		n = t.position(c)
	}
	return t.waitingOutcome(c, n)
}
