package locktable

import (
	"cmp"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

func (t *Table) claimTask(a *command.ClaimTask) Outcome {
	if err := CheckClaimTask(t.settings, a); err != nil {
		return invalid(err)
	}
	key, _ := ParseKey(a.GetKey())
	o := t.once(a, opClaimTask, func() Outcome { return t.claimKey(key, a) })
	if x := t.taskNamed(a.GetName()); (o.Code == KeySpent || o.Code == Broken) && x != nil && x.finisher == key {
		o = Outcome{Code: NotClaimable}
	}
	return t.withTask(o, a.GetName())
}

// claimKey handles a retry with a known key, rejects a spent key, and claims the task for a new
// key.
func (t *Table) claimKey(key Key, a *command.ClaimTask) Outcome {
	x := t.taskNamed(a.GetName())
	if c := t.grants.Find(key); c != nil {
		if x == nil || x.lock != c.Lock() || sharedID(c) != a.GetSession() || x.revisionOf(c) != a.GetRevision() {
			return *t.keyInUse()
		}
		return t.retry(c, a, func() Outcome { return Outcome{Code: NotClaimable} })
	}
	if x != nil && x.finisher == key {
		return Outcome{Code: NotClaimable}
	}
	var r grant.Request
	if o := t.prepareRequest(&r, key, a, 1); o != nil {
		return *o
	}
	return t.claimFor(&r, x, a)
}

// claimFor grants the task to a new key, queues the key, or rejects it. x is nil for a new task.
func (t *Table) claimFor(r *grant.Request, x *task, a *command.ClaimTask) Outcome {
	if a.GetSlotEnd() != 0 {
		if present, ok := t.Calendar(t.Now()); !ok || present < a.GetSlotStart() || present >= a.GetSlotEnd() {
			return Outcome{Code: SlotPassed}
		}
	}
	switch {
	case x == nil && t.tasks.Len() >= MaxTasks(t.settings):
		return *t.reject(TooManyTasks, "", "the server has %d task records, and allows %d; delete some that have ended", t.tasks.Len(), MaxTasks(t.settings))
	case x != nil && a.GetRevision() > 0 && a.GetRevision() < x.revision:
		return Outcome{Code: Outdated}
	case x != nil && !t.claimable(x, a):
		return t.waitForTask(r, x, a)
	}
	if o := t.checkTaskCapacity(r, x, a); o != nil {
		return *o
	}
	if x == nil {
		x = t.newTask(a.GetName())
	}
	t.beforeChange(x.lock)
	newRevision := a.GetRevision() > x.revision
	if x.startsNewSlot(a) {
		x.slotStart, x.slotEnd = a.GetSlotStart(), a.GetSlotEnd()
		t.startRun(x, 0)
	} else if newRevision {
		t.startRun(x, a.GetRevision())
	}
	x.terms = newTerms(a)
	c := t.track(t.grants.Grant(grant.LockRequest{Lock: x.lock}, r))
	if newRevision {
		t.dismissOutdated(x)
	}
	return t.grantedOutcome(c)
}

// startsNewSlot reports whether a requests a new run of x, by naming a later slot.
func (x *task) startsNewSlot(a *command.ClaimTask) bool {
	return x.status != TaskRunning && a.GetSlotEnd() != 0 && (x.slotEnd == 0 || a.GetSlotStart() > x.slotStart)
}

// claimable reports whether a can claim x now.
func (t *Table) claimable(x *task, a *command.ClaimTask) bool {
	if x.startsNewSlot(a) {
		return x.earliestNextRun(time.Duration(a.GetAtLeast())) <= t.Now()
	}
	if a.GetRevision() > x.revision {
		return x.status != TaskRunning
	}
	terms := newTerms(a)
	return x.status == TaskOpen && x.at <= t.Now() && x.allow(&terms)
}

// waitForTask queues a claim, or rejects it if it does not wait or has nothing to wait for.
func (t *Table) waitForTask(r *grant.Request, x *task, a *command.ClaimTask) Outcome {
	switch {
	case x.startsNewSlot(a):
		o := Outcome{Code: NotClaimable, Task: t.taskInfo(x)}
		o.Task.ClaimableAt = x.earliestNextRun(time.Duration(a.GetAtLeast()))
		return o
	case a.GetWait() == 0 || x.over():
		return Outcome{Code: NotClaimable, Task: t.taskInfo(x)}
	}
	ws := []grant.LockRequest{{Name: x.name(), Lock: x.lock}}
	if o := cmp.Or(t.checkLockSpace(ws, 0, true), t.checkQuota(r, ws, true), t.checkTableSpace(r, 1, 0)); o != nil {
		return *o
	}
	terms := newTerms(a)
	r.Attrs.UserData = &terms
	x.mayHaveNewer = x.mayHaveNewer || terms.revision > x.revision
	c := t.track(t.grants.Queue(grant.LockRequest{Lock: x.lock}, r, t.waitDeadlines(a.GetWait()), false))
	t.emitClaim(c, EventTaskQueued)
	return t.waitingOutcome(c, x.lock.Waiters().Len())
}

// checkTaskCapacity checks the limits for a claim on x, which is nil for a new task.
func (t *Table) checkTaskCapacity(r *grant.Request, x *task, a *command.ClaimTask) *Outcome {
	quota := t.checkQuota(r, make([]grant.LockRequest, 1), false)
	if x != nil {
		return cmp.Or(t.checkTableSpace(r, 1, 0), quota)
	}
	return cmp.Or(t.checkTableSpace(r, 1, len(a.GetName())+KeyLen), quota, t.checkTaskQuota(a.GetOwner()))
}
