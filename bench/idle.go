package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// idleSystems are the systems whose cost without clients is measured.
var idleSystems = []string{productionName, etcdName}

// An idle server does so little that its measurement takes this many times as long as the others.
const idleStretch = 3

// idleRun is one measurement of a system without clients.
type idleRun struct {
	CPU     float64 `json:"cpu_ms"`  // per second
	WakeUps float64 `json:"wakeups"` // per second
}

// idle measures what the servers use while nobody is connected to them.
func (b *bench) idle(ctx context.Context) idleRun {
	pause(ctx, b.time) // until the work of starting is over
	before, begun := b.host.threads(), time.Now()
	pause(ctx, idleStretch*b.time)
	return idleBetween(before, b.host.threads(), time.Since(begun))
}

// threadUsage is what a thread has used since it started.
type threadUsage struct {
	cpu     time.Duration
	wakeUps int64
}

// idleBetween returns the rates between two readings. Threads that have exited are left out.
func idleBetween(before, after map[string]threadUsage, took time.Duration) (run idleRun) {
	for thread, now := range after {
		run.CPU += milliseconds(int64(now.cpu-before[thread].cpu)) / took.Seconds()
		run.WakeUps += float64(now.wakeUps-before[thread].wakeUps) / took.Seconds()
	}
	return run
}

// threads returns the usage of each thread of the servers, by its directory in /proc. The CPU time
// of a whole process is too coarse here, because it is counted in ticks.
func (h *host) threads() map[string]threadUsage {
	all := map[string]threadUsage{}
	for _, process := range h.processTree() {
		dirs, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*", process.pid))
		for _, dir := range dirs {
			if cpu, ok := schedStat(dir); ok {
				all[dir] = threadUsage{cpu, voluntarySwitches(dir)}
			}
		}
	}
	return all
}

// voluntarySwitches returns how often a thread has gone to sleep.
func voluntarySwitches(dir string) int64 {
	text, _ := os.ReadFile(dir + "/status")
	for line := range strings.Lines(string(text)) {
		if value, ok := strings.CutPrefix(line, "voluntary_ctxt_switches:"); ok {
			n, _ := strconv.ParseInt(strings.TrimSpace(value), 10, 64)
			return n
		}
	}
	return 0
}

// idleFigures returns the CPU time and the wake-ups of each round.
func (s *systemResult) idleFigures() (cpu, wakeUps figures) {
	for _, run := range s.Idle {
		cpu, wakeUps = append(cpu, run.CPU), append(wakeUps, run.WakeUps)
	}
	return cpu, wakeUps
}

// idleTable compares the cost of idle clusters, if the run has measured both.
func (r *results) idleTable(p printer) {
	ours, theirs := r.system(productionName), r.system(etcdName)
	if len(ours.Idle) == 0 || len(theirs.Idle) == 0 {
		return
	}
	ourCPU, ourWakeUps := ours.idleFigures()
	theirCPU, theirWakeUps := theirs.idleFigures()
	p("### Idle cost\n")
	p("All three nodes together, without clients, for %g s. A wake-up is a voluntary context switch of any thread. Lower is better.\n", idleStretch*r.Seconds)
	p("| System | Server CPU, ms per second | Wake-ups/s |\n|---|---|---|")
	p("| %s | %s | %s |", ours.title(), ourCPU.withRange(), ourWakeUps.withRange())
	p("| %s | %s | %s |", theirs.title(), theirCPU.withRange(), theirWakeUps.withRange())
	p("| Ratio, round by round | %s | %s |\n", ratiosByRound(ourCPU, theirCPU).withRange(), ratiosByRound(ourWakeUps, theirWakeUps).withRange())
}
