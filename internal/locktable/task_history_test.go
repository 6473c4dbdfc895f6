package locktable

import (
	"fmt"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/task"
)

// deploy runs the revisions 1 to n of a task.
func deploy(table *Table, name string, n uint64, result string) {
	for revision := uint64(1); revision <= n; revision++ {
		key := pad(fmt.Sprint(name, revision))
		table.Apply(0, []*command.Command{
			command.FromClaimTask(&command.ClaimTask{Name: name, Key: key, Ttl: 1e9, Keep: -1, Revision: revision}),
			command.FromFinishTask(&command.FinishTask{Name: name, Key: key, Text: result}),
		})
	}
}

func runsOf(table *Table, name string) []task.Run {
	r, _ := table.TaskReport(name)
	return r.Runs()
}

func TestTaskHistoryKeepsTheLastRuns(t *testing.T) {
	table := newTableWithClock(DefaultSettings())
	deploy(table, "a", 40, strings.Repeat("é", 500))
	runs := runsOf(restored(t, table), "a")
	if len(runs) != task.MaxRuns || runs[0].Revision != 40 || runs[task.MaxRuns-1].Revision != 11 {
		t.Fatalf("got %d runs, the newest being %+v; want revisions 40 to 11", len(runs), runs[0])
	}
	if text := runs[0].Text; len(text) > 200 || !utf8.ValidString(text) || !strings.HasSuffix(text, "é…") {
		t.Errorf("the result is not shortened to whole characters: %q", text)
	}
}

func TestLongestTaskHistoryIsPrunedFirst(t *testing.T) {
	s := DefaultSettings()
	s.MaxHistory = 10
	table := newTableWithClock(s)
	deploy(table, "rare", 3, "")
	deploy(table, "frequent", 20, "")
	if rare, frequent := len(runsOf(table, "rare")), len(runsOf(table, "frequent")); rare != 3 || frequent != 7 {
		t.Errorf("the tasks keep %d and %d runs, want 3 and 7", rare, frequent)
	}
	apply(t, table, "task forget frequent")
	if err := table.CheckInvariants(); err != nil {
		t.Error(err)
	}
}

func TestOneTimeTaskHasNoHistory(t *testing.T) {
	table := newTableWithClock(DefaultSettings())
	apply(t, table, "task claim a t ttl=9 keep=-1", "task finish a t")
	if r, _ := table.TaskReport("t"); r.Recurring || len(table.TaskReports(task.Scheduled, "", "", 9)) > 0 {
		t.Errorf("got %+v, want a task without a history or a schedule", r)
	}
}
