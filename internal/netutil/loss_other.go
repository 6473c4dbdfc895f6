//go:build !linux

package netutil

import (
	"net"
	"time"
)

// setUserTimeout does nothing, because only Linux has TCP_USER_TIMEOUT.
func setUserTimeout(net.Conn, time.Duration) {}
