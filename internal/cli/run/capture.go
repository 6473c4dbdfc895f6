package run

import (
	"os"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// drainTimeout is how long a pipe may stay silent after the command's processes have exited. It
	// matters only if one of them has passed its stream to another process, which prevents an EOF.
	drainTimeout = time.Second
	// maxPipeBytes is the most that an exited command can have left in a pipe.
	maxPipeBytes = 1 << 20
)

// capture passes the command's output on to this process's streams, and remembers its end.
type capture struct {
	// The command's ends of the pipes. They are the same if this process's streams are, which keeps
	// the order of their lines.
	stdout, stderr *os.File

	readers []*os.File
	copying sync.WaitGroup
	exited  atomic.Bool
	tail    tail
}

func startCapture() (c *capture, err error) {
	c = new(capture)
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
		c.copying.Go(func() { c.copy(dst, r) })
	}
	return w, err
}

// copy copies until src ends. If dst fails, it closes src, so that the command's writes fail too.
func (c *capture) copy(dst, src *os.File) {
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
			return
		}
		c.tail.add(buf[:n])
		if _, err := dst.Write(buf[:n]); err != nil {
			return
		}
		if isDraining {
			drained += n
		}
	}
}

// finish waits until the output of the exited command has been passed on, and returns its end.
func (c *capture) finish() string {
	_, _ = c.stdout.Close(), c.stderr.Close()
	for _, r := range c.readers {
		_ = r.SetReadDeadline(time.Now().Add(drainTimeout))
	}
	c.exited.Store(true)
	c.copying.Wait()
	return c.tail.text()
}
