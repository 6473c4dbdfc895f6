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

func newLeaseStatus(killAt instant) (status *leaseStatus, err error) {
	status = &leaseStatus{}
	defer func() {
		if err != nil {
			status.close()
		}
	}()

	file, reader, err := sharedFile()
	status.expires = file
	if err != nil {
		return status, err
	}
	status.readers = append(status.readers, reader)
	if err := status.write("held", killAt); err != nil {
		return status, err
	}

	var pipe [2]int
	if err := unix.Pipe(pipe[:]); err != nil {
		return status, fmt.Errorf("pipe: %w", err)
	}
	unix.CloseOnExec(pipe[0])
	unix.CloseOnExec(pipe[1])
	status.readers = append(status.readers, pipe[0])
	status.lost = os.NewFile(uintptr(pipe[1]), "lost")
	return status, nil
}

// variables returns the environment variables with the numbers of the descriptors.
func (s *leaseStatus) variables() []string {
	return []string{
		fmt.Sprintf("%s=%d", ExpiresVariable, s.readers[0]),
		fmt.Sprintf("%s=%d", LostVariable, s.readers[1]),
	}
}

// makeInheritable lets the next child inherit the command's descriptors under their current
// numbers, which cannot clash with other inherited ones.
func (s *leaseStatus) makeInheritable() error {
	var errs []error
	for _, fd := range s.readers {
		_, err := unix.FcntlInt(uintptr(fd), unix.F_SETFD, 0)
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// closeReaders closes this process's copies of the command's descriptors.
func (s *leaseStatus) closeReaders() {
	for _, fd := range s.readers {
		_ = unix.Close(fd)
	}
	s.readers = nil
}

func (s *leaseStatus) write(state string, killAt instant) error {
	_, err := s.expires.WriteAt([]byte(state+" "+killAt.String()+"\n"), 0)
	return err
}

// setDeadline publishes a new deadline.
func (s *leaseStatus) setDeadline(killAt instant) { _ = s.write("held", killAt) }

// setLost tells the command that the lease is lost.
func (s *leaseStatus) setLost(killAt instant) {
	if s.lost == nil {
		return
	}
	_ = s.write("lost", killAt)
	_, _ = s.lost.WriteString("lost\n") // cannot block; fails if there is no reader
	_ = s.lost.Close()
	s.lost = nil
}

func (s *leaseStatus) close() {
	s.closeReaders()
	if s.lost != nil {
		_ = s.lost.Close()
	}
	if s.expires != nil {
		_ = s.expires.Close()
	}
}
