package run

import (
	"cmp"
	"context"
	"errors"
	"os"
	"sync/atomic"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/supervise"
)

const (
	// drainTimeout is how long a pipe may stay silent after the command's processes have exited. It
	// matters only if one of them has passed its stream to another process, which prevents an EOF.
	drainTimeout = time.Second
	// maxPipeBytes is the most that an exited command can have left in a pipe.
	maxPipeBytes = 1 << 20
	// abandonTimeout is how long the reader of the output gets to take the rest, once the command is
	// supposed to have ended.
	abandonTimeout = 5 * time.Second
)

var errUnread = errors.New("its reader has stopped reading")

// capture passes the command's output on to this process's streams, and remembers its end.
type capture struct {
	// The command's ends of the pipes. They are the same if this process's streams are, which keeps
	// the order of their lines.
	stdout, stderr *os.File

	readers []*os.File
	copied  chan error // one result for each reader
	exited  atomic.Bool
	tail    tail
}

func startCapture() (c *capture, err error) {
	c = &capture{copied: make(chan error, 2)}
	if c.stdout, err = c.pipeTo(os.Stdout); err != nil {
		return nil, err
	}
	if c.stderr = c.stdout; isSameFile(os.Stdout, os.Stderr) {
		return c, nil
	}
	if c.stderr, err = c.pipeTo(os.Stderr); err != nil {
		_ = c.stdout.Close()
		return nil, err
	}
	return c, nil
}

func isSameFile(a, b *os.File) bool {
	infoA, errA := a.Stat()
	infoB, errB := b.Stat()
	return errA == nil && errB == nil && os.SameFile(infoA, infoB)
}

// pipeTo returns a pipe whose content is copied to dst.
func (c *capture) pipeTo(dst *os.File) (*os.File, error) {
	r, w, err := os.Pipe()
	if err == nil {
		c.readers = append(c.readers, r)
		go func() { c.copied <- c.copy(dst, r) }()
	}
	return w, err
}

// copy copies until src ends. If dst fails, it closes src, so that the command's later writes fail
// too, and returns the error.
func (c *capture) copy(dst, src *os.File) error {
	defer func() { _ = src.Close() }()
	buf := make([]byte, 64<<10)
	for drained := 0; drained <= maxPipeBytes; {
		isDraining := c.exited.Load()
		if isDraining {
			_ = src.SetReadDeadline(time.Now().Add(drainTimeout))
		}
		n, err := src.Read(buf)
		if os.IsTimeout(err) && !isDraining {
			continue // finish has interrupted the read
		}
		if err != nil {
			break
		}
		c.tail.add(buf[:n])
		// The command may have the terminal, which puts this process in the background.
		if supervise.WithoutSIGTTOU(func() { _, err = dst.Write(buf[:n]) }); err != nil {
			return err
		}
		if isDraining {
			drained += n
		}
	}
	return nil
}

// finish waits until the output of the exited command has been passed on, or until abandonTimeout
// after ctx has ended. An error means that some of the output was lost.
func (c *capture) finish(ctx context.Context) (err error) {
	_, _ = c.stdout.Close(), c.stderr.Close()
	for _, r := range c.readers {
		_ = r.SetReadDeadline(time.Now().Add(drainTimeout))
	}
	c.exited.Store(true)
	ended := ctx.Done()
	var abandon <-chan time.Time
	for left := len(c.readers); left > 0; {
		select {
		case failed := <-c.copied:
			err = cmp.Or(err, failed)
			left--
		case <-ended:
			ended, abandon = nil, time.After(abandonTimeout)
		case <-abandon:
			return cmp.Or(err, errUnread)
		}
	}
	return err
}
