package supervise

import (
	"fmt"

	"golang.org/x/sys/unix"
)

// readProcess returns the entry of one process.
func readProcess(pid int) (process, error) {
	info, err := unix.SysctlKinfoProc("kern.proc.pid", pid)
	if err != nil {
		return process{}, fmt.Errorf("process %d: %w", pid, err)
	}
	if int(info.Proc.P_pid) != pid {
		return process{}, fmt.Errorf("process %d: %w", pid, unix.ESRCH)
	}
	return fromKernel(info), nil
}

// discards reports whether a signal is certain to have no effect on the process. That never shows
// here: a program that takes a signal from a kqueue, as with libdispatch, ignores it first.
func (*process) discards(unix.Signal, bool) (discards, isKnown bool) { return false, true }

// processName returns the kernel's short name for a process, or "" if it is unknown.
func processName(pid int) string {
	info, err := unix.SysctlKinfoProc("kern.proc.pid", pid)
	if err != nil {
		return ""
	}
	return unix.ByteSliceToString(info.Proc.P_comm[:])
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

func fromKernel(info *unix.KinfoProc) process {
	const zombie = 5 // SZOMB in sys/proc.h
	proc := process{
		pid:     int(info.Proc.P_pid),
		parent:  int(info.Eproc.Ppid),
		group:   int(info.Eproc.Pgid),
		state:   'R',
		ignored: uint64(info.Proc.P_sigignore),
		start:   uint64(info.Proc.P_starttime.Nano()),
	}
	if info.Proc.P_stat == zombie {
		proc.state = 'Z'
	}
	return proc
}
