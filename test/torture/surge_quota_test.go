//go:build linux && torture

package torture

import (
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// quotaPeriod is the period of a container's CPU quota.
const quotaPeriod = 100 * time.Millisecond

// limitCPU imitates a CPU quota, without a cgroup, until the process exits. Once the process has
// used its share of a period, it is stopped until the next one. An overrun is carried over, and
// unused time is not.
func limitCPU(p *process, cores float64) {
	share := time.Duration(cores * float64(quotaPeriod))
	allowed := cpuClock(p)

	// Signals fail only if the process has exited, which ends the loop.
	for !p.IsGone() {
		periodEnd := time.Now().Add(quotaPeriod)
		allowed = min(allowed, cpuClock(p)) + share

		if cpuClock(p) < allowed {
			_ = p.Signal(syscall.SIGCONT)
		}
		for cpuClock(p) < allowed && time.Now().Before(periodEnd) {
			time.Sleep(2 * time.Millisecond)
		}

		if time.Now().Before(periodEnd) {
			_ = p.Signal(syscall.SIGSTOP)
			time.Sleep(time.Until(periodEnd))
		}
	}
}

// cpuClock returns the CPU time of a process, or 0 if it has exited. The times in /proc advance in
// steps of 10 ms, which is too coarse for a quota.
func cpuClock(p *process) time.Duration {
	pid, err := p.Pid()
	if err != nil {
		return 0
	}

	clock := int32(^pid<<3 | 2) // as from clock_getcpuclockid(3)
	var used unix.Timespec
	if unix.ClockGettime(clock, &used) != nil {
		return 0
	}
	return time.Duration(used.Nano())
}
