package task_test

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/legacy"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/task"
)

// This file draws the logs of released_test.go. Their checksums depend on every draw, so do not change
// what it draws for a released version. Draw a new command or field only from the version that adds it.

// jobLog draws the commands for one job, and applies them to a table.
type jobLog struct {
	source *rand.PCG
	table  *locktable.Table
	now    locktable.Time

	// rarity has, for each feature, in one of how many cases the log uses it. It is 0 for never, so
	// that each log has a few features, and uses those often.
	rarity map[string]int
	hosts  []crontabLine

	keys     int
	claimant string // the lock key of the latest claim that was granted
}

// crontabLine is the job as one host has it.
type crontabLine struct {
	every, offset, startWithin time.Duration
	spelling                   int // tells apart two schedules with the same times
}

func newJobLog(seed uint64, version uint32) *jobLog {
	l := &jobLog{source: rand.NewPCG(seed, uint64(version)), rarity: map[string]int{}}

	l.table = locktable.New(locktable.DefaultSettings())
	l.raise(version)

	settings := locktable.DefaultSettings()
	settings.WaiterGrace = int64(24 * time.Hour) // the waiters need not poll
	settings.MaxHistory = oneOf[uint32](l, 1, 3, 100, 100)
	l.apply(command.FromConfigure(&command.Configure{Settings: settings}))
	l.apply(command.FromCalendar(&command.Calendar{At: int64(1000 * time.Hour)}))

	for range oneOf(l, 1, 2, 2, 3) {
		l.hosts = append(l.hosts, l.crontabLine())
	}
	return l
}

// intN uses the generator's raw output, which no release of Go changes.
func (l *jobLog) intN(n int) int { return int(l.source.Uint64() % uint64(n)) }

func oneOf[T any](l *jobLog, from ...T) T { return from[l.intN(len(from))] }

// minutes draws one of several durations in minutes.
func (l *jobLog) minutes(from ...int) time.Duration {
	return time.Duration(oneOf(l, from...)) * time.Minute
}

// uses reports whether the next command has a feature.
func (l *jobLog) uses(feature string) bool {
	if _, isDrawn := l.rarity[feature]; !isDrawn {
		l.rarity[feature] = oneOf(l, 0, 0, 0, 2, 4, 8)
	}
	return l.rarity[feature] > 0 && l.intN(l.rarity[feature]) == 0
}

func (l *jobLog) has(change uint32) bool { return l.table.Level() >= change }

func (l *jobLog) raise(version uint32) {
	l.apply(command.FromRaise(&command.Raise{Version: version}))
}

func (l *jobLog) apply(c *command.Command) (locktable.Outcome, []locktable.Event) {
	outcomes, events := l.table.Apply(l.now, []*command.Command{c})
	for i := range events {
		if events[i].Kind == locktable.EventTaskClaimed {
			l.claimant = events[i].Key.Reveal()
		}
	}
	return outcomes[0], events
}

// next lets some time pass, and applies a command.
func (l *jobLog) next() (locktable.Outcome, []locktable.Event) {
	l.now = l.now.Add(l.minutes(0, 0, 0, 1, 5, 10, 20, 45))
	if l.uses("outages") && l.intN(4) == 0 {
		l.now = l.now.Add(3 * time.Hour)
	}
	if l.uses("edits") && l.intN(3) == 0 {
		l.hosts[l.intN(len(l.hosts))] = l.crontabLine()
	}

	info, _ := l.table.Task("job")
	switch isRunning := info.Status == task.Running; {
	case isRunning && info.Reserved && l.intN(3) == 0:
		return l.apply(command.FromRenewTask(&command.RenewTask{Name: "job", Key: l.claimant, Start: true}))
	case isRunning && l.has(legacy.VersionStopping) && l.uses("force-releases") && l.intN(2) == 0:
		return l.apply(l.forceRelease(info.Token))
	case isRunning && l.has(legacy.VersionStopErrors) && l.uses("stops") && l.intN(2) == 0:
		return l.apply(l.stop(info.Token))
	case isRunning && l.intN(2) == 0:
		return l.apply(l.end())
	case l.uses("verdicts") && l.intN(2) == 0:
		return l.apply(l.verdict(info.Token))
	case l.has(legacy.VersionTaskControls) && l.uses("triggers") && l.intN(2) == 0:
		return l.apply(l.control(command.TaskControl_CONTROL_TRIGGER))
	case l.has(legacy.VersionTaskControls) && l.uses("pauses") && l.intN(4) == 0:
		return l.apply(l.control(oneOf(l, command.TaskControl_CONTROL_PAUSE, command.TaskControl_CONTROL_RESUME)))
	case l.uses("clock resets") && l.intN(8) == 0:
		step := l.minutes(-150, -30, 150)
		if l.has(legacy.VersionClockCorrection) && l.uses("steps of over a day") {
			step *= 12
		}
		return l.apply(command.FromCalendar(&command.Calendar{At: l.wall() + int64(step), Force: true}))
	}
	return l.apply(l.claim(info.Revision))
}

func (l *jobLog) wall() int64 {
	wall, _ := l.table.Calendar(l.now)
	return wall
}

func (l *jobLog) crontabLine() crontabLine {
	return crontabLine{
		every:       l.minutes(60, 60, 120, 240),
		offset:      l.minutes(0, 0, 0, 20, 60),
		startWithin: l.minutes(0, 0, 15, 90),
		spelling:    l.intN(2),
	}
}

// period returns the period of the line that contains a wall-clock time.
func (c crontabLine) period(wall int64) (start, end int64) {
	start = wall - (wall-int64(c.offset))%int64(c.every)
	return start, start + int64(c.every)
}

func (l *jobLog) claim(revision uint64) *command.Command {
	l.keys++
	a := &command.ClaimTask{
		Name:       "job",
		Key:        fmt.Sprintf("%032x", l.keys),
		Owner:      oneOf(l, "web-1", "web-2"),
		Ttl:        int64(l.minutes(30, 300)),
		Keep:       -1,
		AtMostOnce: l.uses("at most once"),
		Reserve:    l.uses("reserved claims"),
	}
	if l.uses("waiters") {
		a.Wait = int64(2 * time.Hour)
	}
	if l.uses("expiring records") {
		a.Keep = int64(time.Hour)
	}
	if l.uses("limited attempts") {
		a.MaxAttempts = oneOf[uint32](l, 1, 2)
	}
	if l.uses("retry delays") {
		a.RetryDelay = int64(l.minutes(15, 120))
	}

	if l.uses("no schedule") && l.intN(2) == 0 {
		a.Revision = oneOf(l, 0, 0, revision, revision+1)
	} else {
		l.addSchedule(a)
	}
	return command.FromClaimTask(a)
}

func (l *jobLog) addSchedule(a *command.ClaimTask) {
	line := oneOf(l, l.hosts...)
	a.SlotStart, a.SlotEnd = line.period(l.wall())
	if l.uses("at least") {
		a.AtLeast = int64(l.minutes(30, 150))
	}
	if l.uses("only a period") && l.intN(2) == 0 {
		return
	}

	// The table does not parse the expression.
	a.Schedule = &command.TaskSchedule{Cron: fmt.Sprint(line.every, line.offset, line.spelling), StartWithin: int64(line.startWithin)}
	if l.has(legacy.VersionTaskGate) && a.Wait == 0 && l.uses("busy locks") {
		a.CannotStart = "the lock is held"
	}
}

// end ends the running attempt.
func (l *jobLog) end() *command.Command {
	report := &command.FinishTask{Name: "job", Key: l.claimant, Text: oneOf(l, "", "a", "b")}
	switch {
	case l.uses("releases"):
		return command.FromRelease(&command.Release{Key: l.claimant})
	case l.uses("skips"):
		report.Text = task.SkippedPrefix + "today"
	default:
		report.Failed = l.intN(3) == 0 || l.uses("more failures")
	}
	return command.FromFinishTask(report)
}

// forceRelease takes the claim from the running attempt, whose fencing token is given.
func (l *jobLog) forceRelease(token uint64) *command.Command {
	return oneOf(l,
		command.FromForgetTask(&command.ForgetTask{Name: "job", Token: token, Stop: true}),
		command.FromEndSessions(&command.EndSessions{}),
		command.FromEndSessions(&command.EndSessions{Now: true}),
	)
}

// stop stops the running attempt, whose fencing token is given.
func (l *jobLog) stop(token uint64) *command.Command {
	return command.FromControlTask(&command.ControlTask{
		Name: "job", Action: command.TaskControl_CONTROL_STOP, Token: token, Now: l.intN(3) == 0, Owner: "operator", Reason: oneOf(l, "d", "e"),
	})
}

// verdict settles the run of a recent attempt, or one that a period names.
func (l *jobLog) verdict(newestToken uint64) *command.Command {
	v := &command.SettleTask{Name: "job", Verdict: command.TaskVerdict(1 + l.intN(3)), Text: oneOf(l, "", "", "c")}
	if !l.has(legacy.VersionTaskGate) {
		v.Token = newestToken
		return command.FromSettleTask(v)
	}

	v.Owner = "operator"
	line := oneOf(l, l.hosts...)
	switch n := l.intN(5); {
	case n < 3:
		v.Token = newestToken - min(newestToken, uint64(n))
	case n == 3 && l.has(legacy.VersionTaskControls):
		v.Earlier = true
		v.SlotStart, v.SlotEnd = line.period(l.wall() - int64(line.every))
	default:
		v.SlotStart, v.SlotEnd = line.period(l.wall())
	}
	return command.FromSettleTask(v)
}

func (l *jobLog) control(action command.TaskControl) *command.Command {
	duration := l.minutes(0, 30, 150)
	control := &command.ControlTask{Name: "job", Action: action, Owner: "operator", Duration: int64(duration)}
	if !l.has(command.VersionOwnPauses) {
		return command.FromControlTask(control)
	}

	control.Owner = oneOf(l, "operator", "operator", "deployment")
	control.Reason = oneOf(l, "", "", "upgrade")
	switch action {
	case command.TaskControl_CONTROL_RESUME:
		control.All = control.GetReason() == "" && l.intN(2) == 0
	case command.TaskControl_CONTROL_TRIGGER:
		control.RequestId = uint64(l.intN(3))
	}
	return command.FromControlTask(control)
}
