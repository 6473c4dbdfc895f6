package task

import "slices"

// This file records which scheduled times no longer need a success.

// cover records the success of the current run. It covers every scheduled time until the next run
// can start.
func (s *Store) cover(x *Task) {
	if x.series == nil {
		return
	}
	if !s.gated {
		s.coverOfVersion6(x)
		return
	}
	x.series.lastSuccess = s.wallNow()
	if x.requestYieldsTo(x.slot) {
		x.series.requested = period{}
	}
	for i := range x.series.schedules {
		k := &x.series.schedules[i]
		if k.slot != x.slot && s.runsSeparately(x, k, x.slot.start) {
			continue
		}
		if k.Covered = max(k.Covered, s.coveredBySuccess(x)); k.slot.start == x.slot.start {
			k.Covered = max(k.Covered, k.slot.end)
		}
	}
	s.rewrite(x, func() { // keep one entry per schedule
		seen := map[Spec]bool{}
		x.series.schedules = slices.DeleteFunc(x.series.schedules, func(k knownSchedule) bool {
			isDuplicate := seen[k.Spec]
			seen[k.Spec] = true
			return isDuplicate
		})
	})
}

// coveredBySuccess returns the time before which the current run's success makes runs unnecessary.
func (s *Store) coveredBySuccess(x *Task) int64 { return max(x.slot.start+1, s.wallOfNextRun(x)) }

// coverAll records that no schedule needs a success for the times before until.
func (x *Task) coverAll(until int64) {
	for i := range x.series.schedules {
		x.series.schedules[i].Covered = max(x.series.schedules[i].Covered, until)
	}
}

// excuseFirstRun handles the skip of a run that was due before its schedule appeared, where only the
// client knew the limit. The history must not have the skip yet.
func (x *Task) excuseFirstRun() {
	for i := range x.schedules() {
		k := &x.series.schedules[i]
		isFirstRun := k.slot == x.slot && k.FirstSeen >= x.slot.start
		if isFirstRun && k.StartWithin == 0 && x.findEntry(x.entry()) == nil {
			k.Covered = max(k.Covered, k.slot.end)
		}
	}
}
