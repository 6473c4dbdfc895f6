package simulation

import (
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// A follower has a batch in flight for about a millisecond, which faults at random times seldom hit.
// The connection of a forwarded batch therefore also breaks by itself.

// forwardFault says when the connection of a forwarded batch breaks.
type forwardFault int

const (
	noForwardFault forwardFault = iota
	breaksBeforeRequest
	breaksDuringRequest // the leader still gets the batch, and works on it
	breaksAfterResponse
)

// The longest time that a request travels after its connection has broken.
const longestStraggle = 100 * time.Millisecond

// isForward reports whether an encoded request forwards commands.
func isForward(request []byte) bool {
	req, err := command.DecodeRequest(request)
	return err == nil && req.GetForward() != nil
}

// drawForwardFault decides what happens to a forwarded batch. A node that has just been elected could
// call itself, and such a call is always held back.
func (w *world) drawForwardFault(from, to string) forwardFault {
	if from == to {
		return breaksDuringRequest
	}
	if w.intN(1000) >= w.opts.brokenForwards {
		return noForwardFault
	}
	w.count.add("broken forwards", 1)
	return []forwardFault{breaksBeforeRequest, breaksDuringRequest, breaksAfterResponse}[w.intN(3)]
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
// makes up. A fifth of the forwarded batches lose their connection, while leaders come and go.
func TestBrokenForwards(t *testing.T) {
	all, _ := runSeeds(t, runs{seeds: 10, length: time.Minute}, runs{seeds: 1, length: 8 * time.Second}, forwardOptionsOf)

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
