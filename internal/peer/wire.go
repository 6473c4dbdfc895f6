package peer

import (
	"bufio"
	"io"
	"sync"
	"time"
)

// A wire reads and writes the frames of a call connection. One goroutine does all the writing: it
// buffers frames, flushes when the queue is empty, and sends heartbeats.
type wire struct {
	c           *conn
	in          *bufio.Reader
	reader      *deadlineReader
	onTake      func(*frame) bool // called under mu before a frame is written; false skips it
	onWritten   func(*frame)      // called without mu after a frame is written or dropped
	onHeartbeat func()            // called without mu before each heartbeat

	headIn  [frameHead]byte // used only by the reader
	headOut [frameHead]byte // used only by the writer

	wake chan struct{} // signals that the queue is not empty
	done chan struct{} // closed when the wire has failed

	mu    sync.Mutex // guards the fields below, and some fields of the embedding type
	queue []frame
	spare []frame
	err   error // why the wire failed
}

func newWire(conn *conn) *wire {
	reader := &deadlineReader{c: conn}
	return &wire{
		c:      conn,
		in:     bufio.NewReaderSize(reader, bufferSize),
		reader: reader,
		wake:   make(chan struct{}, 1),
		done:   make(chan struct{}),
	}
}

// send queues a frame. It returns false if the wire has failed.
func (w *wire) send(msg frame) bool {
	w.mu.Lock()
	ok := w.sendLocked(msg)
	w.mu.Unlock()
	return ok
}

func (w *wire) sendLocked(msg frame) bool {
	if w.err != nil {
		return false
	}
	w.queue = append(w.queue, msg)
	select {
	case w.wake <- struct{}{}:
	default:
	}
	return true
}

// fail closes the wire. Only the first error is kept.
func (w *wire) fail(err error) {
	w.mu.Lock()
	first := w.err == nil
	if first {
		w.err = err
		close(w.done)
	}
	w.mu.Unlock()

	if first {
		w.c.abort()
	}
}

// failure returns the error that closed the wire, or nil.
func (w *wire) failure() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.err
}

// write sends queued frames until the wire fails.
func (w *wire) write() {
	out := bufio.NewWriterSize(deadlineWriter{w.c}, bufferSize)
	ticks := time.NewTicker(heartbeatInterval)
	defer ticks.Stop()
	defer w.drop()

	for {
		batch := w.take()
		if len(batch) > 0 {
			if err := w.writeAll(out, batch); err != nil {
				w.fail(err)
				return
			}
			continue
		}

		if err := out.Flush(); err != nil {
			w.fail(err)
			return
		}
		select {
		case <-w.wake:
		case <-ticks.C:
			w.onHeartbeat()
			w.send(frame{kind: frameHeartbeat})
		case <-w.done:
			return
		}
	}
}

// take returns all queued frames. It reuses the previous batch's array for the new queue.
func (w *wire) take() []frame {
	w.mu.Lock()
	defer w.mu.Unlock()
	batch := w.queue
	if w.err != nil {
		return nil // the writer will see that done is closed
	}

	w.queue, w.spare = w.spare[:0], batch
	if w.onTake == nil {
		return batch
	}

	for i := range batch {
		if msg := &batch[i]; !w.onTake(msg) {
			msg.kind = 0 // writeAll skips it
		}
	}
	return batch
}

func (w *wire) writeAll(out *bufio.Writer, batch []frame) error {
	var err error
	for i := range batch {
		msg := &batch[i]
		if err == nil && msg.kind != 0 {
			err = w.writeFrame(out, msg)
		}
		if w.onWritten != nil {
			w.onWritten(msg)
		}
		*msg = frame{}
	}
	return err
}

// drop discards the frames that will never be written.
func (w *wire) drop() {
	w.mu.Lock()
	rest := w.queue
	w.queue = nil
	w.mu.Unlock()

	for i := range rest {
		if w.onWritten != nil {
			w.onWritten(&rest[i])
		}
	}
}

func (w *wire) writeFrame(out *bufio.Writer, msg *frame) error {
	putFrameHead(&w.headOut, msg)
	if _, err := out.Write(w.headOut[:]); err != nil {
		return err
	}
	_, err := out.Write(msg.payload)
	return err
}

// readHead reads the next frame header, skipping heartbeats. It waits for as long as heartbeats
// keep arriving.
func (w *wire) readHead() (msg frame, size int, err error) {
	for {
		w.reader.until = time.Time{}
		if _, err = io.ReadFull(w.in, w.headIn[:]); err != nil {
			return msg, 0, err
		}
		if msg, size, err = parseFrameHead(&w.headIn); err != nil || msg.kind != frameHeartbeat {
			return msg, size, err
		}
	}
}

// readPayload reads the payload that follows a frame header. The caller owns the result.
func (w *wire) readPayload(size int) ([]byte, error) {
	if size == 0 {
		return nil, nil
	}
	w.reader.until = time.Now().Add(frameTimeout)
	payload := make([]byte, size)
	_, err := io.ReadFull(w.in, payload)
	return payload, err
}

// A deadlineReader limits each read to silenceTimeout, and all reads to the deadline until, if that
// is set.
type deadlineReader struct {
	c     *conn
	until time.Time
}

func (r *deadlineReader) Read(b []byte) (int, error) {
	deadline := time.Now().Add(silenceTimeout)
	if !r.until.IsZero() && r.until.Before(deadline) {
		deadline = r.until
	}
	if err := r.c.SetReadDeadline(deadline); err != nil {
		return 0, err
	}
	return r.c.Read(b)
}

// A deadlineWriter writes in chunks, each with its own deadline.
type deadlineWriter struct{ c *conn }

func (w deadlineWriter) Write(b []byte) (int, error) {
	written := 0
	for written < len(b) {
		if err := w.c.SetWriteDeadline(time.Now().Add(writeTimeout)); err != nil {
			return written, err
		}
		n, err := w.c.Write(b[written:min(written+writeChunk, len(b))])
		written += n
		if err != nil {
			return written, err
		}
	}
	return written, nil
}
