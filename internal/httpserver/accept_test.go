package httpserver

import (
	"bytes"
	"log/slog"
	"net"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// exhausted is a listener that has run out of file descriptors.
type exhausted struct{ net.Listener }

func (exhausted) Accept() (net.Conn, error) { return nil, syscall.EMFILE }

func TestAcceptErrorsAreLoggedOncePerInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		l := newLoggingListener(exhausted{}, slog.New(slog.NewTextHandler(&log, nil)))
		for range 2 {
			for range 100 {
				if _, err := l.Accept(); err == nil {
					t.Fatal("got a connection, want an error")
				}
			}
			time.Sleep(logInterval)
		}
		if n := strings.Count(log.String(), "failed to accept connection"); n != 2 {
			t.Errorf("got %d log lines in two minutes, want 2", n)
		}
	})
}
