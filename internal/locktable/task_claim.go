package locktable

import (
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
		if x == nil || x.lock != c.Lock() || sharedID(c) != a.GetSession() {
			return Outcome{Code: KeyInUse}
		}
		return t.again(c, a, func() Outcome { return Outcome{Code: NotClaimable} })
	}
	if x != nil && x.finisher == key {
		return Outcome{Code: NotClaimable}
	}
	var r grant.Request
	if o, refused := t.fresh(&r, key, a, 1); refused {
		return o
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
		return Outcome{Code: TooManyTasks}
	case x != nil && !t.claimable(x, a):
		return t.waitForTask(r, x, a)
	}
	if code, full := t.checkTaskCapacity(x, a); full {
		return Outcome{Code: code}
	}
	if x == nil {
		x = t.newTask(a.GetName())
	}
	t.beforeChange(x.lock)
	if x.startsNewRun(a) {
		x.slotStart, x.slotEnd, x.attempts = a.GetSlotStart(), a.GetSlotEnd(), 0
		t.rewrite(x, func() { x.text = "" })
	}
	x.terms = newTerms(a)
	return t.grantedOutcome(t.track(t.grants.Grant(grant.LockRequest{Lock: x.lock}, r)))
}

// startsNewRun reports whether a requests a new run of x, by naming a later slot.
func (x *task) startsNewRun(a *command.ClaimTask) bool {
	return x.status != TaskRunning && a.GetSlotEnd() != 0 && (x.slotEnd == 0 || a.GetSlotStart() > x.slotStart)
}

// claimable reports whether a can claim x now.
func (t *Table) claimable(x *task, a *command.ClaimTask) bool {
	if x.startsNewRun(a) {
		return x.earliestNextRun(time.Duration(a.GetAtLeast())) <= t.Now()
	}
	terms := newTerms(a)
	return x.status == TaskOpen && x.at <= t.Now() && x.allow(&terms)
}

// waitForTask queues a claim, or rejects it if it does not wait or has nothing to wait for.
func (t *Table) waitForTask(r *grant.Request, x *task, a *command.ClaimTask) Outcome {
	switch {
	case x.startsNewRun(a):
		o := Outcome{Code: NotClaimable, Task: t.taskInfo(x)}
		o.Task.ClaimableAt = x.earliestNextRun(time.Duration(a.GetAtLeast()))
		return o
	case a.GetWait() == 0 || x.over():
		return Outcome{Code: NotClaimable, Task: t.taskInfo(x)}
	case x.lock.Waiters().Len() >= int(t.settings.GetMaxWaitersPerLock()):
		return Outcome{Code: TooManyWaiters}
	case t.exceedsQuota(a.GetOwner(), 1, true):
		return Outcome{Code: ShareUsed}
	}
	if code, full := t.checkTaskCapacity(x, a); full {
		return Outcome{Code: code}
	}
	terms := newTerms(a)
	r.Attrs.UserData = &terms
	c := t.track(t.grants.Queue(grant.LockRequest{Lock: x.lock}, r, t.waitDeadlines(a.GetWait()), false))
	t.emitClaim(c, EventTaskQueued)
	return t.waitingOutcome(c, x.lock.Waiters().Len())
}

// checkTaskCapacity checks the limits for one more claim on x, which is nil for a new task.
func (t *Table) checkTaskCapacity(x *task, a *command.ClaimTask) (Code, bool) {
	if x == nil {
		return t.full(a, len(a.GetName())+KeyLen)
	}
	return t.full(a, 0)
}
