package locktable

import (
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

func TestClaimIsToldOfAnotherScheduleOnlyIfTheEditSkipsItsRun(t *testing.T) {
	const (
		started = "task claim k1 job ttl=60 every=1000 from=1000 to=2000"
		edited  = "task claim k2 job ttl=60 every=600 from=1200 to=1800"
	)
	for name, c := range map[string]struct {
		setup, claim string
		wantStatus   TaskStatus
		wantTold     bool
	}{
		"the job has just run":     {started + "; task finish k1 job", edited, TaskDone, true},
		"the job is still running": {started, edited, TaskRunning, false},
		"the claim is merely late": {"", edited + " start-within=10", TaskDone, false},
	} {
		t.Run(name, func(t *testing.T) {
			table := newTable(testSettings())
			apply(t, table, "calendar at=1300", c.setup)
			table.Apply(Time(time.Second), nil)

			o, _ := apply(t, table, c.claim)
			if o.Code != NotClaimable || o.Task.Status != c.wantStatus || o.Task.OtherSchedule != c.wantTold {
				t.Errorf("got code %d and %+v, want NotClaimable, status %d and OtherSchedule = %v",
					o.Code, o.Task, c.wantStatus, c.wantTold)
			}
		})
	}
}

func TestReasonForNotStartingIsRecordedOnlyIfTheRunCouldStart(t *testing.T) {
	const claim = " job ttl=60 every=100 from=100 to=200"
	for name, c := range map[string]struct{ setup, want string }{
		"open":      {"task fail k1 job", "busy"},
		"running":   {"", ""},
		"succeeded": {"task finish k1 job", ""},
	} {
		t.Run(name, func(t *testing.T) {
			table := newTable(testSettings())
			apply(t, table, "calendar at=100", "task claim k1"+claim, c.setup, "task claim k2"+claim+" cannot-start=busy")

			report, _ := table.TaskReport("job")
			if runs := report.Runs(); len(runs) != 1 || runs[0].CannotStart != c.want {
				t.Errorf("got %+v, want one run with CannotStart = %q", runs, c.want)
			}
		})
	}
}

// A task whose failure was rejected would be lost instead, so only the output is dropped.
func TestOutputIsDroppedIfItDoesNotFit(t *testing.T) {
	for name, c := range map[string]struct{ setup, want string }{
		"room":    {"", "a stack trace"},
		"no room": {"configure max-text=1", ""},
	} {
		t.Run(name, func(t *testing.T) {
			table := newTable(testSettings())
			apply(t, table, "calendar at=100; task claim k job ttl=60 every=100 from=100 to=200", c.setup)

			finish := &command.FinishTask{Name: "job", Key: pad("k"), Failed: true, Output: "a stack trace"}
			outs, _ := table.Apply(0, []*command.Command{command.FromFinishTask(finish)})
			if got := table.tasks.Get("job").Output(); outs[0].Code != Finished || got != c.want {
				t.Errorf("got code %d and output %q, want Finished and %q", outs[0].Code, got, c.want)
			}
		})
	}
}
