package main

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	quotaPeriod = 100 * time.Millisecond // as for a container
	// quotaShare is so small that two cores suffice to generate five times a cluster's capacity.
	quotaShare = quotaPeriod / 10
)

// limitCPU imitates a CPU quota for each server, without a cgroup, until lift is called. Separate
// processes enforce it, because among the goroutines of a flood the signals would be late.
func (h *host) limitCPU(ctx context.Context) (lift func(), err error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}

	var enforcers []*exec.Cmd
	lift = func() {
		for i, enforcer := range enforcers {
			_ = enforcer.Process.Kill()
			_ = enforcer.Wait()
			_ = h.procs[i].Process.Signal(syscall.SIGCONT)
		}
	}

	for _, server := range h.procs {
		enforcer := exec.CommandContext(ctx, self, "-quota", strconv.Itoa(server.Process.Pid))
		enforcer.Stderr = os.Stderr
		if err := enforcer.Start(); err != nil {
			lift()
			return nil, err
		}
		enforcers = append(enforcers, enforcer)
		pause(ctx, quotaPeriod/3) // the periods of different machines are not in phase
	}
	return lift, nil
}

// enforceQuota is the helper process of limitCPU. Once the server has used its share of a period, it
// is stopped until the next one. An overrun is carried over, and unused time is not.
func enforceQuota(ctx context.Context, o *options) error {
	server, err := os.FindProcess(o.quota)
	if err != nil {
		return err
	}

	// The times in /proc advance in steps of 10 ms, which is too coarse for a quota.
	clock := int32(^server.Pid<<3 | 2) // as from clock_getcpuclockid(3)
	var clockErr error
	used := func() time.Duration {
		var reading unix.Timespec
		clockErr = unix.ClockGettime(clock, &reading)
		return time.Duration(reading.Nano())
	}

	allowed := used()
	for periodEnd := time.Now(); ctx.Err() == nil && clockErr == nil; time.Sleep(time.Until(periodEnd)) {
		periodEnd = periodEnd.Add(quotaPeriod)
		allowed = min(allowed, used()) + quotaShare
		if used() < allowed {
			_ = server.Signal(syscall.SIGCONT)
		}

		for used() < allowed && time.Now().Before(periodEnd) {
			time.Sleep(time.Millisecond)
		}
		if used() >= allowed {
			_ = server.Signal(syscall.SIGSTOP)
		}
	}
	return errors.Join(clockErr, server.Signal(syscall.SIGCONT))
}
