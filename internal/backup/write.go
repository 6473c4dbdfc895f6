package backup

import (
	"crypto/sha256"
	"encoding/binary"
	"hash"
	"io"
)

// Writer writes a backup. It is not safe for concurrent use.
type Writer struct {
	out io.Writer
	sum hash.Hash
	n   uint64
	err error // sticky
}

// NewWriter writes the header to w, and returns a Writer for the state.
func NewWriter(w io.Writer, header Header) (*Writer, error) {
	writer := &Writer{out: w, sum: sha256.New()}
	lines, err := header.encode()
	if err != nil {
		return nil, err
	}
	return writer, writer.put(lines)
}

// put writes p and adds it to the checksum and the size.
func (w *Writer) put(p []byte) error {
	if w.err != nil {
		return w.err
	}
	n, err := w.out.Write(p)
	w.sum.Write(p[:n])
	w.n += uint64(n)
	w.err = err
	return err
}

// Write writes part of the state.
func (w *Writer) Write(p []byte) (n int, err error) {
	for len(p) > 0 {
		chunk := p[:min(len(p), maxChunk)]
		if err := w.put(binary.BigEndian.AppendUint32(nil, uint32(len(chunk)))); err != nil {
			return n, err
		}
		if err := w.put(chunk); err != nil {
			return n, err
		}
		n, p = n+len(chunk), p[len(chunk):]
	}
	return n, nil
}

// Close writes the trailer, without which the backup is invalid. It does not close the underlying
// writer.
func (w *Writer) Close() error {
	// A zero length ends the chunks.
	if err := w.put(make([]byte, 4)); err != nil {
		return err
	}
	if err := w.put(binary.BigEndian.AppendUint64(nil, w.n)); err != nil {
		return err
	}
	return w.put(w.sum.Sum(nil))
}
