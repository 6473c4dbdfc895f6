package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// tick is the unit of CPU time in /proc.
const tick = 10 * time.Millisecond

// stat holds fields of /proc/PID/stat; see proc(5).
type stat struct {
	pid, parent int
	cpu         time.Duration // including children that have exited
}

func readStat(path string) (stat, bool) {
	text, err := os.ReadFile(path)
	if err != nil {
		return stat{}, false // the process has just exited
	}
	pid, _, _ := strings.Cut(string(text), " ")
	_, afterName, _ := strings.CutLast(string(text), ")")
	fields := strings.Fields(afterName)
	var n [7]int
	for i, field := range []string{pid, fields[1], fields[11], fields[12], fields[13], fields[14], fields[17]} {
		if n[i], err = strconv.Atoi(field); err != nil {
			return stat{}, false
		}
	}
	s := stat{n[0], n[1], time.Duration(n[2]+n[3]+n[4]+n[5]) * tick}
	if exact, ok := schedStat(filepath.Dir(path)); ok && n[6] == 1 {
		s.cpu = exact + time.Duration(n[4]+n[5])*tick
	}
	return s, true
}

// schedStat returns the exact CPU time of a thread, or of a process's main thread. With one process
// per connection, the errors from rounding each to whole ticks would add up.
func schedStat(process string) (time.Duration, bool) {
	text, err := os.ReadFile(process + "/schedstat")
	if err != nil {
		return 0, false
	}
	first, _, _ := strings.Cut(string(text), " ")
	ns, err := strconv.ParseInt(first, 10, 64)
	return time.Duration(ns), err == nil
}

// processTree returns the system's processes and all their descendants.
func (h *host) processTree() []stat {
	children := map[int][]stat{}
	var processTree []stat
	mine := map[int]bool{}
	for _, cmd := range h.procs {
		mine[cmd.Process.Pid] = true
	}
	paths, _ := filepath.Glob("/proc/[0-9]*/stat")
	for _, path := range paths {
		if s, ok := readStat(path); ok {
			children[s.parent] = append(children[s.parent], s)
			if mine[s.pid] {
				processTree = append(processTree, s)
			}
		}
	}
	for i := 0; i < len(processTree); i++ {
		processTree = append(processTree, children[processTree[i].pid]...)
	}
	return processTree
}

// cpu returns the servers' total CPU time so far.
func (h *host) cpu() (sum time.Duration) {
	for _, s := range h.processTree() {
		sum += s.cpu
	}
	return sum
}

// memory returns the servers' proportional set size in bytes, which counts shared pages once.
func (h *host) memory() (sum int64) {
	for _, s := range h.processTree() {
		sum += proportional(s.pid)
	}
	return sum
}

func proportional(pid int) int64 {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/smaps_rollup", pid))
	for line := range strings.Lines(string(text)) {
		if fields := strings.Fields(line); len(fields) > 1 && fields[0] == "Pss:" {
			n, _ := strconv.ParseInt(fields[1], 10, 64)
			return n * 1024
		}
	}
	return 0
}

// ownCPU returns the CPU time of this process, which runs the clients.
func ownCPU() time.Duration {
	var r syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &r)
	return time.Duration(r.Utime.Nano() + r.Stime.Nano())
}
