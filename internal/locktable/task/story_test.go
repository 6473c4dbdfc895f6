package task_test

import (
	"bufio"
	"bytes"
	"fmt"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/diagnostics"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/task"
)

const (
	day      = 24 * time.Hour
	hourly   = "0 * * * *"
	nightly  = "0 0 * * *"
	weekdays = "0 0 * * 1-5"

	retry = command.TaskVerdict_VERDICT_RETRY
	done  = command.TaskVerdict_VERDICT_DONE
)

var monday = time.Date(2030, 1, 7, 0, 0, 0, 0, time.UTC)

// story is one job on a cluster, from midnight on a Monday. It applies each command to the table
// and to a replica that has just been restored from a snapshot, and requires that they stay equal.
// It also requires that the command does not change a snapshot that began before it.
type story struct {
	*testing.T
	table   *locktable.Table
	elapsed time.Duration
	ahead   time.Duration // how far the wall clock has been set ahead
	keep    time.Duration // of the hosts' claims
	keys    int

	snapshot []byte            // of the table, after the last command
	buffer   *bufio.Reader     // saves Restore from allocating its own
	events   []locktable.Event // of the last command
}

// forever is a TTL or a grace period that outlasts every story.
const forever = 100 * day

func newStory(t *testing.T, version uint32) *story {
	settings := locktable.DefaultSettings()
	settings.WaiterGrace = int64(forever) // the waiters need not poll

	s := &story{T: t, table: locktable.New(settings), keep: -1, buffer: bufio.NewReaderSize(nil, 1<<16)}
	s.snapshot = snapshotOf(s.table)
	s.apply(command.FromRaise(&command.Raise{Version: version}))
	s.apply(command.FromCalendar(&command.Calendar{At: monday.UnixNano()}))
	return s
}

func (s *story) apply(c *command.Command) locktable.Outcome {
	s.Helper()
	replica, earlier := s.restore(), s.table.Snapshot()
	replica.Apply(locktable.Time(s.elapsed), []*command.Command{c})
	outcomes, events := s.table.Apply(locktable.Time(s.elapsed), []*command.Command{c})
	s.events = events

	if !bytes.Equal(readSnapshot(earlier), s.snapshot) {
		s.Fatalf("%v has changed a snapshot that began before it", c)
	}
	s.snapshot = snapshotOf(s.table)
	if !bytes.Equal(snapshotOf(replica), s.snapshot) {
		s.Fatalf("the restored replica differs after %v", c)
	}
	if err := s.table.CheckInvariants(); err != nil {
		s.Fatalf("after %v: %v", c, err)
	}
	return outcomes[0]
}

func (s *story) restore() *locktable.Table {
	s.Helper()
	s.buffer.Reset(bytes.NewReader(s.snapshot))
	replica, err := locktable.Restore(s.buffer)
	if err != nil {
		s.Fatal(err)
	}
	return replica
}

// require applies a command, and requires an outcome with the code want.
func (s *story) require(c *command.Command, want locktable.Code) locktable.Outcome {
	s.Helper()
	o := s.apply(c)
	if o.Code != want {
		s.Fatalf("at %v, %v ended with code %d %s, want %d", s.elapsed, c, o.Code, o.Detail, want)
	}
	return o
}

// advanceTo lets the timers fire that are due by an elapsed time.
func (s *story) advanceTo(elapsed time.Duration) {
	s.Helper()
	s.elapsed = elapsed
	s.apply(command.FromPoll(&command.Poll{}))
}

func (s *story) wall() time.Time { return monday.Add(s.elapsed + s.ahead) }

// at returns the wall-clock time that is d after the start of the story.
func at(d time.Duration) int64 { return monday.Add(d).UnixNano() }

// stepClock sets the wall clock ahead, or back if step is negative.
func (s *story) stepClock(step time.Duration) {
	s.Helper()
	s.ahead += step
	s.require(command.FromCalendar(&command.Calendar{At: s.wall().UnixNano(), Force: true}), locktable.Done)
}

// limitHistory sets how many runs all tasks together may keep.
func (s *story) limitHistory(runs uint32) {
	s.Helper()
	settings := proto.CloneOf(s.table.Settings())
	settings.MaxHistory = runs
	s.require(command.FromConfigure(&command.Configure{Settings: settings}), locktable.Done)
}

// fillHistory gives all the space in the history to another job, so that the story's job keeps no run.
func (s *story) fillHistory() {
	s.Helper()
	s.limitHistory(1)
	other := s.claim(job{cron: nightly})
	other.Name = "another job" // of two histories with the same length, the later name loses a run
	other.CannotStart = "the lock is held"
	s.require(command.FromClaimTask(other), locktable.NotClaimable)
}

// period returns the present period of a cron expression.
func (s *story) period(cron string) (start, end int64) {
	if cron != weekdays {
		from, to := job{cron: cron}.period(s.wall())
		return from.UnixNano(), to.UnixNano()
	}
	from, length := monday.Add(min(s.wall().Sub(monday).Truncate(day), 4*day)), day
	if from.Weekday() == time.Friday {
		length = 3 * day
	}
	return from.UnixNano(), from.Add(length).UnixNano()
}

// claim returns a new claim of the job. A job without a cron expression has no schedule.
func (s *story) claim(j job) *command.ClaimTask {
	s.keys++
	a := &command.ClaimTask{
		Name:        taskName,
		Key:         fmt.Sprintf("%032x", s.keys),
		Owner:       "host",
		Metadata:    "pid 7",
		Ttl:         int64(time.Minute),
		Keep:        int64(s.keep),
		MaxAttempts: j.maxAttempts,
		RetryDelay:  int64(j.retryDelay),
		AtLeast:     int64(j.atLeast),
		AtMostOnce:  j.atMostOnce,
	}
	if j.cron != "" {
		a.Schedule = &command.TaskSchedule{Cron: j.cron, StartWithin: int64(j.startWithin), OverdueAfter: int64(j.overdueAfter)}
		a.SlotStart, a.SlotEnd = s.period(j.cron)
	}
	return a
}

// build returns a new claim with a revision.
func (s *story) build(revision uint64) *command.ClaimTask {
	a := s.claim(job{})
	a.Revision = revision
	return a
}

const (
	success = "sent"
	failure = "exit code 1"
	tooLate = task.SkippedPrefix + "today" // as an older client reports it
	nothing = time.Duration(-1)
)

// call claims the task and, if that is granted, finishes it with report. It requires a grant for the
// run that was scheduled at want, or nothing, and returns the fencing token.
func (s *story) call(j job, report string, want time.Duration) uint64 {
	s.Helper()
	a, got := s.claim(j), nothing
	o := s.apply(command.FromClaimTask(a))
	if o.Code == locktable.Granted {
		got = time.Unix(0, o.Task.SlotStart).Sub(monday)
		s.apply(command.FromFinishTask(&command.FinishTask{Name: taskName, Key: a.Key, Text: report, Failed: report == failure}))
	}
	if got != want {
		s.Fatalf("the call at %v got the run of %v, want %v", s.elapsed, got, want)
	}
	return o.Token
}

// attempt is a claim that has been granted.
type attempt struct {
	key   string
	token uint64
	info  *task.Info
}

// grant requires that a claim is granted. The claim does not expire.
func (s *story) grant(a *command.ClaimTask) attempt {
	s.Helper()
	a.Ttl = int64(forever)
	o := s.require(command.FromClaimTask(a), locktable.Granted)
	return attempt{a.Key, o.Token, o.Task}
}

// begin starts an attempt of the job.
func (s *story) begin(j job) attempt {
	s.Helper()
	return s.grant(s.claim(j))
}

// reserve makes a reserved claim, and requires that it is granted.
func (s *story) reserve(a *command.ClaimTask) attempt {
	s.Helper()
	a.Reserve = true
	return s.grant(a)
}

// startWork starts the work of a reserved claim, and requires an outcome with the code want.
func (s *story) startWork(a attempt, want locktable.Code) {
	s.Helper()
	s.require(command.FromRenewTask(&command.RenewTask{Name: taskName, Key: a.key, Start: true}), want)
}

func (s *story) succeed(a attempt) {
	s.Helper()
	s.require(command.FromFinishTask(&command.FinishTask{Name: taskName, Key: a.key, Text: success}), locktable.Finished)
}

func (s *story) fail(a attempt, text string) {
	s.Helper()
	s.require(command.FromFinishTask(&command.FinishTask{Name: taskName, Key: a.key, Text: text, Failed: true}), locktable.Finished)
}

// release ends a claim without a report.
func (s *story) release(a attempt) {
	s.Helper()
	s.require(command.FromRelease(&command.Release{Key: a.key}), locktable.Released)
}

// reject requires that a call of the job gets no claim, and returns what it is told.
func (s *story) reject(j job) *task.Info {
	s.Helper()
	return s.require(command.FromClaimTask(s.claim(j)), locktable.NotClaimable).Task
}

// cannotStart is a call from a host that finds the job's lock busy.
func (s *story) cannotStart(j job) *task.Info {
	s.Helper()
	a := s.claim(j)
	a.CannotStart = "the lock is held"
	return s.require(command.FromClaimTask(a), locktable.NotClaimable).Task
}

// queue requires that a claim has to wait, and returns its lock key.
func (s *story) queue(a *command.ClaimTask) (key string) {
	s.Helper()
	a.Wait = -1
	s.require(command.FromClaimTask(a), locktable.Waiting)
	return a.Key
}

// wantEvent requires that the last command has ended the wait of a lock key with an event of a kind.
func (s *story) wantEvent(key string, want locktable.EventKind) {
	s.Helper()
	i := slices.IndexFunc(s.events, func(e locktable.Event) bool { return e.Key.Reveal() == key })
	if i < 0 {
		s.Fatalf("the waiter is still waiting, want an event of kind %d", want)
	}
	if got := s.events[i].Kind; got != want {
		s.Fatalf("the waiter got an event of kind %d, want %d", got, want)
	}
}

// settle gives a verdict on a nightly job, and requires an outcome with the code want.
func (s *story) settle(verdict command.TaskVerdict, token uint64, want locktable.Code) (detail string) {
	s.Helper()
	v := &command.SettleTask{Name: taskName, Token: token, Verdict: verdict, Owner: "operator"}
	if token == 0 {
		v.SlotStart, v.SlotEnd = s.period(nightly)
	}
	o := s.apply(command.FromSettleTask(v))
	if o.Code != want {
		s.Fatalf("the verdict ended with code %d %s, want %d", o.Code, o.Detail, want)
	}
	return o.Detail
}

func (s *story) wantFindings(want ...diagnostics.Kind) {
	s.Helper()
	report := s.report()
	var got []diagnostics.Kind
	for _, f := range diagnostics.NewTaskClock(s.wall()).Analyze(report) {
		got = append(got, f.Kind)
	}
	if !slices.Equal(got, want) {
		s.Errorf("the findings are %v, want %v", got, want)
	}
}

// control gives the job an operator's order.
func (s *story) control(action command.TaskControl) {
	s.Helper()
	if o := s.apply(command.FromControlTask(&command.ControlTask{Name: taskName, Action: action, Owner: "operator"})); o.Code != locktable.Done {
		s.Fatalf("%v was rejected: %s", action, o.Detail)
	}
}

// pause pauses the job for a duration, or indefinitely if that is 0.
func (s *story) pause(duration time.Duration, reason string) {
	s.Helper()
	s.require(command.FromControlTask(&command.ControlTask{
		Name: taskName, Action: command.TaskControl_CONTROL_PAUSE, Owner: "operator", Duration: int64(duration), Reason: reason,
	}), locktable.Done)
}

func (s *story) resume() {
	s.Helper()
	s.control(command.TaskControl_CONTROL_RESUME)
}

func (s *story) trigger() {
	s.Helper()
	s.control(command.TaskControl_CONTROL_TRIGGER)
}

// report requires that the task has a record, and describes it.
func (s *story) report() *task.Report {
	s.Helper()
	report, found := s.table.TaskReport(taskName)
	if !found {
		s.Fatalf("at %v, the task has no record", s.elapsed)
	}
	return &report
}

// entry returns what the history shows for the run that was scheduled or triggered at an elapsed time.
func (s *story) entry(scheduled time.Duration) task.Run {
	s.Helper()
	history := diagnostics.NewTaskClock(s.wall()).History(s.report())
	i := slices.IndexFunc(history, func(r task.Run) bool { return r.SlotStart == at(scheduled) })
	if i < 0 {
		s.Fatalf("the history lacks the run of %v: %+v", scheduled, history)
	}
	return history[i]
}

func (s *story) wantOutcome(scheduled time.Duration, want task.Outcome) {
	s.Helper()
	if got := s.entry(scheduled); got.Outcome != want {
		s.Errorf("the run of %v is %+v, want the outcome %d", scheduled, got, want)
	}
}

func (s *story) wantOverdue(want bool) {
	s.Helper()
	if run, got := diagnostics.NewTaskClock(s.wall()).Overdue(s.report()); got != want {
		s.Errorf("at %v, the job is overdue: %v, want %v; the run is %+v", s.elapsed, got, want, run)
	}
}

// equal compares one value of a story.
func equal[T comparable](s *story, what string, got, want T) {
	s.Helper()
	if got != want {
		s.Errorf("at %v, %s is %+v, want %+v", s.elapsed, what, got, want)
	}
}
