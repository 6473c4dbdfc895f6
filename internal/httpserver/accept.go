package httpserver

import (
	"errors"
	"log/slog"
	"net"

	"golang.org/x/time/rate"
)

// loggingListener logs Accept errors, which usually mean that the process has run out of file
// descriptors. net/http retries them silently.
type loggingListener struct {
	net.Listener
	log      *slog.Logger
	warnings rate.Sometimes
}

func newLoggingListener(ln net.Listener, log *slog.Logger) *loggingListener {
	return &loggingListener{Listener: ln, log: log, warnings: rate.Sometimes{Interval: logInterval}}
}

// Accept implements net.Listener.
func (l *loggingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil && !errors.Is(err, net.ErrClosed) {
		l.warnings.Do(func() { l.log.Warn("failed to accept connection", "door", "http", "error", err) })
	}
	return conn, err
}
