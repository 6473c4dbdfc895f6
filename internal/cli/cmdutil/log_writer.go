package cmdutil

import (
	"bytes"
	"io"
	"sync/atomic"
	"time"
)

const (
	// How long a line may hold up whoever logs it. Usually it is written by then, so that a process that ends has said why.
	logWriteTimeout = 100 * time.Millisecond
	// How many lines wait for a reader that does not read.
	logBacklog = 4096
)

// logWriter writes log lines to something that may stand still, such as the pipe of a stopped pager or of a busy log collector. That must not
// stop the server: lines that nobody takes are counted and dropped.
type logWriter struct {
	lines   chan logLine
	blocked atomic.Bool  // a line was not written in time, and nobody waits for the next ones
	dropped atomic.Int64 // lines
}

type logLine struct {
	text    []byte
	written chan struct{}
}

// newLogWriter returns a writer for w. lost makes the line that says how many are missing.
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

// Write takes one line. It never fails.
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
