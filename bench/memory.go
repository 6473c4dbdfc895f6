package main

import (
	"context"
	"fmt"
	"time"
)

// A nodeSize is an amount of memory in which a node should survive its default server limits.
type nodeSize struct {
	name    string // for -only
	runtime int    // the GOMEMLIMIT that the server derives from a cgroup of this size, in MiB
	maxPeak int    // in MiB; it leaves a twentieth for the kernel's socket buffers, and from 1 GiB up a tenth
}

var nodeSizes = []nodeSize{
	{name: "256MiB", runtime: 212, maxPeak: 243},
	{name: "1GiB", runtime: 901, maxPeak: 921},
	{name: "2GiB", runtime: 1802, maxPeak: 1843},
}

// serverLimits are the limits that a server logs when it starts to serve.
type serverLimits struct {
	TaskMemory  int `json:"max_task_memory"`
	Locks       int `json:"max_locks"`
	Connections int `json:"max_connections"`
}

// resultSizes are the sizes of the task results, one for each run. Large results fill a node
// sooner, so they come first.
var resultSizes = []int{largestResult, 0}

const (
	largestResult    = 16 << 10
	memoryRunTimeout = time.Hour
)

// checkMemory prints the peaks for each selected size, and fails at the first that is too high.
func checkMemory(ctx context.Context, o *options) error {
	var selected []nodeSize
	for _, size := range nodeSizes {
		if wanted(size.name, o.only) {
			selected = append(selected, size)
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

		for _, size := range selected {
			for _, resultSize := range resultSizes {
				fmt.Printf("Peak resident memory of one process with %s, and results of %d bytes:\n", size.name, resultSize)
				if err := runMemoryWorkload(ctx, used, size, resultSize); err != nil {
					return err
				}
			}
		}
		return nil
	})
}

// runMemoryWorkload takes a copy of the used cluster through all steps, and prints the peak of each.
// Like the kernel, it ends the run as soon as a process exceeds its memory.
func runMemoryWorkload(ctx context.Context, used *memoryCluster, size nodeSize, resultSize int) error {
	ctx, cancel := context.WithTimeout(ctx, memoryRunTimeout)
	defer cancel()
	machine, err := newHost(used.host.shared)
	if err != nil {
		return err
	}
	defer machine.stop()

	cluster := &memoryCluster{host: machine, size: size, resultSize: resultSize}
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
		peak, err := cluster.meter.measure(ctx, size.maxPeak, step.run)
		fmt.Printf("  %-20s %5d MiB %8s\n", step.name, peak, time.Since(begun).Round(time.Second))
		if err != nil {
			return fmt.Errorf("%s: %w\n%s", step.name, err, machine.tail())
		}
	}

	limits := cluster.limits
	fmt.Printf("  The limits were %d MiB of tasks, %d locks and %d connections.\n\n", limits.TaskMemory>>20, limits.Locks, limits.Connections)
	return nil
}
