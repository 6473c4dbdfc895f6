package locktable

import (
	"fmt"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// This file checks rules of older levels that neither the scripts nor the released logs can show.

// Below level 8, a node renews a grant just before it delivers it, and abandons the grant if the
// client has gone. That must not end a lease that the client has seen through a retry.
func TestNodeThatRenewsAGrantCanRevokeItOnlyWhileItIsUnseen(t *testing.T) {
	for name, c := range map[string]struct {
		meanwhile string
		wantHeld  bool
	}{
		"unseen":               {"", false},
		"seen through a retry": {"acquire k db ttl=9 request-id=2", true},
	} {
		t.Run(name, func(t *testing.T) {
			table := New(testSettings())
			apply(t, table, "raise 7; acquire k db ttl=9 request-id=1", c.meanwhile, "renew k request-id=1; abandon k request-id=1")
			if _, held := table.Lock("db", 0); held != c.wantHeld {
				t.Errorf("the lock is held: %v, want %v", held, c.wantHeld)
			}
		})
	}
}

func TestEvictedWaiterIsOnlyCancelledAtLevel4(t *testing.T) {
	_, events := apply(t, New(testSettings()), "raise 4; limit z 4; acquire a z ttl=1; acquire b z take=4 ttl=1 wait=1; limit z 2")
	if o := WaitOutcome(0, events[1:]); o.Code != Cancelled {
		t.Errorf("got code %d (%s), want Cancelled", o.Code, o.Detail)
	}
}

func TestLeaseCannotBeReplacedByOneInASessionAtLevel5(t *testing.T) {
	o, _ := apply(t, New(testSettings()), "raise 5; acquire k1 a ttl=9; txn a a.token=1 a.release=1 a.acquire=k2 a.session=s")
	if o.Code != Invalid || !strings.Contains(o.Detail, "before cluster version 6") {
		t.Errorf("got code %d (%s), want Invalid because of the version", o.Code, o.Detail)
	}
}

// Level 5 checks the size of a tree before it looks for a blocker, and has another code for it.
func TestTooLargeTreeIsTooManyLocksAtLevel5(t *testing.T) {
	if testing.Short() {
		t.Skip("needs 32,769 locks")
	}

	table := New(benchSettings())
	apply(t, table, "raise 5")
	fill(t, table, MaxLocksBelow+1, Granted, func(i int) *command.Acquire { return &command.Acquire{Name: fmt.Sprint("t/", i)} })
	if o, _ := apply(t, table, "acquire a t/ tree=1 ttl=1"); o.Code != TooManyLocks {
		t.Errorf("at level 5: got %s, want TooManyLocks", showOutcome(o))
	}
	if o, _ := apply(t, table, "raise 6; acquire a t/ tree=1 ttl=1"); o.Code != Held {
		t.Errorf("at level 6: got %s, want Held", showOutcome(o))
	}
}
