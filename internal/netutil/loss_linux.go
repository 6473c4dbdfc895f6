package netutil

import (
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// setUserTimeout limits how long sent data may stay unacknowledged. Keepalive probes pause during
// that time, and the default is about 15 minutes.
func setUserTimeout(c net.Conn, d time.Duration) {
	if raw := Raw(c); raw != nil {
		_ = raw.Control(func(fd uintptr) {
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(d.Milliseconds()))
		})
	}
}
