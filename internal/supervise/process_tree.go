//go:build linux || darwin

package supervise

import (
	"errors"

	"golang.org/x/sys/unix"
)

// kill sends SIGKILL to every descendant that it finds, except those in spare and their
// descendants. Callers must repeat it until found is empty, because a process can fork just before
// it dies. protected lists the processes that it has no permission to kill.
func (t *processTree) kill(spare ...process) (found, protected []process) {
	found, _ = t.list(spare...)
	for _, proc := range found {
		if err := signalProcess(proc, unix.SIGKILL); errors.Is(err, unix.EPERM) && !proc.dead() {
			protected = append(protected, proc)
		}
	}
	return found, protected
}

// reapAll reaps the children that have exited, and reports whether none is left. A subreaper
// without children has no descendants either.
func reapAll() (childless bool) {
	for {
		pid, err := unix.Wait4(-1, nil, unix.WNOHANG|waitFlags, nil)
		switch {
		case errors.Is(err, unix.ECHILD):
			return true
		case errors.Is(err, unix.EINTR) || pid > 0:
		default:
			return false
		}
	}
}
