package supervise

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// readProcess returns the entry of one process.
func readProcess(pid int) (process, error) {
	k, err := unix.SysctlKinfoProc("kern.proc.pid", pid)
	if err != nil {
		return process{}, fmt.Errorf("process %d: %w", pid, err)
	}
	if int(k.Proc.P_pid) != pid {
		return process{}, fmt.Errorf("process %d: %w", pid, unix.ESRCH)
	}
	return fromKernel(k), nil
}

// processName returns the kernel's short name for a process, or "" if it is unknown.
func processName(pid int) string {
	k, err := unix.SysctlKinfoProc("kern.proc.pid", pid)
	if err != nil {
		return ""
	}
	return unix.ByteSliceToString(k.Proc.P_comm[:])
}

// processes returns all visible processes.
func processes() ([]process, error) {
	list, err := unix.SysctlKinfoProcSlice("kern.proc.all")
	if err != nil {
		return nil, fmt.Errorf("listing processes: %w", err)
	}
	all := make([]process, 0, len(list))
	for i := range list {
		all = append(all, fromKernel(&list[i]))
	}
	return all, nil
}

func fromKernel(k *unix.KinfoProc) process {
	const zombie = 5 // SZOMB in sys/proc.h
	p := process{
		pid: int(k.Proc.P_pid), parent: int(k.Eproc.Ppid), group: int(k.Eproc.Pgid), state: 'R',
		ignored: uint64(k.Proc.P_sigignore), start: uint64(k.Proc.P_starttime.Nano()),
	}
	if k.Proc.P_stat == zombie {
		p.state = 'Z'
	}
	return p
}
