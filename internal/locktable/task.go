package locktable

import (
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// task is the record of one task. Its claimant is the only holder of a manual lock, and its waiters
// are in that lock's queue, so sessions, deadlines, polls, request IDs and spent keys work as for
// locks.
type task struct {
	lock     *grant.Lock
	status   TaskStatus
	attempts uint32
	terms    taskTerms // of the newest attempt
	token    uint64    // the fencing token of the newest attempt
	// revision is the highest revision that has started.
	revision uint64
	// The period of the newest scheduled run in wall-clock time; 0 without a schedule.
	slotStart, slotEnd int64
	text, progress     string
	// The newest claimant. Both are empty while the task runs, because the claim has them.
	owner, metadata string
	since, ended    Time
	// at is when an open task becomes claimable, or when the record of an ended task expires
	// (possibly Never). It is 0 while the task runs.
	at  Time
	seq uint64 // the timer's sequence number; 0 if it is not armed
	grant.HeapIndex
	// These flags keep serveTask from searching the queue again each time a waiter leaves.
	// passedOver means that the current status has been applied to all waiters. mayHaveNewer means
	// that a waiter may have a higher revision than the task.
	passedOver, mayHaveNewer bool
	// The key that last finished an attempt (zero if none), and its verdict.
	finisher       Key
	finisherFailed bool
	lastRun        Time   // when the last run was done or failed, or noRun
	chargedTo      string // the access token of the newest claimant; derived
}

// taskTerms are the options of a task claim.
type taskTerms struct {
	keep, retryDelay, atLeast time.Duration
	maxAttempts               uint32
	atMostOnce                bool
	revision                  uint64
}

const noRun Time = -1

// Due implements grant.Timer.
func (x *task) Due() Time { return x.at }

// TieBreak implements grant.Timer.
func (x *task) TieBreak() uint64 { return x.seq }

func (x *task) name() string { return x.lock.Name() }

// over reports whether the current run has ended. Only an operator or a new run makes the task
// claimable again.
func (x *task) over() bool { return x.status >= TaskDone }

// textBytes returns how much of MaxTextBytes x uses. Space for the finishing key is reserved from
// the start, so that an attempt can always be finished.
func (x *task) textBytes() uint64 {
	return uint64(len(x.name()) + len(x.owner) + len(x.metadata) + len(x.text) + len(x.progress) + KeyLen)
}

// allow reports whether terms permit another attempt.
func (x *task) allow(terms *taskTerms) bool {
	return terms.maxAttempts == 0 || x.attempts < terms.maxAttempts
}

func (t *Table) taskNamed(name string) *task {
	x, _ := t.tasks.Get(name)
	return x
}

// taskOf returns the task of l, or nil if l is an ordinary lock or its task was deleted.
func (t *Table) taskOf(l *grant.Lock) *task {
	if !l.Manual() {
		return nil
	}
	if x := t.taskNamed(l.Name()); x != nil && x.lock == l {
		return x
	}
	return nil
}

func (t *Table) newTask(name string) *task {
	x := &task{lock: grant.NewManual(name), status: TaskOpen, at: t.Now(), lastRun: noRun}
	t.tasks.Set(x.name(), x)
	t.text += x.textBytes()
	return x
}

// rewrite calls change, which modifies strings of x, and updates the text usage.
func (t *Table) rewrite(x *task, change func()) {
	t.text -= x.textBytes()
	change()
	t.text += x.textBytes()
}

// armTask arms the timer of x if x.at is in the future.
func (t *Table) armTask(x *task) {
	if x.at > t.Now() && x.at < Never {
		x.seq = t.grants.NextSeq()
		t.grants.Arm(x)
	}
}

func (t *Table) disarmTask(x *task) {
	t.grants.Disarm(x)
	x.seq = 0
}

// fireTask handles the end of a retry delay or of the record's retention.
func (t *Table) fireTask(x *task) {
	t.beforeChange(x.lock)
	if !x.over() {
		x.seq, x.passedOver = 0, false
		t.serveTask(x.lock)
		return
	}
	if at := t.slotOver(x); at > t.Now() {
		// The wall clock was set back, so the slot has not ended yet.
		x.at = at
		t.armTask(x)
		return
	}
	t.forgetTask(x)
}

// reaches returns the cluster time at which the wall clock is expected to show wall, or now if that
// has passed.
func (t *Table) reaches(wall int64) Time {
	if present, ok := t.Calendar(t.Now()); ok && wall > present {
		return t.Now().Add(time.Duration(wall - present))
	}
	return t.Now()
}

// slotOver returns when the slot of x ends, or now if it has none.
func (t *Table) slotOver(x *task) Time {
	if x.slotEnd == 0 {
		return t.Now()
	}
	return t.reaches(x.slotEnd)
}

// earliestNextRun returns when the minimum interval between runs allows the next one.
func (x *task) earliestNextRun(atLeast time.Duration) Time {
	if x.lastRun == noRun {
		return 0
	}
	return x.lastRun.Add(max(atLeast, x.terms.atLeast))
}

// startAttempt records that c has claimed its task. The terms of c apply from now on.
func (t *Table) startAttempt(c *grant.Claim) {
	x := t.taskOf(c.Lock())
	if terms := termsOf(c); terms != nil {
		x.terms = *terms
		t.grants.SetUserData(c, nil)
	}
	t.disarmTask(x)
	t.rewrite(x, func() { x.owner, x.metadata, x.progress = "", "", "" })
	t.chargeTask(x, ownerName(c))
	x.status, x.at = TaskRunning, 0
	x.attempts++
	x.token = c.Token()
	x.since, x.ended = t.Now(), 0
	t.emitGrant(c, EventTaskClaimed)
}

// endAttempt records that the claim c has ended: it succeeded, failed, was lost or was revoked.
func (t *Table) endAttempt(c *grant.Claim, h grant.EndReason, spent bool) {
	if h == grant.Broken {
		return // the record is being deleted; see forgetTask
	}
	x := t.taskOf(c.Lock())
	t.rewrite(x, func() { x.owner, x.metadata = ownerName(c), c.Metadata() })
	x.ended = t.Now()
	kind := EventTaskLost
	switch {
	case h == grant.Finished:
		kind = EventTaskDone
		t.setOver(x, TaskDone)
	case !spent:
		kind = EventTaskTakenBack
		x.attempts--
		t.setOpen(x, 0)
	default:
		if h == grant.Failed {
			kind = EventTaskFailed
		}
		t.setLost(x, kind)
	}
	t.emitClaim(c, kind).HeldFor = t.Now().Sub(c.Since())
}

// setLost handles a failed or lost attempt, which may be retried.
func (t *Table) setLost(x *task, kind EventKind) {
	switch {
	case kind == EventTaskLost && x.terms.atMostOnce:
		t.setOver(x, TaskUnknown)
	case !x.allow(&x.terms):
		t.setOver(x, TaskFailed)
	default:
		t.setOpen(x, x.terms.retryDelay)
	}
}

func (t *Table) setOpen(x *task, delay time.Duration) {
	x.status, x.at, x.passedOver = TaskOpen, t.Now().Add(delay), false
	t.armTask(x)
}

func (t *Table) setOver(x *task, status TaskStatus) {
	x.status, x.at, x.passedOver = status, Never, false
	if status != TaskUnknown {
		x.lastRun = t.Now()
		if x.terms.keep >= 0 {
			x.at = max(t.Now().Add(x.terms.keep), t.slotOver(x), x.earliestNextRun(0))
		}
	}
	t.armTask(x)
}

// leftTask emits the event for a waiter that has left.
func (t *Table) leftTask(c *grant.Claim, h grant.EndReason) {
	kind := EventTaskCancelled
	switch h {
	case grant.TimedOut:
		kind = EventTaskWaitEnded
	case grant.Outdated:
		kind = EventTaskOutdated
	}
	t.emitClaim(c, kind).Waited = t.Now().Sub(c.Since())
}

// serveTask dismisses the waiters of a task whose run has ended, or grants the claim to the first
// eligible one. It may walk the whole queue, but only once per attempt or retry delay.
func (t *Table) serveTask(l *grant.Lock) {
	x := t.taskOf(l)
	if x == nil || x.status == TaskRunning {
		return
	}
	if x.over() && !x.passedOver {
		t.dismiss(x, grant.TimedOut, func(revision uint64) bool { return revision <= x.revision })
		x.passedOver = true
	}
	if t.startNewestRevision(x) || x.at > t.Now() {
		return
	}
	if !x.passedOver {
		if w := x.firstEligible(t.Now()); w != nil {
			t.grants.GrantManual(w)
			return
		}
		x.passedOver = true
	}
	neverRan := x.attempts == 0 && x.lastRun == noRun && x.revision == 0 // its only claim was revoked
	if !l.InUse() && (x.over() || neverRan) {
		t.forgetTask(x)
	}
}

// alive reports whether the session of the waiter w has not expired by now.
func alive(w *grant.Claim, now Time) bool { return w.Session() == nil || w.Session().Deadline() > now }

// firstEligible returns the first waiter whose session is alive and whose terms permit another
// attempt.
func (x *task) firstEligible(now Time) *grant.Claim {
	for w := x.lock.Waiters().First(); w != nil; w = w.Next() {
		if alive(w, now) && x.allow(termsOf(w)) {
			return w
		}
	}
	return nil
}

// forgetTask deletes the record of x and ends its claim, if any. If there are waiters, the record
// is reset instead, and the caller must serve it.
func (t *Table) forgetTask(x *task) {
	t.beforeChange(x.lock)
	t.emitForgotten(x)
	t.disarmTask(x)
	if c := x.lock.Holders().First(); c != nil {
		t.grants.RemoveManual(c, grant.Broken, true)
	}
	t.text -= x.textBytes()
	t.chargeTask(x, "")
	if !x.lock.InUse() {
		t.tasks.Delete(x.name())
		return
	}
	*x = task{lock: x.lock, status: TaskOpen, at: t.Now(), lastRun: noRun, mayHaveNewer: true}
	t.text += x.textBytes()
}

// emitForgotten emits the event for the deletion of x.
func (t *Table) emitForgotten(x *task) {
	if c := x.lock.Holders().First(); c != nil {
		t.emitClaim(c, EventTaskForgotten).HeldFor = t.Now().Sub(c.Since())
		return
	}
	t.emit(Event{
		Kind: EventTaskForgotten, Lock: x.name(), Token: x.token, Owner: x.owner, Metadata: x.metadata, Task: t.taskInfo(x),
	})
}

// withTask adds the task's state to the outcomes that report it.
func (t *Table) withTask(o Outcome, name string) Outcome {
	switch o.Code {
	case NotClaimable, Outdated, NotClaimant, Finished, Renewed, TaskChanged:
		if o.Task == nil {
			o.Task = t.describeTask(name)
		}
	}
	return o
}

// describeTask returns the state of a task. Its status is 0 if there is no record.
func (t *Table) describeTask(name string) *TaskInfo {
	if x := t.taskNamed(name); x != nil {
		return t.taskInfo(x)
	}
	return &TaskInfo{Name: strings.Clone(name)}
}

// taskFor returns the state of the task that c claims, or nil if c claims a lock.
func (t *Table) taskFor(c *grant.Claim) *TaskInfo {
	if x := t.taskOf(c.Lock()); x != nil {
		return t.taskInfo(x)
	}
	return nil
}

func (t *Table) taskInfo(x *task) *TaskInfo {
	i := &TaskInfo{
		Name: x.name(), Status: x.status, Attempts: x.attempts, MaxAttempts: x.terms.maxAttempts, Token: x.token,
		AtMostOnce: x.terms.atMostOnce, Owner: x.owner, Metadata: x.metadata, Text: x.text, Progress: x.progress,
		Since: x.since, Ended: x.ended, SlotStart: x.slotStart, SlotEnd: x.slotEnd, Waiters: x.lock.Waiters().Len(),
		Revision: x.revision,
	}
	switch {
	case x.status == TaskRunning:
		if c := x.lock.Holders().First(); c != nil {
			i.Owner, i.Metadata = ownerName(c), c.Metadata()
			i.TTL, i.Deadline = c.Lease()
		}
	case x.status == TaskOpen:
		i.ClaimableAt = x.at
	default:
		i.KeepUntil, i.ClaimableAt = x.at, Never
		if x.slotEnd != 0 {
			i.ClaimableAt = max(t.slotOver(x), x.earliestNextRun(0))
		}
	}
	return i
}

// Task describes a task. It returns false if there is no record.
func (t *Table) Task(name string) (TaskInfo, bool) {
	x := t.taskNamed(name)
	if x == nil {
		return TaskInfo{}, false
	}
	return *t.taskInfo(x), true
}

// Tasks lists up to limit tasks whose names start with prefix and sort after the name after, in
// byte order.
func (t *Table) Tasks(prefix, after string, limit int) []TaskInfo {
	var out []TaskInfo
	t.tasks.Ascend(max(prefix, after), func(name string, x *task) bool {
		if len(out) >= limit || !strings.HasPrefix(name, prefix) {
			return false
		}
		if name > after {
			out = append(out, *t.taskInfo(x))
		}
		return true
	})
	return out
}

// termsOf returns the terms of a waiter for a task, or nil.
func termsOf(c *grant.Claim) *taskTerms {
	terms, _ := c.UserData().(*taskTerms)
	return terms
}

// newTerms returns the terms of a.
func newTerms(a *command.ClaimTask) taskTerms {
	return taskTerms{
		keep: max(time.Duration(a.GetKeep()), -1), retryDelay: time.Duration(a.GetRetryDelay()), atLeast: time.Duration(a.GetAtLeast()),
		maxAttempts: a.GetMaxAttempts(), atMostOnce: a.GetAtMostOnce(), revision: a.GetRevision(),
	}
}
