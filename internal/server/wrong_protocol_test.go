package server_test

import (
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
	"github.com/doubledutch-lock/doubledutch/test/support/memnet"
)

func TestWrongProtocolIsLogged(t *testing.T) {
	const request = "GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n"
	for _, c := range []struct {
		what        string
		secure      bool
		first, want string
	}{
		{"PROXY version 1", false, "PROXY TCP4 192.0.2.1 192.0.2.2 1 2\r\n" + request, "PROXY protocol header"},
		{"PROXY version 2 before TLS", true, "\r\n\r\n\x00\r\nQUIT\n\x20\x00\x00\x00", "PROXY protocol header"},
		{"plain text", true, "*1\r\n$4\r\nPING\r\n", "plain text to a TLS port"},
		{"TLS", false, "\x16\x03\x01\x00\x01\x01", "TLS on a port without it"},
		{"no mistake", false, request, ""},
	} {
		t.Run(c.what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var srv *servertest.Server
				if c.secure {
					srv, _, _ = servertest.StartTLS(t, withPort(false))
				} else {
					srv = servertest.Start(t, withPort(false))
				}
				for _, conn := range []net.Conn{srv.Dial(), srv.Dial(), srv.DialPort("words"), srv.DialPort("words")} {
					servertest.Send(t, conn, c.first)
					_ = conn.(*memnet.Conn).CloseWrite() // fails if the server has reset the connection
					_, _ = io.Copy(io.Discard, conn)
				}
				log := srv.Logs.String()
				if c.want == "" && strings.Contains(log, "WARN") {
					t.Errorf("got a warning: %s", log)
				}
				if n := strings.Count(log, c.want); c.want != "" && n != 2 {
					t.Errorf("got %d warnings, want one per port: %s", n, log)
				}
			})
		})
	}
}
