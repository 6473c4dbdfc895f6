package locktable

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/legacy"
)

// This file checks tasks: S12, and S8 to S11 for their waiters. The checker treats a task as a lock
// whose name starts with chkTaskMark.

const chkTaskMark = "task\x00"

// chkTasks is the checker's state and coverage counters for tasks.
type chkTasks struct {
	tasks  map[string]*chkTask
	claims map[Key]chkRequest

	claimed, waitsEnded, finished, lost, unknown, outdated int
}

// chkRequest is the request with which a key has claimed a task, or waits for it.
type chkRequest struct {
	terms *command.ClaimTask // nil if there is no request, or it is ambiguous
	// isAmbiguous says that one entry had different requests of the key, so that the checker cannot tell
	// which has applied.
	isAmbiguous bool
}

// taskKeyOf returns the claim or the waiter that a task's event is about.
func taskKeyOf(e Event) chkKey { return chkKey{e.Key, chkTaskMark + e.Lock} }

// chkTask is a task's state according to the observed history.
type chkTask struct {
	status    TaskStatus
	attempts  uint32
	terms     *command.ClaimTask // of the newest claim
	token     uint64
	slotStart int64
	scheduled bool
	result    string
	ended     Time
	delayed   bool // a retry delay follows the latest attempt
	ran       bool
	lastRun   Time
	forgotten bool
	reserved  bool // the claim is not known to have started
	revision  uint64
	replaced  *chkTask // the state before the current revision started
}

func (hc *historyChecker) task(name string) *chkTask {
	if hc.tasks[name] == nil {
		hc.tasks[name] = &chkTask{forgotten: true}
	}
	return hc.tasks[name]
}

func (hc *historyChecker) announceClaim(a *command.ClaimTask, o Outcome) {
	k, ok := ParseKey(a.GetKey())
	if !ok || a == nil || o.Code != Granted && o.Code != Waiting {
		return
	}
	hc.sessionOf[k] = a.GetSession()
	hc.noteTTL(k, a.GetTtl())
}

// requestIn returns the request among cmds that a task's event is about.
func requestIn(cmds []*command.Command, e Event) chkRequest {
	var found *command.ClaimTask
	for _, c := range cmds {
		if a := c.GetClaimTask(); a != nil && a.GetKey() == e.Key.Reveal() && a.GetName() == e.Lock {
			if found != nil && !proto.Equal(found, a) {
				return chkRequest{isAmbiguous: true}
			}
			found = a
		}
	}
	return chkRequest{terms: found}
}

func (hc *historyChecker) taskEvent(e Event, cmds []*command.Command) error {
	x := hc.task(e.Lock)
	if e.Task == nil || e.Task.Name != e.Lock {
		return fmt.Errorf("the task description is missing")
	}
	q := chkTaskMark + e.Lock
	switch e.Kind {
	case EventTaskQueued:
		if hc.place[taskKeyOf(e)] != nil {
			return violation("S10", "queued a key that already waits")
		}
		hc.queues[q] = append(hc.queues[q], e.Key)
		hc.claims[e.Key] = requestIn(cmds, e)
		hc.place[taskKeyOf(e)] = &chkWaiter{lock: q, waitUntil: Never, session: hc.sessionOf[e.Key]}
	case EventTaskClaimed:
		if err := hc.taskClaimed(x, e, cmds); err != nil {
			return err
		}
	case EventTaskWaitEnded, EventTaskCancelled, EventTaskOutdated:
		if err := hc.leftTask(x, e, cmds); err != nil {
			return err
		}
	case EventSuperseded, EventTaskProgress:
		if hc.place[taskKeyOf(e)] == nil && e.Kind == EventSuperseded || e.Kind == EventTaskProgress && hc.live[taskKeyOf(e)] == nil {
			return fmt.Errorf("the key has no lease or waiter")
		}
	case EventTaskDone, EventTaskFailed, EventTaskLost, EventTaskTakenBack:
		if err := hc.attemptEnded(x, e, cmds); err != nil {
			return err
		}
	case EventTaskStopping:
		if err := hc.stopping(taskKeyOf(e), e, cmds); err != nil {
			return err
		}
	case EventTaskSettled:
		if err := hc.settled(x, e, cmds); err != nil {
			return err
		}
	case EventTaskForgotten:
		return hc.taskForgotten(x, e, cmds)
	default:
		return fmt.Errorf("unknown kind")
	}
	if n := len(hc.queues[q]); n != e.Task.Waiters {
		return fmt.Errorf("got %d waiters, the history has %d", e.Task.Waiters, n)
	}
	return hc.record(e.Task)
}

// record checks that the result of a finished task never changes.
func (hc *historyChecker) record(i *TaskInfo) error {
	x := hc.tasks[i.Name]
	if x == nil || x.forgotten {
		return nil
	}
	if x.status == TaskDone && i.Token == x.token && i.Status == TaskDone && i.Text != x.result {
		return violation("S12", "the result was %q and is %q", x.result, i.Text)
	}
	if i.MaxAttempts > 0 && i.Attempts > i.MaxAttempts {
		return fmt.Errorf("attempt %d of %d", i.Attempts, i.MaxAttempts)
	}
	return nil
}

// taskClaimed checks a claim against the history so far, and then adds it.
func (hc *historyChecker) taskClaimed(x *chkTask, e Event, cmds []*command.Command) error {
	hc.claimed++
	me, session := taskKeyOf(e), hc.sessionOf[e.Key]
	if hc.place[me] == nil {
		hc.claims[e.Key] = requestIn(cmds, e)
	}
	terms := hc.claims[e.Key].terms
	if hc.claims[e.Key].isAmbiguous { // believe the event, and assume no other restriction
		terms = &command.ClaimTask{Name: e.Lock, MaxAttempts: e.Task.MaxAttempts, AtMostOnce: e.Task.AtMostOnce}
	}

	isLaterSlot := e.Task.SlotEnd != 0 && (!x.scheduled || e.Task.SlotStart > x.slotStart)
	newRun := x.forgotten || isLaterSlot || e.Task.Revision > x.revision
	err := cmp.Or(
		hc.checkClaimant(e, terms),
		x.checkRevision(e, terms),
		hc.checkAttemptStart(x, terms, newRun),
		hc.checkFirstEligible(x, e, newRun),
		hc.checkFirstTerm(e, session),
	)
	if err != nil {
		return err
	}

	x.startAttempt(e, terms, newRun)
	if e.Task.Attempts != x.attempts || e.Task.Status != TaskRunning || e.Task.MaxAttempts != terms.GetMaxAttempts() {
		return fmt.Errorf("attempt %d, the history has %d", e.Task.Attempts, x.attempts)
	}
	hc.lastToken = e.Token
	hc.unqueue(me)
	hc.live[me] = &chkLease{
		lock: me.lock, mode: Exclusive, token: e.Token, term: chkTerm{deadline: e.Deadline}, since: hc.now, session: session,
	}
	return hc.exclusion()
}

// checkClaimant checks the guarantees that a claim has in common with a lease.
func (hc *historyChecker) checkClaimant(e Event, terms *command.ClaimTask) error {
	me, session := taskKeyOf(e), hc.sessionOf[e.Key]
	waiter := hc.place[me]
	switch {
	case hc.live[me] != nil:
		return violation("S10", "claimed by a key that holds")
	case terms.GetName() != e.Lock:
		return violation("S9", "claimed by a key that neither waited nor requested it")
	case e.Token <= hc.lastToken:
		return violation("S3", "token %d after %d", e.Token, hc.lastToken)
	case hc.stillSpent(e.Key):
		return violation("S10", "a spent key was given the claim")
	case waiter != nil && !hc.alive(me), session != "" && hc.sessions[session] == nil && hc.opening[session] == 0:
		return violation("S11", "claimed by a dead session")
	case waiter != nil && waiter.waitUntil <= hc.before:
		return violation("S9", "claimed after its wait had ended")
	}
	return nil
}

// checkRevision checks T9, and that a claim gets the revision that it has named.
func (x *chkTask) checkRevision(e Event, terms *command.ClaimTask) error {
	named := terms.GetRevision()
	if e.Task.Revision < x.revision || named > 0 && named < x.revision {
		return violation("T9", "revision %d was claimed as %d after %d", named, e.Task.Revision, x.revision)
	}
	if named > 0 && named != e.Task.Revision {
		return fmt.Errorf("revision %d was claimed as %d", named, e.Task.Revision)
	}
	return nil
}

func (x *chkTask) startAttempt(e Event, terms *command.ClaimTask, newRun bool) {
	if x.forgotten {
		*x = chkTask{status: TaskOpen}
	}
	if e.Task.Revision > x.revision {
		before := *x
		before.replaced = nil
		x.replaced = &before
	}
	if newRun {
		x.attempts = 0
	}

	x.attempts++
	x.status, x.terms, x.token, x.delayed = TaskRunning, terms, e.Token, false
	x.revision, x.reserved = e.Task.Revision, e.Task.Reserved
	x.slotStart, x.scheduled = e.Task.SlotStart, e.Task.SlotEnd != 0
}

// checkAttemptStart checks that an attempt starts neither after the task has ended nor too early.
func (hc *historyChecker) checkAttemptStart(x *chkTask, a *command.ClaimTask, newRun bool) error {
	switch {
	case x.forgotten:
		return nil
	case newRun && x.ran && x.lastRun.Add(time.Duration(a.GetAtLeast())) > hc.now:
		return fmt.Errorf("the next run started too early")
	case newRun:
		return nil
	case x.status == TaskDone || x.status == TaskFailed || x.status == TaskUnknown:
		return violation("S12", "claimed again after it ended (status %d)", x.status)
	case x.delayed && x.ended.Add(time.Duration(x.terms.GetRetryDelay())) > hc.now:
		return fmt.Errorf("the next attempt started too early")
	}
	return nil
}

// checkFirstEligible checks S8: no live waiter that has attempts left was skipped.
func (hc *historyChecker) checkFirstEligible(x *chkTask, e Event, newRun bool) error {
	if newRun {
		return nil // the waiters wait for the previous run
	}

	lock := taskKeyOf(e).lock
	for i, k := range hc.queues[lock] {
		if k == e.Key {
			break
		}
		request := hc.claims[k]
		limit := request.terms.GetMaxAttempts()
		if hc.alive(chkKey{k, lock}) && !request.isAmbiguous && (limit == 0 || limit > x.attempts) {
			return violation("S8", "claimed ahead of the waiter at position %d", i+1)
		}
	}
	return nil
}

func (hc *historyChecker) leftTask(x *chkTask, e Event, cmds []*command.Command) error {
	p := hc.place[taskKeyOf(e)]
	if p == nil {
		return fmt.Errorf("the key was not waiting")
	}
	gaveUp := slices.ContainsFunc(cmds, func(c *command.Command) bool {
		a := c.GetClaimTask()
		return a.GetKey() == e.Key.Reveal() && a.GetName() == e.Lock && a.GetWait() == 0
	})
	over := !x.forgotten && x.status >= TaskDone
	if request := hc.claims[e.Key]; e.Kind == EventTaskOutdated {
		hc.outdated++
		if named := request.terms.GetRevision(); !request.isAmbiguous && (named == 0 || named >= x.revision) {
			return violation("T9", "revision %d is outdated, but the highest one claimed is %d", named, x.revision)
		}
	} else if e.Kind == EventTaskWaitEnded {
		hc.waitsEnded++
		if p.waitUntil > hc.now && !gaveUp && !over {
			return fmt.Errorf("the wait ended early")
		}
	} else {
		hc.spendUnknownKey() // unless it has missed a poll or was abandoned
	}
	hc.unqueue(taskKeyOf(e))
	return nil
}

// attemptEnded checks the end of an attempt, and the state in which it leaves the task.
func (hc *historyChecker) attemptEnded(x *chkTask, e Event, cmds []*command.Command) error {
	h := hc.live[taskKeyOf(e)]
	if h == nil || h.token != e.Token || x.status != TaskRunning {
		return violation("S12", "an attempt ended by a key without the claim")
	}
	if e.HeldFor != hc.now.Sub(h.since) {
		return fmt.Errorf("got hold time %d, want %d", e.HeldFor, hc.now.Sub(h.since))
	}
	delete(hc.live, taskKeyOf(e))
	if err := hc.endReason(x, h, e, cmds); err != nil {
		return err
	}

	x.status, x.ended, x.delayed = TaskOpen, hc.now, true
	if e.Kind != EventTaskTakenBack {
		hc.countAttempt(x, e)
	} else if err := hc.undoAttempt(x, e); err != nil {
		return err
	}
	if e.Task.Status != x.status || e.Task.Attempts != x.attempts {
		return fmt.Errorf("want status %d after %d attempts", x.status, x.attempts)
	}
	return nil
}

// countAttempt records an attempt that has succeeded, has failed or was lost.
func (hc *historyChecker) countAttempt(x *chkTask, e Event) {
	hc.spend(e.Key)
	usedUp := x.terms.GetMaxAttempts() > 0 && x.attempts >= x.terms.GetMaxAttempts()
	switch {
	case e.Kind == EventTaskDone:
		x.status = TaskDone
		x.ran, x.lastRun = true, hc.now
	case e.Kind == EventTaskLost && x.terms.GetAtMostOnce():
		x.status = TaskUnknown
		hc.unknown++
	case usedUp:
		x.status = TaskFailed
		x.ran, x.lastRun = true, hc.now
	}
}

// undoAttempt records a claim that was taken back. If it was the first of its revision, the task may
// return to the previous one.
func (hc *historyChecker) undoAttempt(x *chkTask, e Event) error {
	if x.reserved || hc.level >= legacy.VersionDelivery {
		hc.spendUnknownKey() // such a claim is also taken back if it expires or is released, which spends its key
	}

	if e.Task.Revision >= x.revision {
		x.attempts--
		x.delayed = false
		return nil
	}
	if x.replaced == nil || x.attempts > 1 || e.Task.Revision != x.replaced.revision {
		return violation("S12", "revision %d, which has run, was rolled back to %d", x.revision, e.Task.Revision)
	}
	*x = *x.replaced
	return nil
}

// endReason checks that an attempt ended because of its deadline or a command.
func (hc *historyChecker) endReason(x *chkTask, h *chkLease, e Event, cmds []*command.Command) error {
	name, key := e.Lock, e.Key.Reveal()
	switch e.Kind {
	case EventTaskDone, EventTaskFailed:
		hc.finished++
		if h.isStopping && e.Kind == EventTaskDone {
			return violation("S16", "accepted the success of a stopping claim")
		}
		for _, c := range cmds {
			f := c.GetFinishTask()
			if f != nil && f.GetName() == name && f.GetKey() == key && f.GetFailed() == (e.Kind == EventTaskFailed) {
				x.result = e.Task.Text
				hasStopError := h.isStopping && hc.level >= legacy.VersionStopErrors
				if hasStopError && strings.HasPrefix(e.Task.Text, "stopped by ") || !hasStopError && e.Task.Text == f.GetText() {
					return nil
				}
			}
		}
		return violation("S12", "no command reported this result")
	case EventTaskLost:
		hc.lost++
		isRefusedSuccess := h.isStopping && slices.ContainsFunc(cmds, func(c *command.Command) bool {
			f := c.GetFinishTask()
			return f.GetName() == name && f.GetKey() == key && !f.GetFailed()
		})
		isImmediate := endsSessionsNow(cmds) || stopsAttempt(cmds, e, true)
		if !isRefusedSuccess && !isReleasedByHolder(cmds, e.Key, h) && !isImmediate {
			return hc.checkExpiry(hc.termOf(h))
		}
	case EventTaskTakenBack:
		undelivered := hc.level >= legacy.VersionDelivery && e.RequestID != 0
		if !hc.mayTakeBack(cmds, e.Key, h) && !x.reserved && !undelivered {
			return violation("S9", "revoked without an Abandon")
		}
	}
	return nil
}

func (hc *historyChecker) settled(x *chkTask, e Event, cmds []*command.Command) error {
	byOrder := slices.ContainsFunc(cmds, func(c *command.Command) bool {
		s := c.GetSettleTask()
		return s.GetName() == e.Lock && s.GetToken() == x.token && s.GetText() == e.Task.Text
	})
	if !byOrder || x.forgotten || x.status != TaskFailed && x.status != TaskUnknown {
		return fmt.Errorf("settled a task with status %d", x.status)
	}
	x.status, x.delayed, x.result = e.Task.Status, false, e.Task.Text
	if x.status == TaskOpen {
		x.attempts = 0
	} else {
		x.ran, x.lastRun = true, hc.now
	}
	return nil
}

func (hc *historyChecker) taskForgotten(x *chkTask, e Event, cmds []*command.Command) error {
	byOrder := slices.ContainsFunc(cmds, func(c *command.Command) bool { return c.GetForgetTask().GetName() == e.Lock })
	if h := hc.live[taskKeyOf(e)]; h != nil {
		if !byOrder {
			return violation("S12", "a running task was forgotten")
		}
		if !slices.ContainsFunc(cmds, func(c *command.Command) bool {
			return c.GetForgetTask().GetName() == e.Lock && !c.GetForgetTask().GetStop()
		}) {
			return violation("S16", "a task was forgotten before its claimant had stopped")
		}
		delete(hc.live, taskKeyOf(e))
		hc.spend(e.Key)
	}
	byOrder = byOrder || hc.tasksToDelete[e.Lock]
	delete(hc.tasksToDelete, e.Lock)

	keep := x.terms.GetKeep()
	byTime := x.ran && x.status >= TaskDone && keep >= 0 && x.lastRun.Add(time.Duration(max(keep, x.terms.GetAtLeast()))) <= hc.now
	revoked := x.status == TaskOpen && x.attempts == 0 && x.revision == 0
	if x.forgotten || !byOrder && !byTime && !revoked {
		return violation("S12", "forgotten too early (status %d)", x.status)
	}
	*x = chkTask{forgotten: true}
	return nil
}

// taskOutcome checks the outcome of a task command.
func (hc *historyChecker) taskOutcome(c *command.Command, o Outcome, events []Event) error {
	if o.Task != nil {
		if err := hc.record(o.Task); err != nil {
			return err
		}
	}
	if a := c.GetClaimTask(); a != nil {
		k, _ := ParseKey(a.GetKey())
		if h := hc.live[chkKey{k, chkTaskMark + a.GetName()}]; o.Code == Granted && !mentions(events, k) {
			if h == nil || h.token != o.Token || h.lock != chkTaskMark+a.GetName() {
				return violation("S10", "the claim belongs to another key")
			}
			hc.duplicates++
		}
		if p := hc.place[chkKey{k, chkTaskMark + a.GetName()}]; p != nil && o.Code == Waiting {
			p.waitUntil = Never
			if a.GetWait() >= 0 {
				p.waitUntil = hc.now.Add(time.Duration(a.GetWait()))
			}
		}
	}
	if f := c.GetFinishTask(); f != nil && o.Code == Finished {
		if k, _ := ParseKey(f.GetKey()); hc.live[chkKey{k, chkTaskMark + f.GetName()}] != nil && !mentions(events, k) && f.GetRequest() == 0 {
			return violation("S12", "finished, but the claim is still there")
		}
	}
	if r := c.GetRenewTask(); r != nil && o.Code == Renewed {
		if k, ok := ParseKey(r.GetKey()); ok {
			if r.GetStart() && r.GetRequest() == 0 && !mentions(events, k) {
				hc.task(r.GetName()).reserved = false
			}
			return hc.renewed(k, chkTaskMark+r.GetName(), o, events, r.GetRequest() != 0)
		}
	}
	return nil
}
