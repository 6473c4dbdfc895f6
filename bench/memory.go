package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
)

// memoryLimits are the server limits that a node with a given amount of memory should survive.
type memoryLimits struct {
	name        string // of the amount, for -only
	memory      int    // in MiB
	taskMemory  int    // in MiB
	locks       int
	connections int
}

// memoryEstimates are the limits that are tried first.
var memoryEstimates = []memoryLimits{
	{name: "256MiB", memory: 256, taskMemory: 85, locks: 20_000, connections: 500},
	{name: "1GiB", memory: 1024, taskMemory: 340, locks: 150_000, connections: 5_000},
	{name: "2GiB", memory: 2048, taskMemory: 680, locks: 300_000, connections: 10_000},
}

// resultSizes are the sizes of the task results, one for each run. Large results fill a node
// sooner, so they come first.
var resultSizes = []int{largestResult, 0}

const (
	largestResult    = 16 << 10
	maxHalvings      = 2
	memoryRunTimeout = time.Hour
)

func (l memoryLimits) halved() memoryLimits {
	l.taskMemory /= 2
	l.locks /= 2
	l.connections /= 2
	return l
}

func (l memoryLimits) flags() []string {
	return []string{
		fmt.Sprintf("--max-task-memory=%dMiB", l.taskMemory),
		fmt.Sprint("--max-locks=", l.locks),
		fmt.Sprint("--max-connections=", l.connections),
	}
}

// fitMemory finds and prints the limits for each selected amount of memory.
func fitMemory(ctx context.Context, o *options) error {
	var selected []memoryLimits
	for _, estimate := range memoryEstimates {
		if wanted(estimate.name, o.only) {
			selected = append(selected, estimate)
		}
	}
	if len(selected) == 0 {
		return fmt.Errorf("-only %q selects no size; use 256MiB, 1GiB or 2GiB", o.only)
	}

	return withBinary(ctx, o, func(shared string) error {
		progress("cycling %d names", cycledNames)
		used, err := newUsedCluster(ctx, shared)
		if err != nil {
			return err
		}

		for _, estimate := range selected {
			if err := halveUntilFit(ctx, used, estimate); err != nil {
				return err
			}
		}
		return nil
	})
}

func halveUntilFit(ctx context.Context, used *memoryCluster, limits memoryLimits) error {
	for range 1 + maxHalvings {
		fmt.Printf("%s with %s\n", limits.name, strings.Join(limits.flags(), " "))
		err := tryLimits(ctx, used, limits)
		if err == nil {
			fmt.Printf("These limits fit %s.\n\n", limits.name)
			return nil
		}
		if !errors.Is(err, errOutOfMemory) {
			return err
		}
		limits = limits.halved()
	}

	fmt.Printf("%s is too small.\n\n", limits.name)
	return nil
}

// tryLimits returns errOutOfMemory if the limits do not fit.
func tryLimits(ctx context.Context, used *memoryCluster, limits memoryLimits) error {
	for _, resultSize := range resultSizes {
		fmt.Printf("  Peak resident memory of one process, with results of %d bytes:\n", resultSize)
		if err := runMemoryWorkload(ctx, used, limits, resultSize); err != nil {
			return err
		}
	}
	return nil
}

// runMemoryWorkload takes a copy of the used cluster through all steps, and prints the peak of each.
// Like the kernel, it ends the run as soon as a process exceeds its memory.
func runMemoryWorkload(ctx context.Context, used *memoryCluster, limits memoryLimits, resultSize int) error {
	ctx, cancel := context.WithTimeout(ctx, memoryRunTimeout)
	defer cancel()
	machine, err := newHost(used.host.shared)
	if err != nil {
		return err
	}
	defer machine.stop()

	cluster := &memoryCluster{host: machine, limits: limits, resultSize: resultSize}
	if err := cluster.copyFrom(used); err != nil {
		return err
	}

	for _, step := range []struct {
		name string
		run  func(context.Context) error
	}{
		{"start", cluster.start},
		{"fill with tasks", cluster.fillTasks},
		{"fill with locks", cluster.fillLocks},
		{"fill with waiters", cluster.fillConnections},
		{"back up", cluster.backUp},
		{"restart a node", cluster.restartFollower},
		{"install a snapshot", cluster.installSnapshot},
		{"restore", cluster.restore},
	} {
		begun := time.Now()
		peak, err := cluster.meter.measure(ctx, limits.memory, step.run)
		fmt.Printf("    %-20s %5d MiB %8s\n", step.name, peak, time.Since(begun).Round(time.Second))
		if err != nil {
			return fmt.Errorf("%s: %w\n%s", step.name, err, machine.tail())
		}
	}
	return nil
}
