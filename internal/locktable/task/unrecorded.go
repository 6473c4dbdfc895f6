package task

import "github.com/doubledutch-lock/doubledutch/internal/locktable/grant"

// This file keeps a table that is restored from a backup from repeating work that must not repeat.
// The lost cluster may have started attempts that the backup does not record. Each run that could
// have had one is treated as if that attempt had lost its claim, so that an operator decides.
//
// For example, an at-most-once job runs daily at 02:00. Monday's backup is restored on Wednesday at
// noon. Wednesday's run becomes unknown. Tuesday's can no longer start, and so is missed. Thursday's
// runs as usual.

// unrecordedText is the error of an attempt that may have followed the backup.
const unrecordedText = "a backup was restored, and the work may have been done after that backup was taken"

// LatestPeriod returns the latest scheduled time of a schedule before the restore, and the next one.
// ok is false if there is none.
type LatestPeriod func(Spec) (start, end int64, ok bool)

// MustNotRepeat reports whether the newest attempt of the task allowed no other after a lost claim.
func (task *Task) MustNotRepeat() bool { return task.terms.atMostOnce || task.terms.maxAttempts == 1 }

// LoseUnrecordedAttempts ends each run of the task that could have started since the backup, and
// reports whether there was one. A run that is running is left alone, because it ends in the same way
// when its claim expires. The caller must serve the task if there was one.
func (s *Store) LoseUnrecordedAttempts(task *Task, latest LatestPeriod) (lostAny bool) {
	if !s.HasScheduledRuns(task) {
		if task.status != Open {
			return false
		}
		s.loseAttempt(task, targetRun{state: &task.state})
		return true
	}

	// The requested run goes first, so that the latest one ends up as the current run.
	var periods []period
	isUnderWay := task.status == Running && task.isRequestUnderWay()
	if requested := task.series.requested; requested != (period{}) && !isUnderWay {
		periods = append(periods, requested)
	}
	if start, end, ok := latest(task.claimedSchedule().Spec); ok {
		periods = append(periods, period{start, end})
	}

	for _, p := range periods {
		if run := s.runAt(task, p); run.status == Open && !s.isPaused(task, run.period) {
			s.loseAttempt(task, run)
			lostAny = true
		}
	}
	return lostAny
}

// loseAttempt ends an open run of the task with an attempt whose claim is lost. The attempt takes a new
// fencing token, by which an operator's verdict names the run.
func (s *Store) loseAttempt(task *Task, run targetRun) {
	s.host.Changing(task.lock)
	s.grants.SkipTokens(s.grants.LastToken() + 1)

	lost := *run.state
	lost.status = Failed
	if task.terms.atMostOnce {
		lost.status = Unknown
	}
	lost.attempts++
	lost.token = s.grants.LastToken()
	lost.text = unrecordedText
	lost.started = s.now()
	lost.ended = s.now()
	// The limit stays, so that the restore of a later backup protects the task too.
	lost.terms.maxAttempts = task.terms.maxAttempts
	if lost.terms.maxAttempts != 0 {
		lost.terms.maxAttempts = max(lost.terms.maxAttempts, lost.attempts)
	}

	task.dropRequest(lost.period)
	s.recordLostAttempt(task, &lost)
	if task.status == Running { // with an older run, which remains the current one
		lost.keepUntil(grant.Never)
		s.withTextAccounting(task, func() { s.keepOtherRun(task, lost) })
		return
	}
	s.endWithLostAttempt(task, run, &lost)
}

// endWithLostAttempt makes run the current run of the task, which is not running, and ends it as lost
// says. Unlike setOver, it does not start the minimum interval between runs, which would count from the
// restore, and so delay the next run.
func (s *Store) endWithLostAttempt(task *Task, run targetRun, lost *state) {
	s.makeCurrent(task, run)
	s.disarm(task)
	s.withTextAccounting(task, func() {
		task.text = lost.text
		task.output = "" // it is the output of an earlier attempt
	})
	task.attempts = lost.attempts
	task.terms.maxAttempts = lost.terms.maxAttempts
	task.token = lost.token
	task.started = lost.started
	task.ended = lost.ended

	s.setStatus(task, lost.status)
	s.startRetention(task)
}

func (s *Store) recordLostAttempt(task *Task, lost *state) {
	s.amendEntry(task, lost, func(entry *Run) {
		s.replaceText(entry, lost.text)
		entry.Outcome = outcomeOfStatus[lost.status]
		entry.Attempts++
		entry.Token = lost.token
		entry.Owner = ""
		entry.CannotStart = ""
		entry.Duration = 0

		// The wall clock still shows the time of the backup, which can be before the scheduled time.
		entry.Started = max(lost.period.start, s.wallNow())
		if entry.Attempts == 1 {
			entry.FirstStarted = entry.Started
		}
	})
}
