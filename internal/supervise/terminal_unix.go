//go:build linux || darwin

package supervise

import (
	"os"

	"golang.org/x/sys/unix"
	"golang.org/x/term"
)

// terminal is the controlling terminal of this process. A nil terminal has no foreground group.
type terminal struct{ file *os.File }

// openTerminal returns nil if there is no controlling terminal.
func openTerminal() *terminal {
	fd, err := unix.Open("/dev/tty", unix.O_RDWR|unix.O_NOCTTY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil
	}
	return &terminal{os.NewFile(uintptr(fd), "/dev/tty")}
}

// foreground returns the foreground process group, or 0.
func (t *terminal) foreground() int {
	if t == nil {
		return 0
	}
	group, err := unix.IoctlGetInt(int(t.file.Fd()), unix.TIOCGPGRP)
	if err != nil {
		return 0
	}
	return group
}

// setForeground moves the foreground from one process group to another, and reports whether it did.
func (t *terminal) setForeground(from, to int) bool {
	if t == nil || from == 0 || t.foreground() != from {
		return false
	}
	moved := false
	WithoutSIGTTOU(func() { moved = unix.IoctlSetPointerInt(int(t.file.Fd()), unix.TIOCSPGRP, to) == nil })
	return moved
}

// awaitForeground uses the terminal without changing it, so that the kernel stops this process's group
// with SIGTTOU until it is in the foreground. It reports whether the group is there now.
func (t *terminal) awaitForeground() bool {
	return t != nil && tcdrain(int(t.file.Fd())) == nil && t.foreground() == unix.Getpgrp()
}

// lacksJobControl reports whether this process is in the foreground with no shell to continue it
// after a stop. That is the case if its process group is orphaned: no member has a parent in
// another group of the same session. The kernel ignores Ctrl-Z for such a group.
func (t *terminal) lacksJobControl() bool {
	group := unix.Getpgrp()
	session, err := unix.Getsid(0)
	if err != nil || t.foreground() != group {
		return false
	}

	all, err := processes()
	for _, proc := range all {
		if proc.group != group {
			continue
		}
		parentGroup, groupErr := unix.Getpgid(proc.parent)
		parentSession, sessionErr := unix.Getsid(proc.parent)
		if groupErr == nil && sessionErr == nil && parentGroup != group && parentSession == session {
			return false
		}
	}
	return err == nil
}

// isForeground reports whether this process is in the foreground and has a standard stream on a
// terminal.
func isForeground() bool {
	tty := openTerminal()
	defer tty.close()
	return tty.foreground() == unix.Getpgrp() && (term.IsTerminal(0) || term.IsTerminal(1) || term.IsTerminal(2))
}

func (t *terminal) close() {
	if t != nil {
		_ = t.file.Close()
	}
}

// isAlone reports whether this is the only process in its group, and so not part of a pipeline.
func isAlone() bool {
	all, err := processes()
	if err != nil {
		return false
	}

	self := os.Getpid()
	group := unix.Getpgrp()
	for _, proc := range all {
		if proc.group == group && proc.pid != self {
			return false
		}
	}
	return true
}
