package task

import "slices"

// This file has the rules for scheduled tasks in cluster version 7, which must not change.

// runsSeparately reports whether k gets a run of its own at a scheduled time, even if another
// schedule has had one. In version 7 it does if the hosts were alternating between the two before that
// time, which was taken to mean that two jobs share a name.
func (s *Store) runsSeparately(x *Task, k *knownSchedule, scheduled int64) bool {
	if s.oneJobPerName || k.Returned == 0 || k.Returned >= scheduled {
		return false
	}
	return slices.ContainsFunc(x.series.schedules, func(o knownSchedule) bool {
		isInUse := s.wallNow()-o.SeenUntil < o.slot.end-o.slot.start
		return isInUse && k.Alternates(o.Schedule)
	})
}

// checkSeriesOfVersion7 describes the first violation that it finds, or returns "".
func checkSeriesOfVersion7(x *Task) string {
	hasNewerSchedule := slices.ContainsFunc(x.series.schedules, func(k knownSchedule) bool { return k.served != 0 })
	hasNewerRun := slices.ContainsFunc(x.series.runs, func(r Run) bool { return r.TriggeredBy != "" })
	if hasNewerSchedule || hasNewerRun || len(x.series.pauses) > 0 {
		return "its schedules, runs or pauses are newer than the level"
	}
	return ""
}
