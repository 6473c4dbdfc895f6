package locktable

import (
	"cmp"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/deadlock"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// An Acquire goes through these steps:
//
//  1. acquire validates it and deduplicates it by sequence number.
//  2. grantKey handles a retry with a known key, and rejects a spent key or a missing session.
//  3. enter, or enterSet for several locks, checks the kind of lock and the limits, and then grants
//     the lock, rejects the request as Held or Deadlock, or queues it.
//
// Nothing changes until all checks have passed. The order of the checks is part of the replicated
// behaviour; see the package documentation.

func (t *Table) acquire(a *command.Acquire) Outcome {
	if err := CheckAcquire(t.settings, a); err != nil {
		return invalid(err)
	}
	key := Key([]byte(a.GetKey())) // validated by CheckAcquire
	o := t.once(a, opAcquire, func() Outcome { return t.grantKey(key, a) })
	switch {
	case o.Code == Held && o.Holder == nil: // replayed
		return t.heldNow(a)
	case o.Code == Granted && a.GetEnough() > 0:
		o.Locks = JoinNames(lockNames(t.grants.Find(key)))
	}
	return o
}

func (t *Table) grantKey(key Key, a *command.Acquire) Outcome {
	if c := t.grants.Find(key); c != nil {
		if !t.isRetryOf(a, c) {
			return *t.keyInUse()
		}
		return t.retry(c, a, func() Outcome { return t.heldNow(a) })
	}
	r := grant.Request{Options: optionsOf(a), Polled: time.Duration(a.GetAsked())}
	if o := t.prepareRequest(&r, key, a, numLocks(a)); o != nil {
		return *o
	}
	if r.Session != nil && r.Session.NumWaiting() > 0 {
		r.HeadStart = 0 // an immediate grant to a waiting session could close a cycle
	}
	if len(a.GetSet()) > 0 {
		return t.enterSet(&r, a)
	}
	return t.enter(&r, a)
}

// isRetryOf reports whether a requests the same as the existing claim c.
func (t *Table) isRetryOf(a *command.Acquire, c *grant.Claim) bool {
	switch {
	case sharedID(c) != a.GetSession() || c.Lock().Manual():
		return false
	case c.SetSize() > 0 || len(a.GetSet()) > 0:
		return t.isRetryOfSet(a, c)
	}
	return t.is(c, a)
}

// enter handles a new key that requests a single lock.
func (t *Table) enter(r *grant.Request, a *command.Acquire) Outcome {
	ws := []grant.LockRequest{t.lockRequest(a)}
	if o := t.checkLocksFit(ws); o != nil {
		return *o
	}
	w := ws[0]
	var held *grant.Claim
	if w.Lock != nil && r.Session != nil && w.Slots == 0 {
		held = r.Session.HoldOn(w.Lock)
	}
	switch {
	case held != nil && held.Mode() != w.Mode:
		return *t.reject(ModeMismatch, w.Name, "this session holds lock %q in %s mode and cannot also acquire it in %s mode",
			w.Name, held.Mode(), w.Mode)
	case held == nil && !t.grants.Free(w, r) && !t.grants.MayPass(w, r):
		return t.queue(ws, r, a)
	}
	if o := cmp.Or(t.checkLockSpace(ws, 0, false), t.checkTableSpace(r, 1, lockText(w)), t.checkQuota(r, ws, false)); o != nil {
		return *o
	}
	if held != nil {
		return t.grantedOutcome(t.track(t.grants.Reenter(held, r)))
	}
	return t.grantedOutcome(t.track(t.grants.Grant(w, r)))
}

// queue handles a request for a single lock, ws[0], that is not available.
func (t *Table) queue(ws []grant.LockRequest, r *grant.Request, a *command.Acquire) Outcome {
	w := ws[0]
	if a.GetWait() == 0 {
		return t.held(w, r)
	}
	if o := cmp.Or(t.checkLockSpace(ws, 0, true), t.checkQuota(r, ws, true), t.checkTableSpace(r, 1, lockText(w))); o != nil {
		return *o
	}
	overtakes := r.HeadStart > 0 && t.overtakes(t.grants.Draft(w, r), r)
	if t.level >= 2 && !overtakes && deadlock.Possible(t.grants, r.Session, w.Lock) {
		if cycle := t.cycle(t.grants.Draft(w, r)); cycle != nil {
			return Outcome{Code: Deadlock, Cycle: cycle}
		}
	}
	return t.queued(t.grants.Queue(w, r, t.waitDeadlines(a.GetWait()), t.level >= 2))
}

// queued accounts for the new waiter c, emits its events and returns its outcome.
func (t *Table) queued(c *grant.Claim) Outcome {
	t.track(c)
	for m := range c.Members() {
		e := t.emitClaim(m, EventQueued)
		e.Waited, e.HeadStart = t.Now().Sub(m.Since()), c.Options().HeadStart
	}
	// At the end of a queue the exact position is known, even beyond CountedPositions.
	return t.waitingOutcome(c, worstNeeded(c, func(m *grant.Claim) int {
		if m.Next() == nil {
			return m.Lock().Waiters().Len()
		}
		return t.place(m)
	}))
}

// lockText returns the text that a claim for w adds, apart from its owner and metadata.
func lockText(w grant.LockRequest) int {
	if w.Lock == nil {
		return len(w.Name) + grant.PermitText(w.Take)
	}
	return grant.PermitText(w.Take)
}
