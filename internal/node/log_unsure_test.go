package node

import (
	"errors"
	"testing"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// TestWhatMayBeDoneIsNotRefused: a command that a leader may have received is told as unknown, and not as refused, when sending
// it again fails: the first copy may be committed yet.
func TestWhatMayBeDoneIsNotRefused(t *testing.T) {
	p := awaited(command.FromAcquire(acquireCmd("db", "a", 0)))
	lost := errors.Join(ErrUnknown, errors.New("the answer is lost"))
	if rest := repeatable([]*proposal{p}, lost); len(rest) != 1 {
		t.Fatal("an acquire is not sent again")
	}
	p.finish(ErrUnavailable)
	if <-p.group.done; !errors.Is(p.err, ErrUnknown) {
		t.Errorf("told %v", p.err)
	}
	var pool groupPool
	pool.put(p.group)

	if p = &pool.get(1).proposals[0]; p.unsure {
		t.Error("a new command is unsure")
	}
	p.finish(ErrUnavailable)
	if <-p.group.done; errors.Is(p.err, ErrUnknown) {
		t.Errorf("told %v", p.err)
	}

	p = awaited(command.FromAcquire(acquireCmd("db", "a", 0)))
	p.unsure, p.out = true, locktable.Outcome{Code: locktable.Granted}
	if p.finish(nil); p.err != nil {
		t.Errorf("told %v", p.err)
	}
}

// A release that was sent again when its session had ended may have been carried out before.
func TestSessionEndsBetweenTwoCopies(t *testing.T) {
	for _, c := range []*command.Command{
		command.FromRelease(&command.Release{Name: "db", Key: keyOf("a"), Session: keyOf("s"), Request: 1}),
		command.FromHandOver(&command.HandOver{Name: "db", Key: keyOf("a"), To: "b", Session: keyOf("s"), Request: 1}),
	} {
		for _, unsure := range []bool{false, true} {
			p := awaited(c)
			p.unsure, p.out = unsure, locktable.Outcome{Code: locktable.NoSession}
			if p.finish(nil); errors.Is(p.err, ErrUnknown) != unsure {
				t.Errorf("%v, perhaps received before: %v; told %v", c, unsure, p.err)
			}
		}
	}
}
