package diagnostics

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// renewedFor returns a lock without waiters, whose holder has kept renewing for the given time.
func renewedFor(name string, age time.Duration) *locktable.LockInfo {
	return held(name, age, 29*time.Second, 30*time.Second, 0)
}

// pollingOf returns the only finding of a lock that has been polled.
func pollingOf(t *testing.T, lock *locktable.LockInfo, table Table, polls int) Finding {
	t.Helper()
	found := Analyze(lock, table, &Incidents{Polls: polls, PollOwner: "rival"}, now)
	if len(found) != 1 || found[0].Kind != Polling {
		t.Fatalf("got %+v, want only the polling notice", found)
	}
	return found[0]
}

func TestPollingNamesALongHolder(t *testing.T) {
	finding := pollingOf(t, renewedFor("sync", time.Hour), history(past(usualHolds, time.Second)), manyPolls)

	if want := `job has held "sync" for 1h00m; 20 try-lock requests failed in the last hour`; finding.Summary != want {
		t.Errorf("got the summary %q, want %q", finding.Summary, want)
	}
	if want := `from rival. job has held "sync" for 1h00m. The last 32 leases lasted at most 1s.`; !strings.HasSuffix(finding.Text, want) {
		t.Errorf("got the text %q, want the end %q", finding.Text, want)
	}
	if want := "maximum holding time"; !strings.Contains(finding.Advice, want) {
		t.Errorf("the advice %q lacks %q", finding.Advice, want)
	}
	if want := []Figure{{"polls", 20}, {"held_for", 3600}, {"usual", 1}}; !slices.Equal(finding.Figures, want) {
		t.Errorf("got the figures %v, want %v", finding.Figures, want)
	}
	if finding.Weight >= 200 {
		t.Errorf("the weight %v reaches the next kind of notice", finding.Weight)
	}
}

func TestPollingNamesNoOtherHolder(t *testing.T) {
	for name, change := range map[string]func(*locktable.LockInfo){
		"a usual lease": func(lock *locktable.LockInfo) { lock.Holders[0].Since = now.Add(-2 * time.Minute) },
		"a rate limit":  func(lock *locktable.LockInfo) { lock.Per = time.Minute },
		"a paused lock": func(lock *locktable.LockInfo) { lock.Paused = true },
		"an election":   func(lock *locktable.LockInfo) { lock.Election = true },
	} {
		t.Run(name, func(t *testing.T) {
			lock := renewedFor("sync", time.Hour)
			change(lock)

			got := pollingOf(t, lock, history(past(20, time.Minute)), manyPolls)

			free := pollingOf(t, &locktable.LockInfo{Name: "sync"}, nil, manyPolls)
			if got.Text != free.Text {
				t.Errorf("got %q, want %q", got.Text, free.Text)
			}
		})
	}
}

func TestNeitherABusierLockNorALeaderHidesALongHolder(t *testing.T) {
	triage := NewTriage(10)
	triage.Add([]Finding{pollingOf(t, renewedFor("busy", time.Second), history(past(usualHolds, time.Second)), 1_000_000)})
	triage.Add([]Finding{pollingOf(t, renewedFor("leader", 48*time.Hour), history(nil), 1_000_000)})
	triage.Add([]Finding{pollingOf(t, renewedFor("sync", time.Minute), history(past(3, time.Second)), manyPolls)})

	rows, _ := triage.Rows()

	if len(rows) != 1 || rows[0].ID() != "polling" {
		t.Fatalf("got %+v, want one shared row", rows)
	}
	if want := []string{"sync", "leader", "busy"}; !slices.Equal(rows[0].Names, want) {
		t.Errorf("got the order %q, want %q", rows[0].Names, want)
	}
}
