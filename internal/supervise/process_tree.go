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
