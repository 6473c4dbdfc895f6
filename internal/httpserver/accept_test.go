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

// exhausted is a listener without file descriptors.
type exhausted struct{ net.Listener }

func (exhausted) Accept() (net.Conn, error) { return nil, syscall.EMFILE }

func TestAcceptErrorsAreTold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		l := &loggingListener{Listener: exhausted{}, log: slog.New(slog.NewTextHandler(&log, nil))}
		for range 2 {
			for range 100 {
				if _, err := l.Accept(); err == nil {
					t.Fatal("there is a connection")
				}
			}
			time.Sleep(logInterval * time.Second)
		}
		if n := strings.Count(log.String(), "could not be accepted"); n != 2 {
			t.Errorf("%d lines in two minutes", n)
		}
	})
}
