//go:build linux || darwin

package supervise

import (
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// If a process group is stopped and immediately continued, a process can remain stopped. A signal
// to a group also reaches a child that is just being forked, but Linux omits SIGCONT if the parent
// does not catch it. Other programs clean up before they stop themselves, and so stop after the
// SIGCONT. No shell would continue such a process, so the guardian scans for them after each
// SIGCONT. The scans find nothing on macOS, where the process list does not mark stopped processes
// (fromKernel).

const (
	firstScanDelay = 5 * time.Millisecond // the interval doubles after each scan
	maxScanDelay   = 5 * time.Second
)

// stoppedProcs is the state of the scans for stopped processes.
type stoppedProcs struct {
	at      instant // of the next scan; 0 if there is none
	pause   time.Duration
	stopped []process // found by the previous scan
}

// resume continues the command, and starts the scans.
func (g *guard) resume() {
	g.forward(unix.SIGCONT, now())
	g.scan = stoppedProcs{at: now().add(firstScanDelay), pause: firstScanDelay}
}

// resumeStopped continues processes that two consecutive scans have found stopped. If the whole
// command had been stopped, the guardian would have noticed in between, and cancelled the scans.
func (g *guard) resumeStopped(t instant) {
	if g.scan.at == 0 || t < g.scan.at {
		return
	}
	if g.ended || g.stage != running || g.scan.pause > maxScanDelay {
		g.scan = stoppedProcs{}
		return
	}

	var stopped []process
	for _, proc := range g.group() {
		if proc.state != 'T' {
			continue
		}
		stopped = append(stopped, proc)
		if slices.ContainsFunc(g.scan.stopped, func(earlier process) bool {
			return earlier.pid == proc.pid && earlier.start == proc.start
		}) {
			_ = signalProcess(proc, unix.SIGCONT)
		}
	}

	pause := 2 * g.scan.pause
	g.scan = stoppedProcs{at: t.add(pause), pause: pause, stopped: stopped}
}
