package journal

import (
	"fmt"
	"slices"
	"testing"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// A reader of other names is not woken, and later skips the events that have passed meanwhile.
func TestEventsWakeOnlyMatchingSubscribers(t *testing.T) {
	var j Journal
	j.Reset(0)
	start := j.End()
	waits := map[string]*subscription{}
	for _, a := range []NameFilter{{Name: "db"}, {Name: "db/1"}, {Name: "db/1", Prefix: true}, {Name: "web/", Prefix: true}, allNames} {
		_, _, w, err := j.read(start, 10, a, anyEvent)
		if err != nil || w == nil {
			t.Fatal(w, err)
		}
		waits[fmt.Sprint(a.Name, a.Prefix)] = w
	}
	woken := func() (names []string) {
		for name, w := range waits {
			select {
			case <-w.woken:
				names = append(names, name)
				delete(waits, name)
			default:
			}
		}
		slices.Sort(names)
		return names
	}
	note := func(index uint64, names ...string) {
		var events []locktable.Event
		for _, name := range names {
			events = append(events, locktable.Event{Lock: name})
		}
		j.Append(index, 0, 0, events)
	}
	all := waits["true"]
	note(1, "other", "db")
	if got := woken(); !slices.Equal(got, []string{"dbfalse", "true"}) {
		t.Errorf("an event on db wakes %q", got)
	}
	if next := j.unsubscribe(all, start); next != (ID{Index: 1, N: 0}) {
		t.Errorf("the reader resumes after %v", next)
	}
	for index := range uint64(2 * maxEvents) {
		note(index+2, "other")
	}
	if got := woken(); len(got) != 0 {
		t.Errorf("events on other locks wake %q", got)
	}
	end := j.End()
	note(end.Index+1, "other", "db/12")
	one := waits["db/1true"]
	if got := woken(); !slices.Equal(got, []string{"db/1true"}) {
		t.Errorf("an event on db/12 wakes %q", got)
	}
	// The reader's original position has long been overwritten.
	if got, _, _, err := j.read(j.unsubscribe(one, start), 10, one.filter, anyEvent); err != nil || len(got) != 1 || got[0].Lock != "db/12" {
		t.Errorf("got %v, %v", got, err)
	}
	if next := j.unsubscribe(waits["web/true"], start); next != j.End() {
		t.Errorf("a reader that was not woken resumes after %v", next)
	}
	j.Reset(1 << 40)
	if got := woken(); !slices.Equal(got, []string{"db/1false"}) {
		t.Errorf("a reset wakes %q", got)
	}
	if n := len(j.subscribers.byFilter) + len(j.subscribers.prefixLengths); n != 0 {
		t.Errorf("%d subscriptions are left", n)
	}
}
