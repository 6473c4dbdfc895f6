package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"
)

var errOutOfMemory = errors.New("a process exceeded its memory")

// A peakMeter follows the peak resident memory of processes. The kernel records the peaks, so only
// what a process adds within the last meterInterval of its life can be missed.
type peakMeter struct {
	mu        sync.Mutex
	processes []int // their IDs
}

const meterInterval = 50 * time.Millisecond

func (m *peakMeter) add(process *os.Process) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.processes = append(m.processes, process.Pid)
}

// measure returns the highest peak of any process while work runs, in MiB. If that exceeds limit, it
// cancels work and returns errOutOfMemory.
func (m *peakMeter) measure(ctx context.Context, limit int, work func(context.Context) error) (peak int, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- work(ctx) }()

	for running := true; running; {
		select {
		case err = <-done:
			running = false
		case <-time.After(meterInterval):
		}

		peak = max(peak, m.takePeak())
		if peak > limit {
			cancel()
			err = errOutOfMemory
		}
	}
	return peak, err
}

// takePeak returns the highest peak since the previous call, and forgets processes that have exited.
func (m *peakMeter) takePeak() (mebibytes int) {
	m.mu.Lock()
	defer m.mu.Unlock()

	var running []int
	for _, pid := range m.processes {
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
		_, field, _ := strings.Cut(string(status), "VmHWM:")
		var kibibytes int
		if _, err := fmt.Sscan(field, &kibibytes); err != nil {
			continue
		}
		running = append(running, pid)
		mebibytes = max(mebibytes, kibibytes>>10)

		// This resets the peak; see proc_pid_clear_refs(5). If it fails, later peaks are too high.
		_ = os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", pid), []byte("5"), 0)
	}
	m.processes = running
	return mebibytes
}
