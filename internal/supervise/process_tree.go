//go:build linux || darwin

package supervise

import (
	"errors"

	"golang.org/x/sys/unix"
)

// kill sends SIGKILL to every descendant that it finds, except those in spare and their
// descendants. Callers must repeat it until found is empty, because a process can fork just before
// it dies. protected lists the processes that it has no permission to kill.
func (f *processTree) kill(spare ...process) (found, protected []process) {
	found, _ = f.list(spare...)
	for _, p := range found {
		if err := signalProcess(p, unix.SIGKILL); errors.Is(err, unix.EPERM) && !p.dead() {
			protected = append(protected, p)
		}
	}
	return found, protected
}
