//go:build linux && !race

package counts

import (
	"math"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

const tracedCycles = 100

func TestSystemCalls(t *testing.T) {
	if reason := harness.CannotTrace(); reason != "" {
		prereq.Missing(t, reason)
	}
	program := harness.Binary(t)
	t.Run("volatile", func(t *testing.T) {
		tr := trace(t, program, "--volatile")
		tr.cycles()
		tr.stop(t)
		calls := tr.during(t, "cycles")
		checkSocket(t, calls)
		otherCalls.check(t, fewest(calls, func(c call) bool { return !c.toSocket() }))
	})
	t.Run("durable", func(t *testing.T) {
		tr := trace(t, program, "--data-dir", filepath.Join(t.TempDir(), "data"))
		tr.cycles()
		stay := func() { <-time.After(idle) }
		tr.mark("idle", stay)
		if key := tr.c.get([]byte("/getLock/held/3600")); len(key) != harness.KeyLength {
			t.Fatalf("not granted: %s", key)
		}
		tr.mark("held", stay)
		tr.stop(t)
		checkSocket(t, tr.during(t, "cycles"))
		checkLog(t, tr.during(t, "cycles"))
		checkIdle(t, tr)
	})
}

// idle is how long an idle server is observed.
const idle = 1500 * time.Millisecond

func (tr *traced) cycles() {
	p := newCycles(tr.c, 1)
	p.acquire()
	p.release() // warm up: the first request loads the settings
	tr.mark("cycles", func() {
		for range tracedCycles {
			p.acquire()
			p.release()
		}
	})
}

// checkSocket checks the system calls on the client's connection during acquire/release cycles.
func checkSocket(t *testing.T, calls []call) {
	t.Helper()
	// The range includes the response to the first marker and the read of the second.
	const requests = 2*tracedCycles + 1
	found := count(calls, func(c call) bool { return c.toSocket() && c.isRead() && c.result > 0 })
	wrote := count(calls, func(c call) bool { return c.toSocket() && !c.isRead() })
	// One read returns the request. Another may have read its first byte ahead.
	requestReads.check(t, fewest(calls, func(c call) bool { return c.toSocket() && c.isRead() }))
	requestWrites.check(t, wrote/requests)
	if found < requests || wrote < requests {
		t.Errorf("%v reads and %v writes of %v requests: the trace is incomplete", found, wrote, requests)
	}
}

// fewest returns the matching calls per request in the quietest window of requests. A loaded
// machine adds calls: reads that find no data yet, and the runtime's own.
func fewest(calls []call, match func(call) bool) float64 {
	const window = 4 // requests
	each := []float64{0}
	for _, c := range calls {
		if match(c) {
			each[len(each)-1]++
		}
		if c.toSocket() && !c.isRead() { // the response
			each = append(each, 0)
		}
	}
	fewest := math.Inf(1)
	for part := range slices.Chunk(each[:len(each)-len(each)%window], window) {
		sum := 0.0
		for _, n := range part {
			sum += n
		}
		fewest = min(fewest, sum/window)
	}
	return fewest
}

// checkLog checks the WAL writes of sequential acquire/release cycles. It allows for one clock tick
// entry per second.
func checkLog(t *testing.T, calls []call) {
	t.Helper()
	writes := count(calls, func(c call) bool { return c.toLog() && c.name == "pwrite64" })
	syncs := count(calls, func(c call) bool { return c.toLog() && c.isSync() })
	entrySyncs.check(t, syncs/writes)
	if ticks := seconds(calls) + 1; writes < 2*tracedCycles || writes > 2*tracedCycles+ticks {
		t.Errorf("%v writes to the log for %v commands, and %v ticks at most", writes, 2*tracedCycles, ticks)
	}
	size := 0.0
	for _, c := range calls {
		if c.toLog() && c.name == "pwrite64" {
			size += float64(c.result)
		}
	}
	entryWritten.check(t, size/writes)
}

func checkIdle(t *testing.T, tr *traced) {
	t.Helper()
	syncs := func(c call) bool { return c.toLog() && c.isSync() }
	idleSyncs.check(t, count(tr.during(t, "idle"), syncs))
	held := tr.during(t, "held")
	tickSyncs.check(t, count(held, syncs)/(seconds(held)+1))
}

// seconds returns the whole seconds between the first and the last call.
func seconds(calls []call) float64 { return math.Floor(calls[len(calls)-1].at - calls[0].at) }
