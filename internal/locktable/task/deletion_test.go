package task_test

import (
	"maps"
	"slices"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// deleteRunningJob lets an operator delete the job while a host holds its claim. No other host may get
// the claim before that one has stopped (S16, T1), and afterwards nothing of the record may be left.
func (w *world) deleteRunningJob() {
	claimant := w.claimant
	w.oracle.say("an operator deletes the job")
	w.apply(command.FromForgetTask(&command.ForgetTask{Name: taskName, Token: claimant.token, Stop: true}))
	w.deliver()
	w.checkDeletionIsPending()

	// A waiter would start the new record's first run, for which the next oracle would have seen no call.
	for _, key := range slices.Sorted(maps.Keys(w.waiting)) {
		w.apply(command.FromRelease(&command.Release{Key: key}))
	}
	w.deliver()

	w.claimant = nil
	if how := pick(w.rand, succeeds, fails, dies); how == dies {
		w.oracle.advance(2 * tick)
		w.apply(command.FromPoll(&command.Poll{}))
	} else {
		report := &command.FinishTask{Name: taskName, Key: claimant.key, Failed: how == fails}
		isAccepted := w.apply(command.FromFinishTask(report)).Code == locktable.Finished
		if isAccepted != report.GetFailed() {
			w.oracle.violated("S16", "a stopping claim's success was accepted, or its failure was rejected")
		}
	}
	w.deliver()
	if _, hasRecord := w.table.Task(taskName); hasRecord {
		w.oracle.fail("the record has outlived its claim")
	}
	w.oracle.startAgain()
}

// checkDeletionIsPending checks that the claim is neither renewed nor passed on, and that operators
// cannot change the record.
func (w *world) checkDeletionIsPending() {
	if w.apply(command.FromRenewTask(&command.RenewTask{Name: taskName, Key: w.claimant.key})).Code != locktable.NotClaimant {
		w.oracle.violated("S16", "a stopping claim was renewed")
	}
	if w.apply(command.FromClaimTask(w.claimOf(w.job))).Code == locktable.Granted {
		w.oracle.violated("S16", "a host got the claim before the previous one had stopped")
	}

	for _, action := range []command.TaskControl{
		command.TaskControl_CONTROL_PAUSE, command.TaskControl_CONTROL_RESUME, command.TaskControl_CONTROL_TRIGGER,
	} {
		if w.control(&command.ControlTask{Action: action, Owner: "operator"}).Code == locktable.Done {
			w.oracle.fail("%v was accepted for a record that is being deleted", action)
		}
	}

	start, _ := w.job.period(w.oracle.wall)
	earlier, end := w.job.period(start.Add(-tick))
	verdict := &command.SettleTask{
		Name: taskName, Verdict: command.TaskVerdict_VERDICT_DONE, SlotStart: earlier.UnixNano(), SlotEnd: end.UnixNano(), Earlier: true,
	}
	if w.apply(command.FromSettleTask(verdict)).Code != locktable.TaskChanged {
		w.oracle.fail("a verdict was not rejected for a record that is being deleted")
	}
}

// startAgain forgets all runs, because the next call creates a new job. It keeps the clocks, the counts
// and the log.
func (o *oracle) startAgain() {
	fresh := newOracle(o.wall)
	fresh.elapsed = o.elapsed
	fresh.attempts = o.attempts
	fresh.dueChecks = o.dueChecks
	fresh.overdueChecks = o.overdueChecks
	fresh.historyChecks = o.historyChecks
	fresh.log = o.log
	fresh.broken = o.broken
	*o = *fresh
}
