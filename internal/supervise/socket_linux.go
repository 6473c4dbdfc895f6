//go:build !plain

package supervise

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"golang.org/x/sys/unix"
)

// controlSocket is one end of the socket between the wrapper and the guardian. Each message is one
// packet.
type controlSocket int

// maxMessage exceeds the size of any message.
const maxMessage = 16 << 10

// newSocketPair returns the wrapper's end and the guardian's end.
func newSocketPair() (wrapper, guardian controlSocket, err error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return -1, -1, fmt.Errorf("socketpair: %w", err)
	}
	return controlSocket(fds[0]), controlSocket(fds[1]), nil
}

// send sends a message without blocking. It fails if the peer is gone or the socket buffer is full.
func (s controlSocket) send(message any) error {
	data, err := json.Marshal(message)
	if err != nil {
		return err
	}
	return unix.Send(int(s), data, unix.MSG_DONTWAIT|unix.MSG_NOSIGNAL)
}

// receive reads one message. It returns io.EOF after the peer's last message, and unix.EAGAIN if
// flags has unix.MSG_DONTWAIT and no message is pending.
func (s controlSocket) receive(message any, flags int) error {
	var buf [maxMessage]byte
	for {
		n, _, err := unix.Recvfrom(int(s), buf[:], flags)
		switch {
		case errors.Is(err, unix.EINTR):
		case errors.Is(err, unix.ECONNRESET):
			// The peer has exited with unread messages. This error comes once, before the messages
			// that it has sent.
		case err == nil && n == 0:
			return io.EOF
		case err != nil:
			return err
		default:
			return json.Unmarshal(buf[:n], message)
		}
	}
}

func (s controlSocket) close() { _ = unix.Close(int(s)) }
