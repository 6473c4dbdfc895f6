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
func (s controlSocket) send(message any) error {
	data, err := json.Marshal(message)
	if err != nil {
		return err
	}
	data = append(binary.BigEndian.AppendUint16(nil, uint16(len(data))), data...)

	n, err := unix.SendmsgN(int(s), data, nil, nil, unix.MSG_DONTWAIT)
	if err == nil && n < len(data) {
		// The stream is corrupt; the guardian terminates the command at EOF.
		_ = unix.Shutdown(int(s), unix.SHUT_RDWR)
		return io.ErrShortWrite
	}
	return err
}

// receive reads one message. It returns io.EOF after the peer's last message, and unix.EAGAIN if
// flags has unix.MSG_DONTWAIT and no message is pending.
func (s controlSocket) receive(message any, flags int) error {
	var size [2]byte
	if err := s.read(size[:1], flags); err != nil {
		return err
	}
	if err := s.read(size[1:], 0); err != nil { // the rest was sent in the same write
		return err
	}

	data := make([]byte, binary.BigEndian.Uint16(size[:]))
	if err := s.read(data, 0); err != nil {
		return err
	}
	return json.Unmarshal(data, message)
}

func (s controlSocket) read(data []byte, flags int) error {
	for len(data) > 0 {
		n, _, err := unix.Recvfrom(int(s), data, flags)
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
			data = data[n:]
		}
	}
	return nil
}

func (s controlSocket) close() { _ = unix.Close(int(s)) }
