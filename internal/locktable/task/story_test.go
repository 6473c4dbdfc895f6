package task_test

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"time"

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
type story struct {
	*testing.T
	table   *locktable.Table
	elapsed time.Duration
	keys    int
}

func newStory(t *testing.T, version uint32) *story {
	s := &story{T: t, table: locktable.New(locktable.DefaultSettings())}
	s.apply(command.FromRaise(&command.Raise{Version: version}))
	s.apply(command.FromCalendar(&command.Calendar{At: monday.UnixNano()}))
	return s
}

func (s *story) apply(c *command.Command) locktable.Outcome {
	s.Helper()
	replica, err := locktable.Restore(bytes.NewReader(snapshotOf(s.table)))
	if err != nil {
		s.Fatal(err)
	}
	replica.Apply(locktable.Time(s.elapsed), []*command.Command{c})
	outcomes, _ := s.table.Apply(locktable.Time(s.elapsed), []*command.Command{c})
	if !bytes.Equal(snapshotOf(s.table), snapshotOf(replica)) {
		s.Fatalf("the restored replica differs after %v", c)
	}
	return outcomes[0]
}

// period returns the present period of a cron expression.
func (s *story) period(cron string) (start, end int64) {
	if cron != weekdays {
		from, to := job{cron: cron}.period(monday.Add(s.elapsed))
		return from.UnixNano(), to.UnixNano()
	}
	from, length := monday.Add(min(s.elapsed.Truncate(day), 4*day)), day
	if from.Weekday() == time.Friday {
		length = 3 * day
	}
	return from.UnixNano(), from.Add(length).UnixNano()
}

func (s *story) claim(j job) *command.ClaimTask {
	s.keys++
	a := &command.ClaimTask{
		Name: taskName, Key: fmt.Sprintf("%032x", s.keys), Ttl: int64(time.Minute), Keep: -1, MaxAttempts: j.maxAttempts,
		Schedule: &command.TaskSchedule{Cron: j.cron, StartWithin: int64(j.startWithin)},
	}
	a.SlotStart, a.SlotEnd = s.period(j.cron)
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
	report, _ := s.table.TaskReport(taskName)
	var got []diagnostics.Kind
	for _, f := range diagnostics.NewTaskClock(monday.Add(s.elapsed)).Analyze(&report) {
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
