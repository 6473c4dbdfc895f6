package httpserver

import (
	"errors"
	"log/slog"
	"net"
	"sync/atomic"
	"time"
)

// loggingListener logs Accept errors, which usually mean that the process has run out of file
// descriptors. net/http retries them silently.
type loggingListener struct {
	net.Listener
	log        *slog.Logger
	lastLogged atomic.Int64 // Unix time in seconds
}

// Accept implements net.Listener.
func (l *loggingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil && !errors.Is(err, net.ErrClosed) {
		now := time.Now().Unix()
		if last := l.lastLogged.Load(); now-last >= logInterval && l.lastLogged.CompareAndSwap(last, now) {
			l.log.Warn("failed to accept connection", "door", "http", "error", err)
		}
	}
	return conn, err
}
