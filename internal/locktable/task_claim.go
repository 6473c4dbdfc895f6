package locktable

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/task"
)

// CheckClaimTask validates a ClaimTask.
func CheckClaimTask(s *command.Settings, a *command.ClaimTask) error {
	if err := CheckTaskName(s, a.GetName()); err != nil {
		return err
	}
	if _, ok := ParseKey(a.GetKey()); !ok {
		return errKey
	}
	lease := &command.Acquire{Key: a.GetKey(), Session: a.GetSession(), Ttl: a.GetTtl(), Request: a.GetRequest()}
	if err := checkLease(s, lease); err != nil {
		return err
	}
	if a.GetWait() > 0 && a.GetWait() > s.GetMaxWait() {
		return errors.New("the wait must be at most " + seconds(time.Duration(s.GetMaxWait())) + " seconds")
	}
	for _, d := range []struct {
		what  string
		value int64
	}{
		{"the retention (keep)", max(a.GetKeep(), 0)},
		{"the retry delay", a.GetRetryDelay()},
		{"the minimum interval between runs", a.GetAtLeast()},
	} {
		if err := checkDuration(d.what, time.Duration(d.value), 0, int64(task.MaxDuration)); err != nil {
			return err
		}
	}
	return cmp.Or(
		checkSlot(a.GetSlotStart(), a.GetSlotEnd()), checkRevision(a), checkSchedule(a), checkCannotStart(s, a),
		checkOwner(s, a.GetOwner(), a.GetMetadata()),
	)
}

// checkSlot validates the period of a scheduled run, or its absence.
func checkSlot(start, end int64) error {
	if (start != 0 || end != 0) && (start < 0 || start >= end) {
		return errors.New("the scheduled run must start at 0 or later and end after its start")
	}
	return nil
}

// isPresent reports whether the wall clock is in a period.
func (t *Table) isPresent(start, end int64) bool {
	present, known := t.Calendar(t.Now())
	return known && start <= present && present < end
}

// checkRevision validates the revision of a claim.
func checkRevision(a *command.ClaimTask) error {
	switch r := a.GetRevision(); {
	case r > MaxRevision:
		return fmt.Errorf("the revision must be at most %d, not %d", uint64(MaxRevision), r)
	case r > 0 && (a.GetSlotEnd() != 0 || a.GetAtLeast() != 0):
		return errors.New("a revision cannot be combined with every, cron or at_least, which also decide when a new run starts")
	}
	return nil
}

// checkSchedule validates the schedule of a claim. The table cannot know whether it is meaningful.
func checkSchedule(a *command.ClaimTask) error {
	s := a.GetSchedule()
	switch {
	case s == nil:
		return nil
	case a.GetSlotEnd() == 0:
		return errors.New("a claim with a schedule must name its scheduled run")
	}
	return cmp.Or(task.ScheduleOf(s).Check(), checkText("the schedule", s.GetCron()+s.GetZone(), true))
}

// checkCannotStart validates a claim that only reports why its caller cannot start.
func checkCannotStart(s *command.Settings, a *command.ClaimTask) error {
	if a.GetCannotStart() != "" && (a.GetSchedule() == nil || a.GetWait() != 0) {
		return errors.New("a claim that cannot start needs a schedule, and must not wait")
	}
	return CheckTaskText(s, a.GetCannotStart())
}

func (t *Table) claimTask(a *command.ClaimTask) Outcome {
	if err := CheckClaimTask(t.settings, a); err != nil {
		return invalid(err)
	}
	key, _ := ParseKey(a.GetKey())
	o := t.once(a, opClaimTask, func() Outcome { return t.claimKey(key, a) })
	if o.Code == KeySpent || o.Code == Broken {
		if finished, _ := t.tasks.Get(a.GetName()).FinishedBy(key); finished {
			o = Outcome{Code: NotClaimable}
		}
	}
	return t.withTask(o, a.GetName())
}

// claimKey handles a retry with a known key, rejects a spent key, and claims the task for a new
// key.
func (t *Table) claimKey(key Key, a *command.ClaimTask) Outcome {
	x := t.tasks.Get(a.GetName())
	if c := t.grants.Find(key); c != nil {
		if x == nil || x.Lock() != c.Lock() || sharedID(c) != a.GetSession() || x.RevisionOf(c) != a.GetRevision() {
			return *t.keyInUse()
		}
		return t.retry(c, a, func() Outcome { return Outcome{Code: NotClaimable} })
	}
	if finished, _ := x.FinishedBy(key); finished {
		return Outcome{Code: NotClaimable}
	}
	r := grant.Request{AwaitsDelivery: true}
	if o := t.prepareRequest(&r, key, a, 1); o != nil {
		return *o
	}
	if a.GetSlotEnd() != 0 && !t.isPresent(a.GetSlotStart(), a.GetSlotEnd()) {
		return Outcome{Code: SlotPassed}
	}
	if n := x.ScheduleBytes(a); n > 0 {
		if o := t.checkTextSpace(n); o != nil {
			return *o
		}
	}
	t.tasks.NoteSchedule(x, a)
	decision := t.tasks.Decide(x, a)
	if decision == task.Paused {
		return Outcome{Code: NotClaimable, Task: t.tasks.PausedInfo(x, a)}
	}
	skipsForEdit := decision == task.Skip && t.tasks.SkipsForEdit(x, a)
	o := t.carryOut(decision, &r, x, a)
	if o.Code == NotClaimable && (skipsForEdit || t.tasks.TellOfOtherSchedule(t.tasks.Get(a.GetName()), a)) {
		o = t.withTask(o, a.GetName())
		o.Task.OtherSchedule = true
	}
	return o
}

// carryOut carries out the gate's decision about the claim a on x, which is nil for a new task.
func (t *Table) carryOut(decision task.Decision, r *grant.Request, x *task.Task, a *command.ClaimTask) Outcome {
	switch {
	case decision == task.Skip, decision == task.Start && a.GetCannotStart() != "":
		return t.recordCall(x, a, decision)
	case decision == task.Start:
		return t.startAttempt(r, x, a)
	case decision == task.Wait && a.GetWait() != 0:
		return t.waitForTask(r, x, a)
	case decision == task.Outdated && x.MayRestore(a.GetRevision()) && t.isUndelivered(x.Claimant()):
		o := Outcome{Code: NotClaimable, Task: t.tasks.Info(x)}
		o.Task.Reserved = true // to this caller, the newer revision has not started
		return o
	case decision == task.Outdated:
		t.tasks.NoteOutdated(x, a.GetRevision(), a.GetOwner())
		return Outcome{Code: Outdated}
	case decision == task.TooEarly:
		o := Outcome{Code: NotClaimable, Task: t.tasks.Info(x)}
		o.Task.ClaimableAt = x.NextRunAt(a)
		return o
	case decision == task.Reject:
		return Outcome{Code: NotClaimable, Task: t.tasks.InfoFor(x, a)}
	}
	// The claim would have to wait for the current run, which may belong to another schedule.
	return Outcome{Code: NotClaimable}
}

// startAttempt grants x, which is nil for a new task, if the limits allow it.
func (t *Table) startAttempt(r *grant.Request, x *task.Task, a *command.ClaimTask) Outcome {
	var recordQuota *Outcome
	text := 0
	if x == nil {
		if o := t.checkTaskCount(); o != nil {
			return *o
		}
		text, recordQuota = len(a.GetName())+KeyLen, t.checkTaskQuota(a.GetOwner())
	}
	if o := cmp.Or(t.checkTableSpace(r, 1, text), t.checkQuota(r, make([]grant.LockRequest, 1), false), recordQuota); o != nil {
		return *o
	}
	if x == nil {
		x = t.tasks.Create(a)
	}
	return t.grantedOutcome(t.track(t.tasks.Claim(x, a, r)))
}

// checkTaskCount checks that there is space for another task record.
func (t *Table) checkTaskCount() *Outcome {
	if n, limit := t.tasks.Len(), MaxTasks(t.settings); n >= limit {
		return t.reject(TooManyTasks, "", "the server has %d task records, and allows %d; delete some that have ended", n, limit)
	}
	return nil
}

// recordCall handles a scheduled claim that starts no attempt, because its run must be skipped or
// its caller cannot start. x is nil for a new task.
func (t *Table) recordCall(x *task.Task, a *command.ClaimTask, decision task.Decision) Outcome {
	if x == nil {
		text := len(a.GetName()) + KeyLen + len(a.GetOwner()) + len(a.GetMetadata())
		if o := cmp.Or(t.checkTaskCount(), t.checkTextSpace(text), t.checkTaskQuota(a.GetOwner())); o != nil {
			return *o
		}
		x = t.tasks.Create(a)
	}
	t.addUsage(x.Owner(), quotaUsage{tasks: -1})
	if decision == task.Skip {
		t.tasks.Skip(x, a)
		t.emit(taskEvent(EventTaskDone, t.tasks.Info(x)))
	} else {
		t.tasks.NoteCannotStart(x, a)
	}
	t.addUsage(x.Owner(), quotaUsage{tasks: 1})
	o := Outcome{Code: NotClaimable, Task: t.tasks.Info(x)}
	t.tasks.Serve(x.Lock())
	return o
}

// waitForTask queues a claim, if the limits allow it.
func (t *Table) waitForTask(r *grant.Request, x *task.Task, a *command.ClaimTask) Outcome {
	ws := []grant.LockRequest{{Name: x.Name(), Lock: x.Lock()}}
	if o := cmp.Or(t.checkLockSpace(ws, 0, true), t.checkQuota(r, ws, true), t.checkTableSpace(r, 1, 0)); o != nil {
		return *o
	}
	c := t.track(t.tasks.Queue(x, a, r, t.waitDeadlines(a.GetWait())))
	t.emitClaim(c, EventTaskQueued)
	return t.waitingOutcome(c, x.Lock().Waiters().Len())
}
