//go:build linux || darwin

package supervise

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// leaseStatus lets the command observe its lease, through an in-memory file with the deadline and a
// pipe that becomes readable when the lease is lost.
type leaseStatus struct {
	expires *os.File
	lost    *os.File // write end; nil after setLost
	readers []int    // the command's descriptors, until it has started
}

func newLeaseStatus(killAt instant) (n *leaseStatus, err error) {
	n = &leaseStatus{}
	defer func() {
		if err != nil {
			n.close()
		}
	}()
	file, reader, err := sharedFile()
	n.expires = file
	if err != nil {
		return n, err
	}
	n.readers = append(n.readers, reader)
	if err := n.write("held", killAt); err != nil {
		return n, err
	}
	var pipe [2]int
	if err := unix.Pipe(pipe[:]); err != nil {
		return n, fmt.Errorf("pipe: %w", err)
	}
	unix.CloseOnExec(pipe[0])
	unix.CloseOnExec(pipe[1])
	n.readers = append(n.readers, pipe[0])
	n.lost = os.NewFile(uintptr(pipe[1]), "lost")
	return n, nil
}

// variables returns the environment variables with the numbers of the descriptors.
func (n *leaseStatus) variables() []string {
	return []string{
		fmt.Sprintf("%s=%d", ExpiresVariable, n.readers[0]),
		fmt.Sprintf("%s=%d", LostVariable, n.readers[1]),
	}
}

// makeInheritable lets the next child inherit the command's descriptors under their current
// numbers, which cannot clash with other inherited ones.
func (n *leaseStatus) makeInheritable() error {
	var errs []error
	for _, fd := range n.readers {
		_, err := unix.FcntlInt(uintptr(fd), unix.F_SETFD, 0)
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// closeReaders closes this process's copies of the command's descriptors.
func (n *leaseStatus) closeReaders() {
	for _, fd := range n.readers {
		_ = unix.Close(fd)
	}
	n.readers = nil
}

func (n *leaseStatus) write(state string, killAt instant) error {
	_, err := n.expires.WriteAt([]byte(state+" "+killAt.String()+"\n"), 0)
	return err
}

// setDeadline publishes a new deadline.
func (n *leaseStatus) setDeadline(killAt instant) { _ = n.write("held", killAt) }

// setLost tells the command that the lease is lost.
func (n *leaseStatus) setLost(killAt instant) {
	if n.lost == nil {
		return
	}
	_ = n.write("lost", killAt)
	_, _ = n.lost.WriteString("lost\n") // cannot block; fails if there is no reader
	_ = n.lost.Close()
	n.lost = nil
}

func (n *leaseStatus) close() {
	n.closeReaders()
	if n.lost != nil {
		_ = n.lost.Close()
	}
	if n.expires != nil {
		_ = n.expires.Close()
	}
}
