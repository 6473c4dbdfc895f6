package locktable

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// The outcome of a set that timed out describes the lock that blocked it, and nothing of the others.
func TestTimeoutNamesTheLockThatBlocked(t *testing.T) {
	for name, c := range map[string]struct {
		setup, request, want string
		holders              int
		blockedBy            bool
	}{
		"held":                   {"acquire h b ttl=9", "set=a,b", "b", 1, false},
		"beside a rate limit":    {"limit a 9 per=60; acquire h b ttl=9", "set=a,b", "b", 1, false},
		"beside a shared holder": {"acquire r a shared ttl=9; acquire h b ttl=9", "set=a:shared,b", "b", 1, false},
		"behind a waiter":        {"acquire h c ttl=9; acquire w set=b,c ttl=9 wait=9", "set=a,b", "b", 0, false},
		"paused":                 {"limit b pause", "set=a,b", "b", 0, false},
		"below a tree":           {"acquire t b/ tree=1 ttl=9", "set=a,b/x", "b/x", 0, true},
		"held, before a tree":    {"acquire h a ttl=9; acquire t b/ tree=1 ttl=9", "set=a,b/x", "a", 1, false},
		"in a pool":              {"acquire h set=b,c ttl=9", "set=a,b,c needed=2", "b", 1, false},
	} {
		table := newTable(testSettings())
		apply(t, table, c.setup+"; acquire k ttl=9 wait=1 "+c.request)
		_, events := table.Apply(Time(time.Second), nil)
		o := WaitOutcome(table.Now(), events[slices.IndexFunc(events, func(e Event) bool { return e.Kind == EventTimedOut }):])
		if o.Code != Held || o.Names != c.want || o.Holder.Holders != c.holders || (o.BlockedBy != nil) != c.blockedBy {
			t.Errorf("%s: got %+v with %+v, want Held on %q", name, o, o.Holder, c.want)
		}
	}
}

// A client must get the same response whether it has waited for its grant, or retries afterwards.
func TestGrantAfterAWaitMatchesItsRetry(t *testing.T) {
	for name, request := range map[string]string{
		"lock":    "db",
		"permits": "sem slots=3 take=2",
		"set":     "set=db,sem:2of3",
	} {
		t.Run(name, func(t *testing.T) {
			table := newTable(testSettings())
			request = "acquire k " + request + " ttl=9 wait=9"
			apply(t, table, "acquire h set=db,sem:3of3 ttl=1", request)
			_, events := table.Apply(Time(time.Second), nil)
			first := slices.IndexFunc(events, func(e Event) bool { return e.Kind == EventGranted })
			got := WaitOutcome(table.Now(), events[first:])

			want, _ := apply(t, table, request)
			want.Names = got.Names // only a pool's retry lists its locks
			if want.Code != Granted || !reflect.DeepEqual(got, want) {
				t.Errorf("after the wait: %+v\nafter the retry: %+v", got, want)
			}
		})
	}
}

func TestTimeoutHasTheExpectedWait(t *testing.T) {
	table := newTable(testSettings())
	apply(t, table, "acquire h api slots=1 per=60 ttl=9; acquire k api slots=1 per=60 ttl=9 wait=1")
	_, events := table.Apply(Time(time.Second), nil)
	if o := WaitOutcome(table.Now(), events); o.Code != Held || o.Expected != 59*time.Second {
		t.Errorf("got %s, want Held with an expected wait of 59s", showOutcome(o))
	}
}

// A superseded set has one event, and the next one is about another client.
func TestWaitOutcomeIgnoresTheEventsOfOtherKeys(t *testing.T) {
	table := newTable(testSettings())
	apply(t, table, "acquire h a ttl=9; acquire other x ttl=9; acquire k set=a,b ttl=9 wait=9 request-id=1")
	_, events := table.Apply(0, parseEntry(table, "acquire k set=a,b ttl=9 wait=9 request-id=2; break x token=2 reason=private"))
	if o := WaitOutcome(0, events); len(events) != 2 || o.Code != Cancelled || o.Detail != "" {
		t.Errorf("got code %d (%s) from %d events, want Cancelled from 2", o.Code, o.Detail, len(events))
	}
}

// The estimate for a new waiter counts all earlier waiters, even beyond CountedPositions.
func TestExpectedWaitAtTheEndOfALongQueue(t *testing.T) {
	table := newTable(benchSettings())
	apply(t, table, "acquire past db ttl=1")
	table.Apply(Time(time.Second), nil)
	apply(t, table, "acquire holder db ttl=60")

	var waiters []*command.Command
	for i := range 1200 {
		waiters = append(waiters, acquireCommand("db", benchKey(i), time.Hour))
	}
	outcomes, _ := table.Apply(table.Now(), waiters)

	if last := outcomes[1199]; last.Code != Waiting || last.Expected != 1200*time.Second {
		t.Errorf("got %s, want Waiting with an expected wait of 1200s", showOutcome(last))
	}
}
