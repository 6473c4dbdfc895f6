package httpserver

import (
	"errors"
	"log/slog"
	"net"
	"sync/atomic"
	"time"
)

// toldListener tells the operator why clients wait to be connected: most likely there are too few file descriptors. net/http tries again.
type toldListener struct {
	net.Listener
	log  *slog.Logger
	told atomic.Int64 // when it was last told, in seconds
}

// Accept is that of the listener below.
func (l *toldListener) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	if err != nil && !errors.Is(err, net.ErrClosed) {
		now := time.Now().Unix()
		if last := l.told.Load(); now-last >= tellAgain && l.told.CompareAndSwap(last, now) {
			l.log.Warn("a connection could not be accepted", "door", "http", "error", err)
		}
	}
	return nc, err
}
