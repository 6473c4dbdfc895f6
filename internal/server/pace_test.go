package server

import (
	"io"
	"net"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/httpserver"
	"github.com/doubledutch-lock/doubledutch/internal/netutil"
)

const askFirst = "GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n"

// TestLateFirstRequest: a client connects, and is so busy that its first request comes a minute and a half later, in pieces.
func TestLateFirstRequest(t *testing.T) {
	inBubble(t, func(t *testing.T, _ *Server, ln *pipeListener) {
		for _, more := range []string{"", "Transfer-Encoding: chunked\r\n"} {
			c := ln.dial()
			time.Sleep(90 * time.Second)
			head, rest := askFirst[:20], askFirst[20:len(askFirst)-2]+more+"\r\n"
			if _, err := io.WriteString(c, head); err != nil {
				t.Fatal(err)
			}
			time.Sleep(20 * time.Second)
			if more != "" {
				rest += "0\r\n\r\n"
			}
			if res := ask(t, c, rest); res.StatusCode != 200 {
				t.Errorf("%q: %d", more, res.StatusCode)
			}
			_ = c.Close()
		}
	})
}

// roomForEight lets a server have so many connections.
func roomForEight(s *Server, ln net.Listener) net.Listener {
	return netutil.NewLimiter(8, 0, s.stats).Bound(ln, nil)
}

// TestSilenceWhenConnectionsAreScarce: with three quarters of them in use, silent ones make way, those that were there before as well.
func TestSilenceWhenConnectionsAreScarce(t *testing.T) {
	inBubbleBehind(t, roomForEight, func(t *testing.T, _ *Server, ln *pipeListener) {
		var silent []net.Conn
		for range 5 {
			silent = append(silent, ln.dial())
		}
		ask(t, silent[0], askFirst)
		time.Sleep(30 * time.Second)
		silent = append(silent, ln.dial())
		start := time.Now()
		for i, c := range silent {
			_ = silentFor(c)
			if took := time.Since(start); took < netutil.HurriedTimeout || took > netutil.HurriedTimeout+time.Second {
				t.Errorf("silent connection %d was closed after %v", i, took)
			}
		}
		// There is room again, and time.
		if took := silentFor(ln.dial()); took < httpserver.IdleTimeout {
			t.Errorf("with room, a silent connection was closed after %v", took)
		}
	})
}

// silentFor returns how long it takes until the server closes a silent connection.
func silentFor(c net.Conn) time.Duration {
	start := time.Now()
	_, _ = io.Copy(io.Discard, c)
	return time.Since(start)
}
