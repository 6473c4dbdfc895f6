package loadgen

import (
	"fmt"
	"time"

	"github.com/prometheus/procfs"
)

// usage is the cumulative resource usage of the generator and the servers.
type usage struct {
	client time.Duration // CPU time of this process
	server time.Duration // CPU time of the servers
	memory int64         // resident memory of the servers, in bytes
}

// measureUsage returns the usage of this process and of the given server processes.
func measureUsage(servers []int) (usage, error) {
	total := usage{client: ownCPU()}
	for _, pid := range servers {
		stat, err := processStat(pid)
		if err != nil {
			return total, fmt.Errorf("cannot read the usage of process %d: %w", pid, err)
		}
		total.server += time.Duration(stat.CPUTime() * float64(time.Second))
		total.memory += int64(stat.ResidentMemory())
	}
	return total, nil
}

func processStat(pid int) (procfs.ProcStat, error) {
	process, err := procfs.NewProc(pid)
	if err != nil {
		return procfs.ProcStat{}, err
	}
	return process.Stat()
}
