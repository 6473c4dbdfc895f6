package simulation

import (
	"sync"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// A follower has a batch in flight for about a millisecond, which faults at random times seldom hit.
// The connection of a forwarded batch therefore also breaks by itself.
//
// The checks of L1 and L2 do not excuse these breaks, and allow a request one second. On a LAN, that is
// enough for many breaks in a row, so each message is drawn separately. At a distance, the recovery from
// one break takes about a dozen round trips, so a request can outlast only one. A busy follower also sends
// many parts in each round trip, and a draw for each would multiply the breaks. There, a connection
// breaks by time, and never again before the follower has recovered.

// forwardFault says when the connection of a forwarded batch breaks.
type forwardFault int

const (
	noForwardFault forwardFault = iota
	breaksBeforeRequest
	breaksDuringRequest // the leader still gets the batch, and works on it
	breaksAfterResponse
)

const (
	// The longest time that a request travels after its connection has broken.
	longestStraggle = 100 * time.Millisecond
	// The shortest time between two breaks at a distant follower.
	shortestBreakInterval = 2 * time.Second
)

// breakSchedule says when the connections of distant followers break.
type breakSchedule struct {
	mu   sync.Mutex           // guards next
	next map[string]time.Time // by the follower's address
}

// forwardIn returns the commands that an encoded request forwards, or nil.
func forwardIn(request []byte) *command.Forward {
	req, err := command.DecodeRequest(request)
	if err != nil {
		return nil
	}
	return req.GetForward()
}

// drawForwardFault decides what happens to a forwarded batch. A node that has just been elected could
// call itself, and such a call is always held back.
func (w *world) drawForwardFault(from, to string) forwardFault {
	if from == to {
		return breaksDuringRequest
	}
	if !w.breaksNow(from) {
		return noForwardFault
	}
	w.count.add("broken forwards", 1)
	return []forwardFault{breaksBeforeRequest, breaksDuringRequest, breaksAfterResponse}[w.intN(3)]
}

// breaksNow reports whether the connection of the message that a follower is forwarding breaks.
func (w *world) breaksNow(follower string) bool {
	perThousand := w.opts.brokenForwards
	if perThousand == 0 || !w.opts.layout.isDistant() {
		return w.intN(1000) < perThousand
	}

	w.breaks.mu.Lock()
	defer w.breaks.mu.Unlock()
	if time.Now().Before(w.breaks.next[follower]) {
		return false
	}
	// The average addition is the time between breaks of a follower that forwards ten batches a second.
	addition := w.between(0, 200*time.Second/time.Duration(perThousand))
	w.breaks.next[follower] = time.Now().Add(shortestBreakInterval + addition)
	return true
}

// straggle returns the delay of a request whose connection has broken. Half arrive before their sender
// can send anything else.
func (w *world) straggle() time.Duration {
	if w.intN(2) == 0 {
		return 0
	}
	return w.between(0, longestStraggle)
}

// TestBrokenForwards searches for commands that take effect twice, and for outcomes that a follower
// makes up. On a LAN, a fifth of the forwarded batches lose their connection, while leaders come and go.
func TestBrokenForwards(t *testing.T) {
	all, _ := runSeeds(t, runs{seeds: 10, length: time.Minute}, runs{seeds: 1, length: 8 * time.Second}, forwardOptionsOf)

	if !testing.Short() {
		checkOverlaps(t, all)
	}
	required := []string{"broken forwards", "releases of a shared value"}
	if !testing.Short() && *seedFlag == 0 {
		required = append(required, "batches that span entries", "triggered at "+string(forwardResponse))
	}
	for _, what := range required {
		if all.get(what) == 0 {
			t.Errorf("insufficient coverage: %s never", what)
		}
	}
}

func forwardOptionsOf(seed uint64, length time.Duration) options {
	o := triggeredOptionsOf(seed, length)
	o.workloads = []string{"shared values", "conditionals"}
	o.brokenForwards = 200
	o.lossy = 0 // a lost request would keep its client idle for long
	o.pace = 400 * time.Millisecond
	o.nemesis = (*world).runSpacedEpisodes
	return o
}

// runSpacedEpisodes is like runEpisodes, but leaves the cluster time to serve its clients in between.
func (w *world) runSpacedEpisodes() {
	for time.Sleep(5 * time.Second); time.Now().Before(w.end) && !w.hasFailed(); time.Sleep(5 * time.Second) {
		w.triggeredFaults()
		w.settle()
	}
}
