package mysql

import (
	"encoding/binary"
	"io"
)

// readPacket reads one packet of at most limit bytes. If the packet is larger, it sends error 1153
// and returns an empty packet, usually without an error. The oversized payload stays unread.
func (c *client) readPacket(limit int) ([]byte, error) {
	var header [4]byte
	if _, err := io.ReadFull(c.reader, header[:]); err != nil {
		return nil, err
	}
	c.sequence = header[3] + 1

	length := int(header[0]) | int(header[1])<<8 | int(header[2])<<16
	if length > limit {
		c.sendError(newError(1153, "08S01", "Got a packet bigger than 'max_allowed_packet' bytes (%d).", limit))
		return nil, c.flush()
	}

	payload := make([]byte, length)
	_, err := io.ReadFull(c.reader, payload)
	return payload, err
}

// packet buffers a packet until the next flush.
func (c *client) packet(payload []byte) {
	n := len(payload)
	c.out = append(c.out, byte(n), byte(n>>8), byte(n>>16), c.sequence)
	c.out = append(c.out, payload...)
	c.sequence++
}

func (c *client) flush() error {
	if len(c.out) == 0 {
		return nil
	}

	_, err := c.conn.Write(c.out)
	c.out = c.out[:0]
	if cap(c.out) > 64<<10 {
		c.out = nil
	}
	return err
}

// Server status flags, which are sent with every response.
const (
	statusTransaction = 1
	statusAutocommit  = 2
	statusBackslash   = 0x200 // NO_BACKSLASH_ESCAPES is in effect
	statusCursor      = 0x40  // a cursor is open
	statusLastRow     = 0x80  // the cursor's last row has been sent
)

func (c *client) status() uint16 {
	var flags uint16
	if c.autocommit {
		flags |= statusAutocommit
	}
	if c.transaction {
		flags |= statusTransaction
	}
	if c.dialect.plainBackslash {
		flags |= statusBackslash
	}
	return flags
}

func (c *client) sendOK() {
	b := append([]byte{0, 0, 0}, 0, 0, 0, 0)
	binary.LittleEndian.PutUint16(b[3:], c.status())
	c.packet(b)
}

// sendEOF ends a list of columns or rows. status is added to the session's status flags.
func (c *client) sendEOF(status uint16) {
	b := []byte{0xfe, 0, 0, 0, 0}
	binary.LittleEndian.PutUint16(b[3:], c.status()|status)
	c.packet(b)
}

func (c *client) sendError(sqlErr *sqlError) {
	b := binary.LittleEndian.AppendUint16([]byte{0xff}, sqlErr.number)
	b = append(append(append(b, '#'), sqlErr.state...), c.results.encode(sqlErr.text)...)
	c.packet(b)
}

// appendLength appends a length-encoded integer.
func appendLength(b []byte, n uint64) []byte {
	switch {
	case n < 251:
		return append(b, byte(n))
	case n < 1<<16:
		return binary.LittleEndian.AppendUint16(append(b, 0xfc), uint16(n))
	case n < 1<<24:
		return append(b, 0xfd, byte(n), byte(n>>8), byte(n>>16))
	}
	return binary.LittleEndian.AppendUint64(append(b, 0xfe), n)
}

func appendString(b []byte, s string) []byte { return append(appendLength(b, uint64(len(s))), s...) }

// A decoder reads the fields of a packet. A read past the end returns zeros and sets short, and so
// does every later read.
type decoder struct {
	b     []byte
	short bool
}

func (f *decoder) take(n uint64) []byte {
	if f.short || n > uint64(len(f.b)) {
		f.short = true
		return make([]byte, min(n, 8))
	}
	part := f.b[:n]
	f.b = f.b[n:]
	return part
}

func (f *decoder) byte() byte { return f.take(1)[0] }

func (f *decoder) uint32() uint32 { return binary.LittleEndian.Uint32(f.take(4)) }

func (f *decoder) length() uint64 {
	switch n := f.byte(); n {
	case 0xfc:
		return uint64(binary.LittleEndian.Uint16(f.take(2)))
	case 0xfd:
		b := f.take(3)
		return uint64(b[0]) | uint64(b[1])<<8 | uint64(b[2])<<16
	case 0xfe:
		return binary.LittleEndian.Uint64(f.take(8))
	default:
		return uint64(n)
	}
}

// terminated reads a NUL-terminated string, or the rest of the packet if there is no NUL.
func (f *decoder) terminated() string {
	for i, b := range f.b {
		if b == 0 {
			s := string(f.b[:i])
			f.b = f.b[i+1:]
			return s
		}
	}

	s := string(f.b)
	f.b = nil
	return s
}
