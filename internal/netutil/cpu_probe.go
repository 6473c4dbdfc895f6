package netutil

import (
	"errors"
	"os"
	"runtime"
	"syscall"
	"time"
)

// pipeProbe sends a byte through a pipe. The byte waits in the runtime's poller and scheduler as a
// request does, but never for a disk or another node. A timer or runtime.Gosched alone would miss
// the input that waits in the poller, which the runtime seldom asks while it has goroutines to run.
type pipeProbe struct {
	reader, writer *os.File
	rawReader      syscall.RawConn

	// These are fields so that Wait does not allocate.
	message [1]byte
	sent    int
	onReady func(fd uintptr) (done bool) // sendOnce
}

// NewPipeProbe returns a probe that takes two file descriptors. It fails where pipes do not use the
// runtime's poller, as on Windows.
func NewPipeProbe() (CPUProbe, error) {
	reader, writer, err := os.Pipe()
	if err != nil {
		return nil, err
	}

	probe := &pipeProbe{reader: reader, writer: writer}
	probe.onReady = probe.sendOnce
	probe.rawReader, err = reader.SyscallConn()
	// Only a file that uses the poller accepts a deadline.
	if err := errors.Join(err, reader.SetDeadline(time.Time{})); err != nil {
		probe.Close()
		return nil, err
	}
	return probe, nil
}

// Wait implements CPUProbe. It ignores errors, which mean that the probe has been closed.
func (p *pipeProbe) Wait() {
	p.sent = 0
	_ = p.rawReader.Read(p.onReady)
	_, _ = p.reader.Read(p.message[:p.sent])

	runtime.Gosched() // the poller may have woken other goroutines together with this one
}

// sendOnce is the callback of a raw read. An ordinary read would find the byte at once. When the
// callback returns false, a raw read waits for the poller, and then calls it again.
func (p *pipeProbe) sendOnce(uintptr) (done bool) {
	if p.sent > 0 {
		return true
	}
	p.sent, _ = p.writer.Write(p.message[:])
	return p.sent == 0
}

// Close implements CPUProbe.
func (p *pipeProbe) Close() {
	_ = p.reader.Close()
	_ = p.writer.Close()
}
