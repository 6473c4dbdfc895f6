package node

import (
	"testing"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// TestGrantBehindTheEndOfAnEarlierPlace: the end of the first place and the grant of the second one may both come before the node learns of
// the second one. It is the grant that counts, in whatever order they are told.
func TestGrantBehindTheEndOfAnEarlierPlace(t *testing.T) {
	key, _ := locktable.ParseKey(keyOf("a"))
	for _, swapped := range []bool{false, true} {
		w := newWaiters()
		p := &waiter{key: key, requestID: 7}
		w.park(p)
		ends := func() { w.deliver(5, []locktable.Event{{Kind: locktable.EventTimedOut, Key: key, RequestID: 7}}) }
		if !swapped {
			ends()
		}
		w.deliver(7, []locktable.Event{{Kind: locktable.EventGranted, Key: key, RequestID: 7, Token: 3}})
		if swapped { // by the leader first, and then by the log
			ends()
		}
		w.queued(p, 6, func(func(*locktable.Table)) { t.Error("the table was looked at") })
		select {
		case o := <-p.ended:
			if o.Token != 3 {
				t.Errorf("swapped %v: %+v", swapped, o)
			}
		default:
			t.Errorf("swapped %v: the grant was lost", swapped)
		}
	}
}

// TestEndOfAnEarlierPlaceIsNoNews: when the answer of a leader was lost, the acquire is sent to the next one. Had the wait run
// out meanwhile, it got a second place there: the end of the first one must not be told, or the client is told that it got
// nothing and is granted the lock later.
func TestEndOfAnEarlierPlaceIsNoNews(t *testing.T) {
	key, _ := locktable.ParseKey(keyOf("a"))
	ends := func(kind locktable.EventKind) []locktable.Event {
		return []locktable.Event{{Kind: kind, Key: key, RequestID: 7}}
	}
	nobody := func(func(*locktable.Table)) { t.Error("the table was looked at") }
	for _, tt := range []struct {
		kind         locktable.EventKind
		at           locktable.Time
		before, told bool // whether it comes before the node learns of the place
	}{
		{locktable.EventTimedOut, 5, true, false},
		{locktable.EventTimedOut, 5, false, false},
		{locktable.EventTimedOut, 6, true, false},
		{locktable.EventGranted, 5, true, false},
		{locktable.EventGranted, 6, true, true},
		{locktable.EventGranted, 6, false, true},
		{locktable.EventTimedOut, 7, true, true},
		{locktable.EventTimedOut, 7, false, true},
	} {
		w := newWaiters()
		p := &waiter{key: key, requestID: 7}
		w.park(p)
		if tt.before {
			w.deliver(tt.at, ends(tt.kind))
		}
		w.queued(p, 6, nobody)
		if !tt.before {
			w.deliver(tt.at, ends(tt.kind))
		}
		if told := len(p.ended) > 0; told != tt.told {
			t.Errorf("%+v: told %v", tt, told)
		}
	}
}

// TestGrantOfSeveralLocksIsOneAnswer: whoever learns of its place only after the grant is told all locks, not the last one.
func TestGrantOfSeveralLocksIsOneAnswer(t *testing.T) {
	key, _ := locktable.ParseKey(keyOf("a"))
	w := newWaiters()
	p := &waiter{key: key, requestID: 7}
	w.park(p)
	grant := func(lock string) locktable.Event {
		return locktable.Event{Kind: locktable.EventGranted, Lock: lock, Key: key, RequestID: 7, Token: 3, Set: 2}
	}
	w.deliver(7, []locktable.Event{grant("x"), grant("y")})
	w.queued(p, 6, func(func(*locktable.Table)) { t.Error("the table was looked at") })
	if o := <-p.ended; o.Locks != locktable.JoinNames([]string{"x", "y"}) {
		t.Errorf("it was told %q", o.Locks)
	}
}
