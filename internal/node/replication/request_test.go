package replication

import (
	"errors"
	"testing"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node/nodeerr"
)

// TestWhatMayBeDoneIsNotRefused: a command that a leader may have received is told as unknown, and not as refused, when sending
// it again fails: the first copy may be committed yet.
func TestWhatMayBeDoneIsNotRefused(t *testing.T) {
	p := awaited(command.FromAcquire(&command.Acquire{Name: "db", Key: "a"}))
	lost := errors.Join(nodeerr.ErrUnknown, errors.New("the answer is lost"))
	if rest := keepResendable([]*request{p}, lost); len(rest) != 1 {
		t.Fatal("an acquire is not sent again")
	}
	p.finish(nodeerr.ErrUnavailable)
	if <-p.group.done; !errors.Is(p.err, nodeerr.ErrUnknown) {
		t.Errorf("told %v", p.err)
	}
	var pool groupPool
	pool.put(p.group)

	if p = &pool.get(1).requests[0]; p.maybeReceived {
		t.Error("a new command is unsure")
	}
	p.finish(nodeerr.ErrUnavailable)
	if <-p.group.done; errors.Is(p.err, nodeerr.ErrUnknown) {
		t.Errorf("told %v", p.err)
	}

	p = awaited(command.FromAcquire(&command.Acquire{Name: "db", Key: "a"}))
	p.maybeReceived, p.out = true, locktable.Outcome{Code: locktable.Granted}
	if p.finish(nil); p.err != nil {
		t.Errorf("told %v", p.err)
	}
}

// A release that was sent again when its session had ended may have been carried out before.
func TestSessionEndsBetweenTwoCopies(t *testing.T) {
	for _, c := range []*command.Command{
		command.FromRelease(&command.Release{Name: "db", Key: "a", Session: "s", Request: 1}),
		command.FromHandOver(&command.HandOver{Name: "db", Key: "a", To: "b", Session: "s", Request: 1}),
	} {
		for _, unsure := range []bool{false, true} {
			p := awaited(c)
			p.maybeReceived, p.out = unsure, locktable.Outcome{Code: locktable.NoSession}
			if p.finish(nil); errors.Is(p.err, nodeerr.ErrUnknown) != unsure {
				t.Errorf("%v, perhaps received before: %v; told %v", c, unsure, p.err)
			}
		}
	}
}
