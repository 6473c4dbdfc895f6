package task

import (
	"math"
	"slices"
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// This file pauses scheduled tasks. A pause marks no run. The gate admits no scheduled time before
// the end of the latest pause, so nothing from the past starts afterwards either.

const (
	// Indefinitely is the end of a pause that lasts until an operator ends it.
	Indefinitely = math.MaxInt64
	// MaxReason is the length of the longest reason for a pause, in bytes.
	MaxReason = 200
	// maxPauses is the number of pauses that a task remembers.
	maxPauses = 8
)

// Pause is a pause of a scheduled task. Times are by the wall clock.
type Pause struct {
	Since, Until  int64
	Owner, Reason string
	// ResumedBy is the operator who ended the pause, if one did.
	ResumedBy string
}

// endOfPauses returns the end of the latest pause, or 0 if there is none.
func endOfPauses(pauses []Pause) int64 {
	if len(pauses) == 0 {
		return 0
	}
	return pauses[len(pauses)-1].Until
}

// pausedUntil returns the end of the latest pause of x, or 0.
func (x *Task) pausedUntil() int64 {
	if x.series == nil {
		return 0
	}
	return endOfPauses(x.series.pauses)
}

// isPaused reports whether a pause forbids an attempt of the run of the period p.
func (s *Store) isPaused(x *Task, p period) bool {
	scheduled := p.start
	if p.end == 0 {
		scheduled = s.wallNow()
	}
	return x.pausedUntil() != 0 && scheduled < x.pausedUntil() && !x.isRequested(p)
}

// Pause pauses x for d, or indefinitely if d is 0. If x is paused already, that pause is changed. The
// caller must serve x.
func (s *Store) Pause(x *Task, d time.Duration, operator, reason string) {
	now, earlier := s.wallNow(), x.series.pauses
	p := Pause{Since: now, Until: Indefinitely, Owner: strings.Clone(operator), Reason: strings.Clone(reason)}
	if d > 0 {
		p.Until = now + min(int64(d), Indefinitely-now)
	}
	if last := len(earlier) - 1; now < x.pausedUntil() {
		p.Since, earlier = earlier[last].Since, earlier[:last]
	}
	s.host.Changing(x.lock)
	x.series.requested = period{}
	s.setPauses(x, earlier, p)
	s.dismissDisplaced(x)
}

// Resume ends the pause of x, if there is one. The caller must serve x.
func (s *Store) Resume(x *Task, operator string) {
	if s.wallNow() >= x.pausedUntil() {
		return
	}
	last := len(x.series.pauses) - 1
	p := x.series.pauses[last]
	p.Until, p.ResumedBy = max(p.Since, s.wallNow()), strings.Clone(operator)
	s.host.Changing(x.lock)
	s.setPauses(x, x.series.pauses[:last], p)
}

func (s *Store) setPauses(x *Task, earlier []Pause, latest Pause) {
	s.rewrite(x, func() { x.series.pauses = slices.Concat(earlier[max(0, len(earlier)-maxPauses+1):], []Pause{latest}) })
	s.restartRetention(x)
}

// endOfPause returns the cluster time at which x is no longer paused. It is now if x is not.
func (s *Store) endOfPause(x *Task) grant.Time {
	switch until := x.pausedUntil(); {
	case until == Indefinitely:
		return grant.Never
	case until > s.wallNow():
		return s.clock.Reaches(s.now(), until)
	}
	return s.now()
}

// PausedInfo describes the run that a claims as skipped, which every client takes as nothing to do.
// The decision about a must be Paused.
func (s *Store) PausedInfo(x *Task, a *command.ClaimTask) *Info {
	run, _ := s.resolve(x, a)
	why := SkippedPrefix + run.slot.formatStart() + " falls into a pause"
	if reason := x.series.pauses[len(x.series.pauses)-1].Reason; reason != "" {
		why += ": " + reason
	}
	return &Info{
		Name: x.Name(), Status: Done, Text: why, SlotStart: run.slot.start, SlotEnd: run.slot.end, Since: s.now(), Ended: s.now(),
		KeepUntil: grant.Never, ClaimableAt: s.Info(x).ClaimableAt,
	}
}

// correctPauses returns the pauses after the wall clock has been set back by step to now. A pause that
// had ended stays so, and one that began at a time that is now in the future keeps what is left of it.
func correctPauses(pauses []Pause, now int64, step time.Duration) []Pause {
	pauses = slices.Clone(pauses)
	for i := range pauses {
		p := &pauses[i]
		hadEnded := p.Until-int64(step) <= now
		if p.Until > now && p.Until != Indefinitely && (hadEnded || p.Since > now) {
			p.Until = max(1, p.Until-int64(step))
		}
		if p.Since > now {
			p.Since = max(1, min(p.Since-int64(step), now))
		}
		p.Until = max(p.Until, p.Since)
	}
	return pauses
}
