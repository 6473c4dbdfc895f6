package client

import (
	"encoding/json"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// deadlineCase is a case of test/cases/deadlines.json, which all clients share.
type deadlineCase struct {
	Name     string
	TTL      seconds
	Grants   []map[string]seconds
	Margin   *seconds
	MaxHold  *seconds `json:"max_hold"`
	Renewals []struct {
		Sent, Received seconds
		ExpiresIn      seconds `json:"expires_in"`
	}
	At, Want seconds
}

func TestSharedDeadlines(t *testing.T) {
	data, err := os.ReadFile(filepath.Join("..", "test", "cases", "deadlines.json"))
	if os.IsNotExist(err) {
		t.Skip("this test needs the complete DoubleDutch repository")
	}
	if err != nil {
		t.Fatal(err)
	}

	var table struct{ Cases []deadlineCase }
	if err := json.Unmarshal(data, &table); err != nil || len(table.Cases) == 0 {
		t.Fatalf("got %d cases and the error %v", len(table.Cases), err)
	}
	for _, test := range table.Cases {
		t.Run(test.Name, func(t *testing.T) { inBubble(t, test.check) })
	}
}

func (test deadlineCase) check(t *testing.T, b *fixture) {
	var options []Option
	if test.Margin != nil {
		options = append(options, WithMargin(test.Margin.duration()))
	}
	c, suspend := b.suspendableClient(options...)
	advanceTo := func(at seconds) { suspend(instant(at.duration()).sub(c.clock.now())) }

	lockOptions := []LockOption{TTL(test.TTL.duration())}
	if test.MaxHold != nil {
		lockOptions = append(lockOptions, MaxHold(test.MaxHold.duration()))
	}
	lease := b.lock(c, "x", append(lockOptions, Key(test.serveGrants(b)))...)

	for _, renewal := range test.Renewals {
		advanceTo(renewal.Received)
		lease.renewal.extend(instant(renewal.Sent.duration()), &grantResponse{TTL: test.TTL, ExpiresIn: renewal.ExpiresIn})
	}
	advanceTo(test.At)

	if err := lease.Err(); errors.Is(err, ErrLost) != (test.Want == 0) {
		t.Errorf("got the error %v, want a lease with %v left", err, test.Want.duration())
	}
	if got, want := lease.Remaining(), test.Want.duration(); (got - want).Abs() >= time.Millisecond {
		t.Errorf("got %v left, want %v", got, want)
	}
}

// serveGrants puts the case's grants in place of the server's first responses. It returns their lock key.
func (test deadlineCase) serveGrants(b *fixture) string {
	key := NewKey()
	grants := test.Grants
	b.net.set(func(string, *http.Request) fault {
		if len(grants) == 0 {
			return fault{}
		}

		body := map[string]any{"key": key, "token": 1, "ttl": grants[0]["ttl"], "expires_in": grants[0]["expires_in"]}
		grants = grants[1:]
		return fault{response: &fakeResponse{http.StatusOK, body}}
	})
	return key
}
