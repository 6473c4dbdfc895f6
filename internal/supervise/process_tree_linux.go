//go:build !plain

package supervise

import (
	"errors"
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

// processTree is the set of this process's descendants. It needs no state, because orphaned
// descendants are reparented to this process.
type processTree struct{}

// list returns the descendants, except those in spare and their descendants.
func (processTree) list(spare ...process) ([]process, error) {
	return descendants(os.Getpid(), spare...)
}

// add does nothing, because the kernel tracks descendants.
func (processTree) add(int) {}

// isEmpty reports whether no descendant is left, given that this process has no children.
func (processTree) isEmpty() bool { return true }

// descendants returns the descendants of a process, except those in spare and their descendants. It
// may miss processes that start or are reparented during the scan.
func descendants(of int, spare ...process) ([]process, error) {
	all, err := processes()
	if err != nil {
		return nil, err
	}
	children := map[int][]process{}
	for _, p := range all {
		children[p.parent] = append(children[p.parent], p)
	}
	var found []process
	for queue := []int{of}; len(queue) > 0; queue = queue[1:] {
		for _, p := range children[queue[0]] {
			if slices.ContainsFunc(spare, func(s process) bool { return s.pid == p.pid && s.start == p.start }) {
				continue
			}
			found = append(found, p)
			queue = append(queue, p.pid)
		}
	}
	return found, nil
}

// signalProcess signals p, but never another process that has reused its PID.
func signalProcess(p process, sig unix.Signal) error {
	fd, err := unix.PidfdOpen(p.pid, 0)
	// Linux before 5.3, or a seccomp filter
	if errors.Is(err, unix.ENOSYS) || errors.Is(err, unix.EPERM) {
		return unix.Kill(p.pid, sig)
	}
	if err != nil {
		return err
	}
	defer func() { _ = unix.Close(fd) }()
	if same, err := readProcess(p.pid); err != nil || same.start != p.start {
		return unix.ESRCH
	}
	return unix.PidfdSendSignal(fd, sig, nil, 0)
}

// reapAll reaps the children that have exited, and reports whether none is left. A subreaper
// without children has no descendants either.
func reapAll() (childless bool) {
	for {
		pid, err := unix.Wait4(-1, nil, unix.WNOHANG|unix.WALL, nil)
		switch {
		case errors.Is(err, unix.ECHILD):
			return true
		case errors.Is(err, unix.EINTR) || pid > 0:
		default:
			return false
		}
	}
}
