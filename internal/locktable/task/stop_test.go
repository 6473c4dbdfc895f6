package task_test

import (
	"fmt"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// stopAttempt lets an operator stop the claim that a host holds. For the oracle, the attempt then fails
// or is lost like any other, so T1 to T8 must still hold. Its error must be the operator's.
func (w *world) stopAttempt() {
	claimant := w.claimant
	stop := &command.ControlTask{
		Name: taskName, Action: command.TaskControl_CONTROL_STOP, Token: claimant.token, Now: w.chance(3),
		Owner: "operator", Reason: fmt.Sprint("it hangs after ", w.oracle.elapsed),
	}
	w.oracle.say("an operator stops the attempt, at once: %v", stop.GetNow())
	if claimant.stopError == "" || stop.GetNow() {
		claimant.stopError = "stopped by operator: " + stop.GetReason()
	}

	if o := w.apply(command.FromControlTask(stop)); o.Code != locktable.Done {
		w.oracle.fail("the stop was rejected: %s", o.Detail)
	}
	w.deliver()
	if hasEnded := w.claimant != claimant; hasEnded != stop.GetNow() {
		w.oracle.violated("S16", "a stop has ended the claim at once: %v, want %v", hasEnded, stop.GetNow())
	}
}

// obeyStop lets the host of a stopping claim report a failure or a success, or let the claim expire.
func (w *world) obeyStop() {
	claimant := w.claimant
	if w.apply(command.FromRenewTask(&command.RenewTask{Name: taskName, Key: claimant.key})).Code != locktable.NotClaimant {
		w.oracle.violated("S16", "a stopping claim was renewed")
	}

	switch pick(w.rand, succeeds, fails, dies) {
	case succeeds: // it counts as lost, as the event will say
		if w.apply(command.FromFinishTask(&command.FinishTask{Name: taskName, Key: claimant.key})).Code != locktable.NotClaimant {
			w.oracle.violated("S16", "a stopping claim's success was accepted")
		}
	case fails:
		w.claimant = nil
		if !claimant.reserved {
			w.oracle.ended(fails, claimant.stopError)
		}
		w.apply(command.FromFinishTask(&command.FinishTask{
			Name: taskName, Key: claimant.key, Text: "cancelled", Failed: true, Unknown: claimant.job.atMostOnce,
		}))
	}
}
