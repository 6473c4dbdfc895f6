//go:build darwin || plain

package supervise

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"golang.org/x/sys/unix"
)

// controlSocket is one end of the socket between the wrapper and the guardian. Each message has a
// length prefix.
type controlSocket int

// maxMessage exceeds the size of any message.
const maxMessage = 16 << 10

// newSocketPair returns the wrapper's end and the guardian's end.
func newSocketPair() (wrapper, guardian controlSocket, err error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM, 0)
	if err != nil {
		return -1, -1, fmt.Errorf("socketpair: %w", err)
	}
	for _, fd := range fds {
		unix.CloseOnExec(fd)
		_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_SNDBUF, 16*maxMessage)
	}
	return controlSocket(fds[0]), controlSocket(fds[1]), nil
}

// send sends a message without blocking. It fails if the peer is gone or the socket buffer is full.
func (w controlSocket) send(message any) error {
	b, err := json.Marshal(message)
	if err != nil {
		return err
	}
	b = append(binary.BigEndian.AppendUint16(nil, uint16(len(b))), b...)
	n, err := unix.SendmsgN(int(w), b, nil, nil, unix.MSG_DONTWAIT)
	if err == nil && n < len(b) {
		// The stream is corrupt; the guardian terminates the command at EOF.
		_ = unix.Shutdown(int(w), unix.SHUT_RDWR)
		return io.ErrShortWrite
	}
	return err
}

// receive reads one message. It returns io.EOF after the peer's last message, and unix.EAGAIN if
// flags has unix.MSG_DONTWAIT and no message is pending.
func (w controlSocket) receive(message any, flags int) error {
	var size [2]byte
	if err := w.read(size[:1], flags); err != nil {
		return err
	}
	if err := w.read(size[1:], 0); err != nil { // the rest was sent in the same write
		return err
	}
	b := make([]byte, binary.BigEndian.Uint16(size[:]))
	if err := w.read(b, 0); err != nil {
		return err
	}
	return json.Unmarshal(b, message)
}

func (w controlSocket) read(b []byte, flags int) error {
	for len(b) > 0 {
		n, _, err := unix.Recvfrom(int(w), b, flags)
		switch {
		case errors.Is(err, unix.EINTR):
		case errors.Is(err, unix.ECONNRESET):
			// The peer has exited with unread messages. This error comes once, before the messages
			// that it has sent.
		case err != nil:
			return err
		case n == 0:
			return io.EOF
		default:
			b = b[n:]
		}
	}
	return nil
}

func (w controlSocket) close() { _ = unix.Close(int(w)) }
