package server_test

import (
	"errors"
	"io"
	"net"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/server"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

func withHealthPort(config *server.Config) { config.HealthListen = "127.0.0.1:0" }

func dialHealthPort(t *testing.T, srv *servertest.Server) net.Conn {
	t.Helper()
	conn, err := srv.DialContext(t.Context(), "tcp", srv.Server.HealthAddr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

func probe(t *testing.T, srv *servertest.Server, path string) (status int) {
	t.Helper()
	return servertest.RoundTrip(t, dialHealthPort(t, srv), "GET "+path+" HTTP/1.1\r\nHost: localhost\r\n\r\n").Status
}

func TestHealthPortRespondsDuringAFloodOfConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv, _, _ := servertest.StartTLS(t, withHealthPort, func(config *server.Config) { config.MaxConnections = 2 })
		stallInput(srv.Server, time.Minute)
		for range 20 {
			defer srv.Dial().Close()
		}
		synctest.Wait()

		start := time.Now()
		for range 20 {
			for _, path := range []string{"/healthz", "/readyz"} {
				if status := probe(t, srv, path); status != 200 || time.Since(start) > 0 {
					t.Fatalf("%s: got %d after %v", path, status, time.Since(start))
				}
			}
		}
		time.Sleep(time.Minute)
	})
}

func TestHealthPortServesOnlyTheProbes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t, withHealthPort)
		srv.UseBackend(unhealthy{Backend: srv.Backend})

		for path, want := range map[string]int{"/healthz": 200, "/readyz": 503, "/getLock/a": 404, "/metrics": 404, "/": 404} {
			if got := probe(t, srv, path); got != want {
				t.Errorf("%s: got %d, want %d", path, got, want)
			}
		}
	})
}

func TestHealthPortClosesSilentConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn := dialHealthPort(t, servertest.Start(t, withHealthPort))
		start := time.Now()
		_, _ = io.Copy(io.Discard, conn)
		if took := time.Since(start); took != 5*time.Second {
			t.Errorf("the connection was closed after %v, want 5s", took)
		}
	})
}

// remoteHosts gives each connection the remote address that host has when it is accepted.
type remoteHosts struct {
	net.Listener
	host *atomic.Uint32
}

func (l remoteHosts) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return connFromHost{conn, byte(l.host.Load())}, nil
}

type connFromHost struct {
	net.Conn
	host byte
}

func (c connFromHost) RemoteAddr() net.Addr {
	return &net.TCPAddr{IP: net.IPv4(192, 0, 2, c.host), Port: 1}
}

func TestOneAddressCannotFillTheHealthPortButFourCan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var host atomic.Uint32
		srv := servertest.Start(t, withHealthPort, func(config *server.Config) {
			listen := config.ListenFunc
			config.ListenFunc = func(hostport string) (net.Listener, error) {
				listener, err := listen(hostport)
				return remoteHosts{listener, &host}, err
			}
		})

		for i, want := range []int{8, 8, 8, 8, 0} {
			host.Store(uint32(1 + i))
			open := 0
			for range 9 {
				conn := dialHealthPort(t, srv)
				_ = conn.SetReadDeadline(time.Now().Add(time.Millisecond))
				if _, err := conn.Read(make([]byte, 1)); errors.Is(err, os.ErrDeadlineExceeded) {
					open++
				}
			}
			if open != want {
				t.Errorf("address %d has %d connections, want %d", 1+i, open, want)
			}
		}
	})
}
