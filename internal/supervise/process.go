//go:build linux || darwin

package supervise

// process is an entry of the system's process table.
type process struct {
	pid, parent, group int
	state              byte
	killed             bool   // a signal, or the exit of another of its threads, has ended it or is ending it; known only on Linux
	endedBySignal      bool   // it is a zombie whose wait status shows a signal; known only on Linux, for a process that may be traced
	ignored            uint64 // mask of ignored signals; the lowest bit is signal 1
	start              uint64 // start time, which detects PID reuse
}

// dead reports whether the process is a zombie. Its other threads may still be running.
func (p *process) dead() bool { return p.state == 'Z' || p.state == 'X' }
