package server_test

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/server"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// serveLines is a test frontend. The line "secure" starts TLS, "panic" panics, and any other line
// is a lock to wait for.
func serveLines(svc *service.Service, c *service.Conn) {
	s := svc.NewSession(c, "words", "")
	defer s.Close()
	for lines := bufio.NewScanner(c); lines.Scan(); {
		start := time.Now()
		switch lines.Text() {
		case "panic":
			panic(servertest.CanaryKey)
		case "secure":
			_, _ = fmt.Fprintln(c, "go on")
			c.StartTLS()
			lines = bufio.NewScanner(c)
			continue
		}
		_, err := s.Acquire(lines.Text(), -1)
		c.Observe("lock", start, err)
		if err != nil {
			_, err = fmt.Fprintln(c, apierr.From(err).Code)
		} else {
			_, err = fmt.Fprintln(c, "ok")
		}
		if err != nil {
			return
		}
	}
}

func withPort(late bool) func(*server.Config) {
	return func(c *server.Config) {
		c.Ports = []server.Port{{Name: "words", Listen: "localhost:0", LateTLS: late, Serve: serveLines}}
	}
}

// wantReply sends a line and checks the response.
func wantReply(t *testing.T, conn net.Conn, line, want string) {
	t.Helper()
	servertest.Send(t, conn, line+"\n")
	if got, err := bufio.NewReader(conn).ReadString('\n'); err != nil || got != want+"\n" {
		t.Errorf("%s: %q, %v; want %q", line, got, err, want)
	}
}

// Locks are shared between protocols.
func TestPort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t, withPort(false))
		conn := srv.DialPort("words")
		wantReply(t, conn, "a", "ok")
		srv.Want(200, "false", "GET", "/getLock/a", "")
		_ = conn.Close()
		srv.Await("the release", func(tb *locktable.Table) bool { return tb.Stats().Held == 0 })
		if m := srv.Get("/metrics").Body; !strings.Contains(m, `doubledutch_door_requests_total{door="words",outcome="ok",request="lock"} 1`) {
			t.Error("the request was not counted")
		}

		holder := srv.Acquire("b")
		waiter := srv.DialPort("words")
		servertest.Send(t, waiter, "b\nb\n")
		srv.AwaitWaiters("b", 1)
		_ = waiter.Close()
		srv.AwaitWaiters("b", 0)
		srv.Want(200, "released", "GET", "/releaseLock/b/"+holder, "")
		srv.Acquire("b")

		broken := srv.DialPort("words")
		servertest.Send(t, broken, "panic\n")
		if _, err := io.ReadAll(broken); err != nil {
			t.Error(err)
		}
		wantReply(t, srv.DialPort("words"), "a", "ok")
	})
}

func TestPortWithTLS(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, late := range []bool{false, true} {
			srv, _, _ := servertest.StartTLS(t, withPort(late))
			srv.UseTLS(false)
			conn := srv.DialPort("words")
			if late {
				wantReply(t, conn, "secure", "go on")
			}
			secure := tls.Client(conn, &tls.Config{InsecureSkipVerify: true})
			wantReply(t, secure, "a", "ok")
			holder := srv.Acquire("b")
			servertest.Send(t, secure, "b\n")
			srv.AwaitWaiters("b", 1)
			_ = conn.Close()
			srv.AwaitWaiters("b", 0)
			srv.Want(200, "released", "GET", "/releaseLock/b/"+holder, "")
		}
	})
}

// corked is a connection that holds back what is written to it until the next read.
type corked struct {
	net.Conn
	held bytes.Buffer
}

func (c *corked) Write(b []byte) (int, error) { return c.held.Write(b) }

func (c *corked) Read(b []byte) (int, error) {
	if _, err := c.held.WriteTo(c.Conn); err != nil {
		return 0, err
	}
	return c.Conn.Read(b)
}

// The Redis frontend batches the commands that one read returns.
func TestPortReadsAllTLSRecordsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		echoOneRead := func(_ *service.Service, c *service.Conn) {
			b := make([]byte, 100)
			n, _ := c.Read(b)
			_, _ = c.Write(b[:n])
		}
		srv, _, _ := servertest.StartTLS(t, func(c *server.Config) {
			c.Ports = []server.Port{{Name: "echo", Listen: "localhost:0", Serve: echoOneRead}}
		})
		secure := tls.Client(&corked{Conn: srv.DialPort("echo")}, &tls.Config{InsecureSkipVerify: true})
		servertest.Send(t, secure, "one record, ")
		wantReply(t, secure, "and another", "one record, and another")
	})
}

// At shutdown, a waiting client gets an error and an idle client is disconnected. The locks of both
// are left to expire.
func TestShutdownOfPort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t, withPort(false))
		idle, waits := srv.DialPort("words"), srv.DialPort("words")
		wantReply(t, idle, "a", "ok")
		wantReply(t, waits, "b", "ok")
		srv.Acquire("c")
		servertest.Send(t, waits, "c\n")
		srv.AwaitWaiters("c", 1)
		ctx, cancel := context.WithTimeout(t.Context(), servertest.Timeout)
		defer cancel()
		if err := srv.Server.Shutdown(ctx); err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(waits); err != nil || string(got) != "unavailable\n" {
			t.Errorf("unexpected result: %q, %v", got, err)
		}
		if got, err := io.ReadAll(idle); err != nil || len(got) != 0 {
			t.Errorf("unexpected result: %q, %v", got, err)
		}
		time.Sleep(20 * time.Second)
		srv.Await("the leases outlast their connections", func(tb *locktable.Table) bool { return tb.Stats().Held == 3 })
	})
}

func TestPortIsNotExposed(t *testing.T) {
	for listen, want := range map[string]string{
		"0.0.0.0:0": "refusing to listen on 0.0.0.0:0 without TLS",
		"6379":      "--words-listen must be host:port",
	} {
		_, err := server.New(server.Config{Backend: &servertest.Spy{}, Logger: slog.New(slog.DiscardHandler), Ports: []server.Port{{Name: "words", Listen: listen}}})
		if err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%s: %v", listen, err)
		}
	}
	s, err := server.New(server.Config{Backend: &servertest.Spy{}, Logger: slog.New(slog.DiscardHandler), Insecure: true, Ports: []server.Port{{Name: "words", Listen: "0.0.0.0:0"}}})
	if err != nil || !slices.Equal(s.Exposed(), []string{"0.0.0.0:0"}) {
		t.Errorf("with --insecure, got the exposed addresses %v, %v", s.Exposed(), err)
	}
}
