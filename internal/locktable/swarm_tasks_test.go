package locktable

import (
	"fmt"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/legacy"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/task"
)

// This file draws the swarm's commands for tasks.

func (s *swarm) task() string { return pick(s.rng, s.tasks) }

func (s *swarm) wallClock() int64 {
	wall, _ := s.table.Calendar(s.table.Now())
	return wall
}

// claimant returns a task and the lock key of its claimant, or any key if it has none.
func (s *swarm) claimant() (name, key string) {
	name = s.task()
	if x := s.table.tasks.Get(name); x != nil && x.Claimant() != nil {
		return name, x.Claimant().Key().Reveal()
	}
	return name, s.key()
}

// period returns the current period of one of the log's schedules.
func (s *swarm) period() (start, end int64) {
	every := 6 * s.tick
	if s.uses("edited schedules") {
		every = pick(s.rng, []int64{2, 4, 12, 90})*s.tick + maybe(s, "many schedules", s.ticks(20))
	}
	start = s.wallClock() / every * every
	return start, start + every
}

func (s *swarm) claimTask() *command.Command {
	a := &command.ClaimTask{
		Name: s.task(), Key: s.newKey(), Wait: s.wait(), Owner: s.owner(), Metadata: s.metadata(), RequestId: s.requestID(), Keep: -1,
		MaxAttempts: maybe(s, "attempts", s.upTo(3)), RetryDelay: maybe(s, "retry delays", s.ticks(3)),
		AtMostOnce: s.uses("at most once"), Reserve: s.uses("reserved claims"),
	}
	a.Session, a.Request, a.Ttl = s.lease()
	if s.uses("expiring records") {
		a.Keep = s.ticks(4) - s.tick
	}
	if s.uses("no period") && (s.oneIn(2) || s.uses("never a period")) {
		current := max(2, s.table.tasks.Describe(a.Name).Revision)
		a.Revision = maybe(s, "revisions", current-1+uint64(s.rng.Intn(4)))
		return command.FromClaimTask(a)
	}
	a.SlotStart, a.SlotEnd = s.period()
	a.AtLeast = maybe(s, "at least", s.ticks(8))
	if s.uses("older clients") && s.uses("period without schedule") && !s.oneIn(8) {
		return command.FromClaimTask(a)
	}
	a.Schedule = s.schedule(a.SlotEnd - a.SlotStart)
	if a.Wait == 0 {
		a.CannotStart = maybe(s, "cannot start", "busy")
	}
	return command.FromClaimTask(a)
}

func (s *swarm) schedule(every int64) *command.TaskSchedule {
	x := &command.TaskSchedule{Every: every, StartWithin: maybe(s, "start within", s.ticks(3)), OverdueAfter: maybe(s, "overdue after", s.tick)}
	if s.uses("cron") {
		x.Every, x.Cron, x.Zone = 0, fmt.Sprint(every/s.tick), "UTC" // the table does not parse it
	}
	return x
}

func (s *swarm) renewTask() *command.Command {
	r := &command.RenewTask{Ttl: s.ticks(4) - s.tick, Start: !s.uses("no start"), Progress: maybe(s, "progress", new(s.text()))}
	r.Name, r.Key = s.claimant()
	r.Session, r.Request = s.caller(r.Key)
	return command.FromRenewTask(r)
}

func (s *swarm) finishTask() *command.Command {
	f := &command.FinishTask{Failed: s.oneIn(2) || s.uses("failures"), Text: s.text()}
	f.Name, f.Key = s.claimant()
	f.Session, f.Request = s.caller(f.Key)
	if f.Failed {
		f.Unknown, f.Output = s.uses("unknown outcomes"), maybe(s, "output", "out")
	} else if s.uses("skips") {
		f.Text = task.SkippedPrefix + "today"
	}
	return command.FromFinishTask(f)
}

func (s *swarm) settleTask() *command.Command {
	v := &command.SettleTask{Name: s.task(), Verdict: command.TaskVerdict(s.upTo(3)), Text: s.text(), Owner: s.owner()}
	x, _ := s.table.TaskReport(v.Name)
	start, end := s.period()
	switch runs := x.Runs(); {
	case s.oneIn(3) && len(runs) > 0:
		v.Token = pick(s.rng, runs).Token
	case s.oneIn(2):
		v.Token = x.Token
	case s.uses("earlier runs"):
		v.SlotStart, v.SlotEnd, v.Earlier = start-(end-start), start, true
	default:
		v.SlotStart, v.SlotEnd = start, end
	}
	return command.FromSettleTask(v)
}

func (s *swarm) forgetTask() *command.Command {
	name := s.task()
	return command.FromForgetTask(&command.ForgetTask{Name: name, Token: s.table.tasks.Describe(name).Token, Stop: s.rng.Intn(2) == 0})
}

func (s *swarm) controlTask() *command.Command {
	if s.table.Level() >= legacy.VersionStopErrors && s.rng.Intn(3) == 0 {
		name := s.task()
		return command.FromControlTask(&command.ControlTask{
			Name: name, Action: command.TaskControl_CONTROL_STOP, Token: s.table.tasks.Describe(name).Token, Now: s.rng.Intn(2) == 0,
			Owner: "ada", Reason: s.text(),
		})
	}

	control := &command.ControlTask{
		Name: s.task(), Action: command.TaskControl(s.upTo(3)), Owner: "ada", Duration: s.ticks(4) - s.tick, Reason: s.text(),
	}
	if s.uses("several operators") {
		control.Owner = pick(s.rng, []string{"ada", "bob", Verified("ci", "ada")})
		control.Reason = pick(s.rng, []string{"", "upgrade"})
	}
	switch control.GetAction() {
	case command.TaskControl_CONTROL_RESUME:
		if control.All = s.oneIn(3); control.GetAll() {
			control.Reason = ""
		}
	case command.TaskControl_CONTROL_TRIGGER:
		control.RequestId = uint64(s.rng.Intn(3))
	}
	return command.FromControlTask(control)
}

func (s *swarm) calendar() *command.Command {
	return command.FromCalendar(&command.Calendar{At: s.wallClock() + s.ticks(9) - 5*s.tick, Force: s.uses("clock set back")})
}
