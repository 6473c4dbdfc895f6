package locktable

import (
	"fmt"
	"testing"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// A server limit rejects only what would add to the resource that it limits.
func TestRequestAtAServerLimit(t *testing.T) {
	const (
		twoSessions = "txn a b a.acquire=k1 a.session=s1 b.acquire=k2 b.session=s2"
		runningJob  = "calendar at=100; task claim k job ttl=60 every=100 from=100 to=200"
	)
	for name, c := range map[string]struct {
		setup, limit, request string
		want                  Code
	}{
		"reentry beside a full queue": {
			"session open s ttl=9; acquire a db session=s; acquire w db ttl=9 wait=9",
			"max-waiters=1", "acquire b db session=s", Granted,
		},
		"release with too many sessions": {twoSessions, "max-sessions=1", "txn a a.token=1 a.release=1", Done},
		"release with too many claims":   {twoSessions, "max-claims=1", "txn a a.token=1 a.release=1", Done},
		"acquires beyond the claims":     {"", "max-claims=1", twoSessions, TooManyKeys},
		"reentry in a full session": {
			twoSessions, "max-keys=1", "txn a a.token=1 a.acquire=k3 a.session=s1", TooManyKeys,
		},
		"replacement that needs no more text": {
			"txn a a.acquire=k1 a.metadata=old",
			"max-text=4", "txn a a.token=1 a.release=1 a.acquire=k2 a.metadata=new", Done,
		},
		// The name takes 1 byte, and the identity 4 in both the lease and the session.
		"session whose owner fits":         {"", "max-text=9", "txn a identity=web a.acquire=k a.session=s", Done},
		"session whose owner does not fit": {"", "max-text=8", "txn a identity=web a.acquire=k a.session=s", TooMuchText},
		"pause whose owner does not fit":   {runningJob, "max-text=1", "task pause job owner=ann", TooMuchText},
	} {
		t.Run(name, func(t *testing.T) {
			o, _ := apply(t, newTable(testSettings()), c.setup, "configure "+c.limit, c.request)
			if o.Code != c.want {
				t.Errorf("got code %d (%s), want %d", o.Code, o.Detail, c.want)
			}
		})
	}
}

func TestOnlyTheQueueOfATreeIsLimitedToMaxTreeWaiters(t *testing.T) {
	table := newTable(DefaultSettings())
	apply(t, table, "session open s ttl=9; acquire a t/ tree=1 session=s; acquire b db ttl=9")
	fill(t, table, 1000, Waiting, func(int) *command.Acquire { return &command.Acquire{Name: "t/", Tree: true, Wait: -1} })
	fill(t, table, 1000, Waiting, func(int) *command.Acquire { return &command.Acquire{Name: "db", Wait: -1} })

	if o, _ := apply(t, table, "acquire c t/ tree=1 ttl=9 wait=9"); o.Code != TooManyWaiters {
		t.Errorf("a waiter for the tree: got %s, want TooManyWaiters", showOutcome(o))
	}
	if o, _ := apply(t, table, "acquire c t/ tree=1 session=s"); o.Code != Granted {
		t.Errorf("a reentry of the tree: got %s, want Granted", showOutcome(o))
	}
	if o, _ := apply(t, table, "acquire d db ttl=9 wait=9"); o.Code != Waiting || o.Position != 1001 {
		t.Errorf("a waiter for an ordinary lock: got %s, want Waiting at position 1001", showOutcome(o))
	}
}

// Sets share a semaphore as they share a lock in shared mode. Exclusive sets take turns, and a
// single lock is no set.
func TestFanOutLimitsOnlySetsThatShareALock(t *testing.T) {
	if testing.Short() {
		t.Skip("needs 160,000 leases")
	}

	for name, c := range map[string]struct {
		mode     Mode
		slots    uint32
		requests map[string]Code
	}{
		"shared lock": {Shared, 0, map[string]Code{
			"acquire a set=000:shared,x ttl=9 wait=9": TooManyHolders,
			"acquire b set=001,y ttl=9 wait=9":        Waiting,
			"acquire c 002 shared ttl=9":              Granted,
		}},
		"semaphore": {Exclusive, 100, map[string]Code{
			"acquire a set=000:100,x ttl=9 wait=9": TooManyHolders,
			"acquire c 002 slots=100 ttl=9":        Granted,
		}},
	} {
		t.Run(name, func(t *testing.T) {
			settings := DefaultSettings()
			settings.MaxSet = 1000
			var set []*command.SetMember
			for i := range 1000 {
				set = append(set, &command.SetMember{Name: fmt.Sprintf("%03d", i), Mode: c.mode, Slots: c.slots})
			}

			// Level 4 has no such limit, so the locks can start above it.
			table := New(settings)
			apply(t, table, "raise 4")
			fill(t, table, MaxFanOut/1000+1, Granted, func(int) *command.Acquire { return &command.Acquire{Set: set} })
			table.raiseLevel(command.Version)

			for request, want := range c.requests {
				if o, _ := apply(t, table, request); o.Code != want {
					t.Errorf("%s: got code %d (%s), want %d", request, o.Code, o.Detail, want)
				}
			}
		})
	}
}
