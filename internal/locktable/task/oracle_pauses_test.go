package task_test

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/task"
)

// This file has the oracle's rules for pauses, as the manual states them.

// pause is one operator's pause.
type pause struct {
	owner, reason string
	since, until  time.Time
	resumed       bool // an operator has ended it
}

// never is the end of a pause that has none. No step of the clock changes it.
var never = time.Unix(0, task.Indefinitely)

// setBack keeps the end of a pause that began before the corrected time, unless an operator has ended
// it. Any other end that is now in the future moves with the clock.
func (p *pause) setBack(now time.Time, step time.Duration) {
	if (p.resumed || p.since.After(now)) && !p.until.Equal(never) {
		p.until = corrected(p.until, now, step)
	}
	p.since = corrected(p.since, now, step)
	if p.until.Before(p.since) { // a pause cannot end before it has begun
		p.until = p.since
	}
}

// pauseList has the pauses that a job remembers. A time before the end of any has no window (T3) and no
// deadline (T5, T6).
type pauseList []*pause

// after returns the pauses that end after t, the soonest first.
func (l pauseList) after(t time.Time) pauseList {
	later := slices.DeleteFunc(slices.Clone(l), func(p *pause) bool { return !p.until.After(t) })
	slices.SortStableFunc(later, func(a, b *pause) int { return a.until.Compare(b.until) })
	return later
}

// covers reports whether t is before the end of a pause.
func (l pauseList) covers(t time.Time) bool {
	return slices.ContainsFunc(l, func(p *pause) bool { return t.Before(p.until) })
}

func (l pauseList) setBack(now time.Time, step time.Duration) {
	for _, p := range l {
		p.setBack(now, step)
	}
}

// paused records a pause that the task has accepted. It reports whether another pause ends later.
func (o *oracle) paused(control *command.ControlTask) (isOutlasted bool) {
	duration := time.Duration(control.GetDuration())
	o.say("%s pauses the job for %v, with the reason %q", control.GetOwner(), duration, control.GetReason())
	o.requested = nil
	o.alarm.mustClear()

	added := &pause{owner: control.GetOwner(), reason: control.GetReason(), since: o.wall, until: never}
	if duration > 0 {
		added.until = o.wall.Add(duration)
	}
	for _, other := range o.pauses.after(o.wall) {
		wouldShortenUnseen := added.reason == "" && other.until.After(added.until)
		if other.owner == added.owner && other.reason == added.reason && !wouldShortenUnseen {
			added.since = other.since
			o.pauses = slices.DeleteFunc(o.pauses, func(p *pause) bool { return p == other })
			break
		}
	}

	o.pauses = append(o.pauses, added)
	o.forgetOldPauses()
	return o.pauses.covers(added.until)
}

// resumed records a resume, and reports whether the task must accept it.
func (o *oracle) resumed(control *command.ControlTask) bool {
	o.say("%s resumes the job, with the reason %q and all = %v", control.GetOwner(), control.GetReason(), control.GetAll())
	ending := o.pauses.after(o.wall)
	if len(ending) == 0 {
		return true
	}

	if !control.GetAll() {
		ending = slices.DeleteFunc(ending, func(p *pause) bool {
			return p.owner != control.GetOwner() || p.reason != cmp.Or(control.GetReason(), p.reason)
		})
		if len(ending) != 1 {
			return false
		}
	}

	for _, p := range ending {
		p.until = o.wall
		p.resumed = true
	}
	o.forgetOldPauses()
	return true
}

// forgetOldPauses keeps the eight pauses that end last, or all that last.
func (o *oracle) forgetOldPauses() {
	o.pauses = o.pauses.after(time.Time{})
	for len(o.pauses) > 8 && !o.pauses[0].until.After(o.wall) {
		o.pauses = o.pauses[1:]
	}
}

// checkPauses compares the pauses that last with those of the report.
func (o *oracle) checkPauses(report *task.Report) {
	var got, want []string
	for _, p := range task.Lasting(report.Pauses, o.wall.UnixNano()) {
		got = append(got, fmt.Sprint(p.Owner, "/", p.Reason, " until ", p.Until))
	}
	for _, p := range o.pauses.after(o.wall) {
		want = append(want, fmt.Sprint(p.owner, "/", p.reason, " until ", p.until.UnixNano()))
	}

	slices.Sort(got)
	slices.Sort(want)
	if !slices.Equal(got, want) {
		o.fail("the pauses that last are %q, want %q", got, want)
	}
}
