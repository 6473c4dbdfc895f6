package loadgen

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"
)

// usage is the cumulative resource usage of the generator and the servers.
type usage struct {
	client time.Duration // CPU time of this process
	server time.Duration // CPU time of the servers
	memory int64         // resident memory of the servers, in bytes
}

// tick is the unit of CPU time in /proc. It is the same on all Linux architectures that we support.
const tick = 10 * time.Millisecond

// measureUsage returns the usage of this process and of the given server processes.
func measureUsage(servers []int) (usage, error) {
	total := usage{client: ownCPU()}
	for _, pid := range servers {
		cpu, memory, err := processUsage(pid)
		if err != nil {
			return total, err
		}
		total.server += cpu
		total.memory += memory
	}
	return total, nil
}

// processUsage reads a process's CPU time and resident memory; see proc(5).
func processUsage(pid int) (cpu time.Duration, memory int64, err error) {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0, 0, fmt.Errorf("cannot read the usage of process %d: %w", pid, err)
	}

	// Skip the command name, which is in parentheses and may contain any character.
	fields := strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')')+1:]))
	const user, system, pages = 11, 12, 21
	if len(fields) <= pages {
		return 0, 0, fmt.Errorf("cannot parse /proc/%d/stat", pid)
	}

	var numbers [3]int64
	for i, at := range []int{user, system, pages} {
		var parseErr error
		numbers[i], parseErr = strconv.ParseInt(fields[at], 10, 64)
		err = errors.Join(err, parseErr)
	}
	return time.Duration(numbers[0]+numbers[1]) * tick, numbers[2] * int64(os.Getpagesize()), err
}
