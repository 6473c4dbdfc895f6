package locktable

import (
	"testing"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

func TestSessionMustWaitOnlyForWhatItCannotGetNow(t *testing.T) {
	table := newTable(testSettings())
	apply(t, table, "session open s ttl=9; acquire k1 own session=s; acquire k2 pool session=s slots=1; acquire k3 other ttl=9")

	for name, c := range map[string]struct {
		lock  string
		slots uint32
		want  bool
	}{
		"a new lock":             {"new", 0, false},
		"its own lock":           {"own", 0, false},
		"its own full semaphore": {"pool", 1, true},
		"another client's lock":  {"other", 0, true},
	} {
		cmd := &command.Acquire{Name: c.lock, Slots: c.slots, Key: pad("k4"), Session: pad("s"), Wait: -1}
		if got := table.MustWait(cmd); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
