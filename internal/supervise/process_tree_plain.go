//go:build darwin || plain

package supervise

import (
	"errors"
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

// processTree is the set of descendants that this process has seen. Without subreapers, orphans are
// reparented to init, so a process that detaches between two scans is lost.
type processTree struct{ seen map[int]process }

// list scans for descendants and returns the live ones, except those in spare and their
// descendants.
func (f *processTree) list(spare ...process) ([]process, error) {
	all, err := processes()
	if err != nil {
		return nil, err
	}
	spared := func(p process) bool {
		return slices.ContainsFunc(spare, func(s process) bool { return s.pid == p.pid && s.start == p.start })
	}
	before := f.seen
	f.seen = map[int]process{}
	children := map[int][]process{}
	queue := []int{os.Getpid()}
	for _, p := range all {
		children[p.parent] = append(children[p.parent], p)
		if old, is := before[p.pid]; is && old.start == p.start && !p.dead() && !spared(p) {
			f.seen[p.pid] = p
			queue = append(queue, p.pid)
		}
	}
	for ; len(queue) > 0; queue = queue[1:] {
		for _, p := range children[queue[0]] {
			_, known := f.seen[p.pid]
			if known || p.dead() || spared(p) {
				continue
			}
			f.seen[p.pid] = p
			queue = append(queue, p.pid)
		}
	}
	found := make([]process, 0, len(f.seen))
	for _, p := range f.seen {
		found = append(found, p)
	}
	return found, nil
}

// add records a process as a descendant.
func (f *processTree) add(pid int) {
	if p, err := readProcess(pid); err == nil {
		if f.seen == nil {
			f.seen = map[int]process{}
		}
		f.seen[pid] = p
	}
}

// isEmpty reports whether no descendant is left, given that this process has no children.
func (f *processTree) isEmpty() bool {
	left, err := f.list()
	return err == nil && len(left) == 0
}

// signalProcess signals p unless its PID has been reused. A tiny race remains without pidfds.
func signalProcess(p process, sig unix.Signal) error {
	if same, err := readProcess(p.pid); err != nil || same.start != p.start {
		return unix.ESRCH
	}
	return unix.Kill(p.pid, sig)
}

// reapAll reaps the children that have exited, and reports whether none is left.
func reapAll() (childless bool) {
	for {
		pid, err := unix.Wait4(-1, nil, unix.WNOHANG, nil)
		switch {
		case errors.Is(err, unix.ECHILD):
			return true
		case errors.Is(err, unix.EINTR) || pid > 0:
		default:
			return false
		}
	}
}
