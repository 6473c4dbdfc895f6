package task

import "strings"

// This file starts manual runs. A manual run is a requested run whose period is one nanosecond at the
// time of the trigger. No schedule names such a period, so the run uses up no scheduled time, and only
// the request admits an attempt of it.

func (p period) isManual() bool { return p.end-p.start == 1 }

// IsManual reports whether an operator has triggered the run.
func (r *Run) IsManual() bool { return r.period().isManual() }

// IsManual reports whether an operator has triggered the run.
func (i *Info) IsManual() bool { return period{i.SlotStart, i.SlotEnd}.isManual() }

// isManualRun reports whether the current run of x is a manual one.
func (s *Store) isManualRun(x *Task) bool { return s.hasControls && x.slot.isManual() }

// Trigger requests a manual run of x, unless one is pending. It fails if a retry is pending. The
// caller must serve x.
func (s *Store) Trigger(x *Task, operator string) error {
	isWorking := x.status == Running && !x.Reserved() && x.isRequested(x.slot)
	switch pending := x.series.requested; {
	case pending == period{} || isWorking:
	case pending.isManual():
		return nil
	default:
		return pending.errPending()
	}
	now := max(1, s.wallNow())
	run := x.newRun(period{now, now + 1})
	for run.slot.start > 0 && (run.slot == x.slot || x.findEntry(run.entry()) != nil) { // the clock has not moved since the last trigger
		run.slot = period{run.slot.start - 1, run.slot.start}
	}
	s.host.Changing(x.lock)
	x.series.requested = run.slot
	s.rewrite(x, func() { s.keepOtherRun(x, *run.state) })
	s.amend(x, run.state, func(r *Run) { r.TriggeredBy = strings.Clone(operator) })
	s.restartRetention(x)
	s.dismissDisplaced(x) // the waiters claim again, and so get the manual run
	return nil
}
