package httpserver

import (
	"errors"
	"log/slog"
	"net"
	"sync/atomic"
	"time"
)

// loggingListener tells the operator why clients wait to be connected: most likely there are too few file descriptors. net/http tries again.
type loggingListener struct {
	net.Listener
	log        *slog.Logger
	lastLogged atomic.Int64 // when it was last told, in seconds
}

// Accept is that of the listener below.
func (l *loggingListener) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	if err != nil && !errors.Is(err, net.ErrClosed) {
		now := time.Now().Unix()
		if last := l.lastLogged.Load(); now-last >= logInterval && l.lastLogged.CompareAndSwap(last, now) {
			l.log.Warn("failed to accept connection", "door", "http", "error", err)
		}
	}
	return nc, err
}
