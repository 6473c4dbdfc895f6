package simulation

import (
	"slices"
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// taskLock returns the name under which the histories record the claims on a task.
func taskLock(name string) string { return "task " + name }

// taskRecord is the state of a task, derived from the log independently of the lock table.
type taskRecord struct {
	claimant string // empty if it is not claimed
	token    uint64
	started  uint64 // the fencing token of the latest reserved claim that has started
	attempts uint32
	over     locktable.TaskStatus // 0 if it can be claimed
	text     string
	revision uint64
	waiters  []*keyRecord
	previous *taskRecord // its state before the newest revision started
}

// logTask records a task command. oc.mu is held.
func (oc *oracle) logTask(i int, c *command.Command, l *logged, o locktable.Outcome) {
	switch {
	case c.GetClaimTask() != nil:
		a := c.GetClaimTask()
		f := oc.key(a.GetKey(), taskLock(a.GetName()), a.GetSession())
		f.asked, f.revision = oc.clock, a.GetRevision()
		oc.acquires[a.GetRequestId()] = append(oc.acquires[a.GetRequestId()], l)
	case c.GetRenewTask() != nil:
		r := c.GetRenewTask()
		oc.renewals[r.GetTtl()] = append(oc.renewals[r.GetTtl()], l)
		oc.recordRenewal(i, r.GetKey(), time.Duration(r.GetTtl()), o)
		if x := oc.tasks[r.GetName()]; x != nil && r.GetStart() && o.Code == locktable.Renewed {
			x.started = o.Task.Token
		}
	case c.GetFinishTask() != nil:
		f := c.GetFinishTask()
		oc.releases[f.GetKey()] = append(oc.releases[f.GetKey()], l)
	}
}

// taskEvent checks S12 against the log. A task has one claimant at a time, and only that claimant's
// report counts. A finished task is not claimed again, attempts are limited, and permanent records
// stay. oc.mu is held.
func (oc *oracle) taskEvent(i int, cmds []*command.Command, e locktable.Event) {
	if e.Lock == scheduledTask || e.Lock == controlledTask {
		return // checked by its workload
	}
	x := oc.tasks[e.Lock]
	if x == nil {
		x = &taskRecord{}
		oc.tasks[e.Lock] = x
	}
	key := e.Key.Reveal()
	f := oc.keys[keyAndLock{key, taskLock(e.Lock)}]
	if e.Kind.EndsWait() {
		x.waiters = slices.DeleteFunc(x.waiters, func(o *keyRecord) bool { return o == f })
	}
	switch e.Kind {
	case locktable.EventTaskClaimed:
		oc.revisionClaimed(i, x, f)
		oc.taskClaimed(i, x, f, e)
	case locktable.EventTaskDone, locktable.EventTaskFailed, locktable.EventTaskLost, locktable.EventTaskTakenBack:
		oc.checkEndOfStoppedClaim(i, cmds, f, e)
		oc.attemptEnded(i, x, f, e)
	case locktable.EventTaskStopping:
		oc.claimStopped(i, cmds, f, e)
	case locktable.EventTaskQueued:
		f.queued = append(f.queued, oc.entries[i].first)
		x.waiters = append(x.waiters, f)
	case locktable.EventTaskOutdated:
		oc.world.count.add("waiters outdated", 1)
		if f.revision >= x.revision {
			oc.world.violated("S12", "entry %d dismisses revision %d of task %s, which is at %d", oc.entries[i].index, f.revision, e.Lock, x.revision)
		}
	case locktable.EventTaskWaitEnded, locktable.EventTaskCancelled:
		f.dropped = append(f.dropped, oc.entries[i].first)
	case locktable.EventTaskSettled:
		oc.world.count.add("tasks settled", 1)
		if x.over != locktable.TaskUnknown && x.over != locktable.TaskFailed {
			oc.world.violated("S12", "entry %d settles task %s, which was %d", oc.entries[i].index, e.Lock, x.over)
		}
		if x.over, x.text = e.Task.Status, e.Task.Text; x.over == locktable.TaskOpen {
			x.over, x.attempts = 0, 0
		}
	case locktable.EventTaskForgotten:
		if x.claimant != "" || x.over == locktable.TaskDone && strings.HasPrefix(e.Lock, permanentPrefix) {
			oc.world.violated("S12", "entry %d forgets task %s", oc.entries[i].index, e.Lock)
		}
		oc.world.count.add("tasks forgotten", 1)
		*x = taskRecord{token: x.token, waiters: x.waiters}
	}
}

func (oc *oracle) taskClaimed(i int, x *taskRecord, f *keyRecord, e locktable.Event) {
	index := oc.entries[i].index
	oc.world.judged("S12", "claims")
	switch x.attempts++; {
	case x.claimant != "":
		oc.world.violated("S12", "entry %d gives task %s to a second claimant", index, e.Lock)
	case x.over != 0:
		oc.world.violated("S12", "entry %d hands out task %s again, which was over (%d)", index, e.Lock, x.over)
	case e.Task.MaxAttempts > 0 && x.attempts > e.Task.MaxAttempts:
		oc.world.violated("S12", "entry %d begins attempt %d of %d of task %s", index, x.attempts, e.Task.MaxAttempts, e.Lock)
	case e.Token <= oc.lastToken:
		oc.world.violated("S3", "entry %d gives task %s with token %d after token %d was granted", index, e.Lock, e.Token, oc.lastToken)
	}
	oc.lastToken = max(oc.lastToken, e.Token)
	x.claimant, x.token = f.key, e.Token
	f.grants = append(f.grants, grant{token: e.Token, at: oc.entries[i].first, clock: oc.clock, gap: oc.gap, asked: f.asked})
	oc.world.count.add("claims", 1)
	if x.attempts > 1 {
		oc.world.count.add("claims retried", 1)
	}
	if e.Waited > 0 {
		oc.world.count.add("claims from the queue", 1)
	}
}

func (oc *oracle) attemptEnded(i int, x *taskRecord, f *keyRecord, e locktable.Event) {
	oc.world.judged("S12", "ends of attempts")
	if x.claimant != f.key || x.token != e.Token {
		oc.world.violated("S12", "entry %d ends (%d) task %s for a key that is not its claimant", oc.entries[i].index, e.Kind, e.Lock)
	}
	if e.Kind == locktable.EventTaskTakenBack && e.Token == x.started {
		oc.world.violated("S12", "entry %d undoes an attempt of task %s that has started", oc.entries[i].index, e.Lock)
	}
	x.claimant = ""
	if g := f.live(); g != nil {
		g.end, g.endIndex, g.how = oc.entries[i].first, oc.entries[i].index, e.Kind
	}
	most, once := taskOptions(e.Lock)
	switch {
	case e.Kind == locktable.EventTaskDone:
		x.over, x.text = locktable.TaskDone, e.Task.Text
		oc.world.count.add("tasks done", 1)
	case e.Kind == locktable.EventTaskTakenBack && e.Task.Revision < x.revision:
		oc.revisionRevoked(i, x, e)
	case e.Kind == locktable.EventTaskTakenBack:
		x.attempts--
	case e.Kind == locktable.EventTaskLost && once:
		x.over = locktable.TaskUnknown
		oc.world.count.add("at-most-once claims lost", 1)
	case most > 0 && x.attempts >= most:
		x.over = locktable.TaskFailed
	}
	if e.Kind == locktable.EventTaskLost {
		oc.world.count.add("claims lost", 1)
	}
	if x.over != 0 && e.Task.Status != x.over {
		oc.world.violated("S12", "entry %d leaves task %s in state %d instead of %d", oc.entries[i].index, e.Lock, e.Task.Status, x.over)
	}
}

// checkTasks checks S12 from the clients' side. Once a permanent task is acknowledged as done,
// every later observation shows that result, and no client claims the task again.
func (w *world) checkTasks(byLock map[string][]*keyUse) {
	done := map[string]*keyUse{}
	for lock, cs := range byLock {
		for _, c := range cs {
			if c.task == nil || !c.task.done || c.gone.IsZero() || !strings.HasPrefix(c.task.name, permanentPrefix) {
				continue
			}
			if o := done[lock]; o != nil {
				w.violated("S12", "task %s was completed with token %d and with %d", c.task.name, o.token, c.token)
			}
			done[lock] = c
		}
	}
	for lock, d := range done {
		for _, c := range byLock[lock] {
			if c.first.After(d.gone) && c.token != 0 {
				w.violated("S12", "task %s was completed, and then given out with token %d", d.task.name, c.token)
			}
		}
	}
	for _, s := range w.oracle.history.sightings {
		d := done[taskLock(s.name)]
		if d == nil || !s.begin.After(d.gone) {
			continue
		}
		w.judged("S12", "reads of completed tasks")
		if s.info.Status != locktable.TaskDone || s.info.Text != d.task.text || s.info.Token != d.token {
			w.violated("S12", "task %s was completed as %q with token %d, and at %v it is %d, %q with token %d", s.name, d.task.text, d.token,
				s.begin.Sub(w.started), s.info.Status, s.info.Text, s.info.Token)
		}
	}
	w.checkOnce(byLock)
}

// checkOnce checks at-most-once tasks that no operator has settled. A claimant that started and
// did not report a failure was the last one.
func (w *world) checkOnce(byLock map[string][]*keyUse) {
	for lock, cs := range byLock {
		if !strings.HasPrefix(lock, taskLock("o")) || slices.Contains(w.oracle.history.settled, lock) {
			continue
		}
		for _, c := range cs {
			for _, d := range cs {
				if c.token != 0 && !c.ack.IsZero() && d.token > c.token && !c.task.reported && !c.task.reserved {
					w.violated("S12", "task %s was given out with token %d after its claimant with %d was lost", c.task.name, d.token, c.token)
				}
			}
		}
	}
}
