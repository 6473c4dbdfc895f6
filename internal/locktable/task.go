package locktable

import (
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// task is the record of one task. Its manual lock has the claimant as its only holder, and those who wait; so sessions, deadlines,
// polls, attachments and spent keys work as for locks.
type task struct {
	lock     *grant.Lock
	status   TaskStatus
	attempts uint32
	terms    taskTerms // of the newest attempt
	token    uint64    // of the newest attempt
	// Of the newest run, in calendar time; 0, 0: none.
	slotStart, slotEnd int64
	text, progress     string
	// The owner of the newest claim; empty while the task runs, since the claim has it.
	owner, metadata string
	since, ended    Time
	// Open: from when on it can be claimed. Over: when the record goes (Never: it stays). Running: 0.
	at  Time
	seq uint64 // of the timer; 0: not armed
	grant.HeapIndex
	// It is open and can be claimed, but no waiting client may have it. That stays so when one of them leaves, so that the queue need not
	// be searched each time.
	passedOver bool
	// The key that finished an attempt last, and how. The zero key: none.
	finisher       Key
	finisherFailed bool
	lastRun        Time // when the newest run that was done or failed ended, or noRun
}

// taskTerms are the terms of a claim on its task.
type taskTerms struct {
	keep, retryDelay, atLeast time.Duration
	maxAttempts               uint32
	atMostOnce                bool
}

const noRun Time = -1

// Due is when the task can be claimed again, or when its record goes.
func (x *task) Due() Time { return x.at }

// TieBreak is the number of the timer.
func (x *task) TieBreak() uint64 { return x.seq }

func (x *task) name() string { return x.lock.Name() }

// over reports whether nobody can claim the task, unless an operator settles it or its next slot begins.
func (x *task) over() bool { return x.status >= TaskDone }

// textBytes is how much of MaxTextBytes x takes. The finishing key counts from the beginning, so that an attempt can always be finished.
func (x *task) textBytes() uint64 {
	return uint64(len(x.name()) + len(x.owner) + len(x.metadata) + len(x.text) + len(x.progress) + KeyLen)
}

// allow reports whether terms leave x one more attempt.
func (x *task) allow(terms *taskTerms) bool {
	return terms.maxAttempts == 0 || x.attempts < terms.maxAttempts
}

func (t *Table) taskNamed(name string) *task {
	x, _ := t.tasks.Get(name)
	return x
}

// taskOf returns the task that l belongs to, or nil if l is a plain lock or its task is forgotten.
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

// rewrite lets change change texts of x.
func (t *Table) rewrite(x *task, change func()) {
	t.text -= x.textBytes()
	change()
	t.text += x.textBytes()
}

// armTask makes the timer of x fire at x.at, if that is to come.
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

// fireTask makes x claimable after a delay, or forgets it after its time.
func (t *Table) fireTask(x *task) {
	t.beforeChange(x.lock)
	if !x.over() {
		x.seq, x.passedOver = 0, false
		t.serveTask(x.lock)
		return
	}
	if at := t.slotOver(x); at > t.Now() {
		// The calendar was set back, so that the slot lasts longer than it seemed.
		x.at = at
		t.armTask(x)
		return
	}
	t.forgetTask(x)
}

// reaches returns when the calendar will show wall, in cluster time, as far as known now; no earlier than now.
func (t *Table) reaches(wall int64) Time {
	if present, ok := t.Calendar(t.Now()); ok && wall > present {
		return t.Now().Add(time.Duration(wall - present))
	}
	return t.Now()
}

// slotOver returns when the slot of x ends, or the present if it has none.
func (t *Table) slotOver(x *task) Time {
	if x.slotEnd == 0 {
		return t.Now()
	}
	return t.reaches(x.slotEnd)
}

// earliestNextRun returns from when on another run of x may begin by the spacing of its runs.
func (x *task) earliestNextRun(atLeast time.Duration) Time {
	if x.lastRun == noRun {
		return 0
	}
	return x.lastRun.Add(max(atLeast, x.terms.atLeast))
}

// startAttempt records that c has got its task. The terms of c count from now on.
func (t *Table) startAttempt(c *grant.Claim) {
	x := t.taskOf(c.Lock())
	if terms := termsOf(c); terms != nil {
		x.terms = *terms
		t.grants.SetUserData(c, nil)
	}
	t.disarmTask(x)
	t.rewrite(x, func() { x.owner, x.metadata, x.progress = "", "", "" })
	x.status, x.at = TaskRunning, 0
	x.attempts++
	x.token = c.Token()
	x.since, x.ended = t.Now(), 0
	t.emitGrant(c, EventTaskClaimed)
}

// endAttempt records that c has ended: the task is done, or the attempt has failed, was lost or taken back.
func (t *Table) endAttempt(c *grant.Claim, h grant.EndReason, spent bool) {
	if h == grant.Broken {
		return // with its record, see forgetTask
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

// setLost records that the attempt has failed or was lost. There may be another one.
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
	x.status, x.at = status, Never
	if status != TaskUnknown {
		x.lastRun = t.Now()
		if x.terms.keep >= 0 {
			x.at = max(t.Now().Add(x.terms.keep), t.slotOver(x), x.earliestNextRun(0))
		}
	}
	t.armTask(x)
}

// leftTask tells of a place that is gone.
func (t *Table) leftTask(c *grant.Claim, h grant.EndReason) {
	kind := EventTaskCancelled
	if h == grant.TimedOut {
		kind = EventTaskAnswered
	}
	t.emitClaim(c, kind).Waited = t.Now().Sub(c.Since())
}

// serveTask answers the clients that wait for the task of l if it is over, or gives the claim to the first of them that may have it. It may
// walk over all of them, of whom there are Settings.MaxWaitersPerLock at most, once for each end of an attempt or delay.
func (t *Table) serveTask(l *grant.Lock) {
	x := t.taskOf(l)
	switch {
	case x == nil || x.status == TaskRunning:
	case x.over():
		for w := l.Waiters().First(); w != nil; w = l.Waiters().First() {
			t.grants.RemoveManual(w, grant.TimedOut, false)
		}
		if x.at <= t.Now() {
			t.forgetTask(x)
		}
	case x.at > t.Now():
	default:
		var w *grant.Claim
		if !x.passedOver {
			w = x.firstEligible(t.Now())
		}
		if x.passedOver = w == nil; w != nil {
			t.grants.GrantManual(w)
		} else if x.attempts == 0 && x.lastRun == noRun && !l.InUse() {
			t.forgetTask(x) // its only attempt was taken back
		}
	}
}

// firstEligible returns the first waiter whose session lives and whose terms leave another attempt.
func (x *task) firstEligible(now Time) *grant.Claim {
	for w := x.lock.Waiters().First(); w != nil; w = w.Next() {
		if (w.Session() == nil || w.Session().Deadline() > now) && x.allow(termsOf(w)) {
			return w
		}
	}
	return nil
}

// forgetTask removes the record of x and ends the claim on it, if there is one. If somebody waits, it begins anew as if the
// task had never been known; the caller serves it.
func (t *Table) forgetTask(x *task) {
	t.beforeChange(x.lock)
	t.emitForgotten(x)
	t.disarmTask(x)
	if c := x.lock.Holders().First(); c != nil {
		t.grants.RemoveManual(c, grant.Broken, true)
	}
	t.text -= x.textBytes()
	if !x.lock.InUse() {
		t.tasks.Delete(x.name())
		return
	}
	*x = task{lock: x.lock, status: TaskOpen, at: t.Now(), lastRun: noRun}
	t.text += x.textBytes()
}

// emitForgotten adds the event that the record of x is removed, with the claim on it.
func (t *Table) emitForgotten(x *task) {
	if c := x.lock.Holders().First(); c != nil {
		t.emitClaim(c, EventTaskForgotten).HeldFor = t.Now().Sub(c.Since())
		return
	}
	t.emit(Event{
		Kind: EventTaskForgotten, Lock: x.name(), Token: x.token, Owner: x.owner, Metadata: x.metadata, Task: t.taskInfo(x),
	})
}

// withTask adds the state of the task to an outcome.
func (t *Table) withTask(o Outcome, name string) Outcome {
	switch o.Code {
	case NotClaimable, NotClaimant, Finished, Renewed, TaskChanged:
		if o.Task == nil {
			o.Task = t.describeTask(name)
		}
	}
	return o
}

// describeTask returns the state of a task. Without a record its status is 0.
func (t *Table) describeTask(name string) *TaskInfo {
	if x := t.taskNamed(name); x != nil {
		return t.taskInfo(x)
	}
	return &TaskInfo{Name: strings.Clone(name)}
}

// taskFor returns the state of the task that c stands for, or nil if that is a lock.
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

// Task tells about the task of that name, or returns false if there is no record of it.
func (t *Table) Task(name string) (TaskInfo, bool) {
	x := t.taskNamed(name)
	if x == nil {
		return TaskInfo{}, false
	}
	return *t.taskInfo(x), true
}

// Tasks tells about up to limit tasks whose names begin with prefix and come after the name after, in the byte order of
// names.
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

// termsOf returns what c, which waits for a task, says about it, or nil.
func termsOf(c *grant.Claim) *taskTerms {
	terms, _ := c.UserData().(*taskTerms)
	return terms
}

// newTerms returns what a says about the task.
func newTerms(a *command.ClaimTask) taskTerms {
	return taskTerms{
		keep: max(time.Duration(a.GetKeep()), -1), retryDelay: time.Duration(a.GetRetryDelay()), atLeast: time.Duration(a.GetAtLeast()),
		maxAttempts: a.GetMaxAttempts(), atMostOnce: a.GetAtMostOnce(),
	}
}
