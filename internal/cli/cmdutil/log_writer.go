package cmdutil

import (
	"bytes"
	"io"
	"sync/atomic"
	"time"
)

const (
	// logWriteTimeout is how long a caller waits for its line to be written. Writes are normally
	// synchronous, so that a process that exits has logged why.
	logWriteTimeout = 100 * time.Millisecond
	// logBacklog is the number of lines that are buffered while the output is blocked.
	logBacklog = 4096
)

// logWriter keeps a blocked output, such as the pipe to a busy log collector, from stalling the
// server. Lines that do not fit in the backlog are counted and dropped.
type logWriter struct {
	lines   chan logLine
	blocked atomic.Bool  // a write has timed out, so callers no longer wait
	dropped atomic.Int64 // lines dropped since the last report
}

type logLine struct {
	text    []byte
	written chan struct{}
}

// newLogWriter returns a writer for w. lost formats the line that reports dropped lines.
func newLogWriter(w io.Writer, lost func(lines int64) []byte) *logWriter {
	l := &logWriter{lines: make(chan logLine, logBacklog)}
	go func() {
		for line := range l.lines {
			_, _ = w.Write(line.text)
			close(line.written)
			if len(l.lines) > 0 {
				continue
			}

			l.blocked.Store(false)
			if n := l.dropped.Swap(0); n > 0 {
				_, _ = w.Write(lost(n))
			}
		}
	}()
	return l
}

// Write logs one line. It never fails.
func (l *logWriter) Write(p []byte) (int, error) {
	line := logLine{bytes.Clone(p), make(chan struct{})}
	select {
	case l.lines <- line:
	default:
		l.dropped.Add(1)
		return len(p), nil
	}

	if l.blocked.Load() {
		return len(p), nil
	}
	select {
	case <-line.written:
	case <-time.After(logWriteTimeout):
		l.blocked.Store(true)
	}
	return len(p), nil
}
