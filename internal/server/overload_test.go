package server_test

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/doubledutch-lock/doubledutch/internal/server"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

func TestConnectionLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t, func(c *server.Config) { c.MaxConnections = 3 })
		var open []net.Conn
		for range 3 {
			c := srv.Dial()
			// A response shows that the connection was accepted.
			servertest.RoundTrip(t, c, "GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n")
			open = append(open, c)
		}
		for path, want := range map[string]string{
			"/getLock/a": "503 The server has too many connections. Retry later, or raise --max-connections.",
			"/healthz":   "200 ok", // an orchestrator would restart a server that fails its probes
			"/readyz":    "200 ok",
		} {
			res, body := parseResponse(t, srv.Raw("GET "+path+" HTTP/1.1\r\nHost: localhost\r\n\r\n"))
			if got := fmt.Sprint(res.StatusCode, " ", strings.TrimSpace(body)); got != want || !res.Close || (res.StatusCode == 503) != (res.Header.Get("Retry-After") != "") {
				t.Errorf("%s: %s %v", path, got, res.Header)
			}
		}
		if n := srv.Metric("connections_refused_total", "total"); n != 3 {
			t.Errorf("got %v rejected connections, want 3", n)
		}
		// Closing one connection frees capacity.
		_ = open[0].Close()
		synctest.Wait()
		if n := srv.Metric("connections"); n != 2 {
			t.Errorf("got %v connections after one was closed, want 2", n)
		}
		servertest.RoundTrip(t, srv.Dial(), "GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n")
	})
}

// parseResponse parses a raw response.
func parseResponse(t *testing.T, text string) (*http.Response, string) {
	t.Helper()
	res, err := http.ReadResponse(bufio.NewReader(strings.NewReader(text)), nil)
	if err != nil {
		t.Fatalf("%v in %q", err, text)
	}
	body, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatalf("%v in %q", err, text)
	}
	return res, string(body)
}

// A rejected connection still completes the TLS handshake and gets a response.
func TestConnectionLimitOverTLS(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv, _, _ := servertest.StartTLS(t, func(c *server.Config) { c.MaxConnections = 1 })
		dial := func() net.Conn {
			c, err := srv.DialTLS(&tls.Config{InsecureSkipVerify: true})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = c.Close() })
			return c
		}
		servertest.RoundTrip(t, dial(), "GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n") // and stays
		for path, want := range map[string]int{"/getLock/a": 503, "/healthz": 200} {
			if res := servertest.RoundTrip(t, dial(), "GET "+path+" HTTP/1.1\r\nHost: localhost\r\n\r\n"); res.Status != want {
				t.Errorf("%s: %d", path, res.Status)
			}
		}
	})
}

func TestPerIPConnectionLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, far := net.Pipe()
		srv := servertest.Start(t)
		go func() {
			srv.Server.RejectConn(far, true)
			_ = far.Close()
		}()
		if res := servertest.RoundTrip(t, client, "GET /getLock/a HTTP/1.1\r\nHost: localhost\r\n\r\n"); res.Status != 429 || res.Header.Get("Retry-After") == "" {
			t.Errorf("unexpected result: %d %v", res.Status, res.Header)
		}
	})
}
