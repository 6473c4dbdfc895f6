package locks

import (
	"encoding/json"
	"strings"
	"testing"
	"time"
)

func TestStateNamesALockDelay(t *testing.T) {
	for response, want := range map[string]string{
		`{"blocked_for":30}`:                            "blocked by a lock delay for 30s, 0 waiting",
		`{"blocked_for":30,"holder_count":1}`:           "held, 0 waiting, blocked by a lock delay for 30s",
		`{"blocked_for":30,"slots":3}`:                  "0 waiting, blocked by a lock delay for 30s",
		`{"blocked_for":30,"slots":3,"holder_count":1}`: "0 waiting, blocked by a lock delay for 30s",
		`{"holder_count":1}`:                            "held, 0 waiting",
	} {
		var lock lockResponse
		if err := json.Unmarshal([]byte(response), &lock); err != nil {
			t.Fatal(err)
		}
		if got := lock.state(); !strings.HasSuffix(got, want) {
			t.Errorf("%s: got %q, want it to end with %q", response, got, want)
		}
	}
}

func TestHeldUpLockIsNotShownAsFree(t *testing.T) {
	for response, want := range map[string]string{
		`{"held_up":true,"queue_length":2}`:                  "no holder, 2 waiting, held up by a waiter that needs another lock",
		`{"held_up":true,"queue_length":2,"holder_count":1}`: "held, 2 waiting, held up by a waiter that needs another lock",
		`{"held_up":true,"queue_length":2,"slots":5}`:        ", 2 waiting, held up by a waiter that needs another lock",
	} {
		var lock lockResponse
		if err := json.Unmarshal([]byte(response), &lock); err != nil {
			t.Fatal(err)
		}
		if got := lock.state(); !strings.HasSuffix(got, want) {
			t.Errorf("%s: got %q, want it to end with %q", response, got, want)
		}
		if row := lock.cells(""); row[len(row)-1] != "2 (held up)" {
			t.Errorf("%s: ls prints %q", response, row)
		}
		if status := lock.waitStatus("it", nil); !strings.Contains(status.Text, "held up") {
			t.Errorf("%s: a waiter reads %q", response, status.Text)
		}
	}
}

func TestElectionBetweenTwoTermsIsNotShownAsFree(t *testing.T) {
	var out strings.Builder
	if err := printLock(&out, &lockResponse{Name: "outbox", Election: true}, false); err != nil {
		t.Fatal(err)
	}
	if got, want := out.String(), "outbox: no leader (election)\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestHistorySaysThatItWasCut(t *testing.T) {
	const note = "\n\nThe history is full: the busiest clients' leases from before 2026-01-"
	for response, isCut := range map[string]bool{
		`{"name":"db"}`: false,
		`{"name":"db","cut_before":"2026-01-15T12:00:00Z"}`:                       true,
		`{"name":"db","cut_before":"2026-01-15T12:00:00Z","holds":[{"token":7}]}`: true,
	} {
		var history historyResponse
		if err := json.Unmarshal([]byte(response), &history); err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		if err := history.print(&out, time.Time{}); err != nil || strings.Contains(out.String(), note) != isCut {
			t.Errorf("%s: got %v and\n%s", response, err, &out)
		}
	}
}

func TestHistoryCountsAnOutageAsHeld(t *testing.T) {
	const response = `{"holds":[{"since":"2026-01-15T12:00:00Z","ended":"2026-01-15T12:03:00Z","held_for":51}]}`
	var history historyResponse
	if err := json.Unmarshal([]byte(response), &history); err != nil {
		t.Fatal(err)
	}

	var out strings.Builder
	if err := history.print(&out, time.Time{}); err != nil || !strings.Contains(out.String(), " 3m") {
		t.Errorf("got %q (%v), want a lease of three minutes", out.String(), err)
	}
}
