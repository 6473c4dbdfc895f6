package netutil

import (
	"net"
	"time"
)

// The TCP settings of TolerateLoss. To outlast 30 s of packet loss, lossTimeout must cover the idle
// time before the first probe, and the pause between retransmissions, which by then is 30 s too.
const (
	lossProbeAfter    = 15 * time.Second
	lossProbeInterval = 5 * time.Second
	lossTimeout       = time.Minute
)

// TolerateLoss wraps ln for a protocol whose locks end with their connection. Its TCP connections
// outlast 30 s of packet loss, and are dropped when the peer has acknowledged nothing for a minute.
// Except on Linux, the system's own limit applies while data is unacknowledged.
func TolerateLoss(ln net.Listener) net.Listener { return lossListener{ln} }

type lossListener struct{ net.Listener }

// Accept implements net.Listener.
func (l lossListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if tcp, ok := conn.(*net.TCPConn); ok {
		// These fail only if the connection is broken already, which its first read reports.
		_ = tcp.SetKeepAliveConfig(net.KeepAliveConfig{
			Enable:   true,
			Idle:     lossProbeAfter,
			Interval: lossProbeInterval,
			Count:    int((lossTimeout - lossProbeAfter) / lossProbeInterval),
		})
		setUserTimeout(tcp, lossTimeout)
	}
	return conn, err
}
