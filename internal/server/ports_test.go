package server

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// servePlainWords is a door for tests: "secure" starts TLS, "panic" panics, and every other line is a lock to wait for.
func servePlainWords(d *service.Service, c *service.Conn) {
	s := d.NewSession(c, "words", "")
	defer s.ReleaseAll()
	for lines := bufio.NewScanner(c); lines.Scan(); {
		start := time.Now()
		switch lines.Text() {
		case "panic":
			panic(plantedKey)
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

func withPort(late bool) func(*Config) {
	return func(c *Config) {
		c.Ports = []Port{{Name: "words", Listen: "localhost:0", LateTLS: late, Serve: servePlainWords}}
	}
}

// dialPort connects to the port for words.
func (d *door) dialPort() net.Conn {
	d.t.Helper()
	conn, err := net.Dial("tcp", d.server.PortAddr("words").String())
	if err != nil {
		d.t.Fatal(err)
	}
	d.t.Cleanup(func() { _ = conn.Close() })
	_ = conn.SetDeadline(time.Now().Add(patience))
	return conn
}

// hears sends a line and checks the answer.
func hears(t *testing.T, conn net.Conn, line, want string) {
	t.Helper()
	say(t, conn, line+"\n")
	if got, err := bufio.NewReader(conn).ReadString('\n'); err != nil || got != want+"\n" {
		t.Errorf("%s: %q, %v; want %q", line, got, err, want)
	}
}

// TestPort: a lock taken in another protocol is a lock like any other.
func TestPort(t *testing.T) {
	d := openDoor(t, withPort(false))
	conn := d.dialPort()
	hears(t, conn, "a", "ok")
	d.want(200, "false", "GET", "/getLock/a", "")
	_ = conn.Close()
	d.until("the end of the hold", func(tb *locktable.Table) bool { return tb.Stats().Held == 0 })
	if m := d.get("/metrics").body; !strings.Contains(m, `doubledutch_door_requests_total{door="words",outcome="ok",request="lock"} 1`) {
		t.Error("the request was not counted")
	}

	holder := d.take("b")
	waiter := d.dialPort()
	say(t, waiter, "b\nb\n")
	d.waiting("b", 1)
	_ = waiter.Close()
	d.waiting("b", 0)
	d.want(200, "released", "GET", "/releaseLock/b/"+holder, "")
	d.take("b")

	broken := d.dialPort()
	say(t, broken, "panic\n")
	if _, err := io.ReadAll(broken); err != nil {
		t.Error(err)
	}
	hears(t, d.dialPort(), "a", "ok")
}

func TestPortWithTLS(t *testing.T) {
	for _, late := range []bool{false, true} {
		d, _, _ := openTLS(t, withPort(late))
		d.overTLS(false)
		conn := d.dialPort()
		if late {
			hears(t, conn, "secure", "go on")
		}
		secure := tls.Client(conn, &tls.Config{InsecureSkipVerify: true})
		hears(t, secure, "a", "ok")
		holder := d.take("b")
		say(t, secure, "b\n")
		d.waiting("b", 1)
		_ = conn.Close()
		d.waiting("b", 0)
		d.want(200, "released", "GET", "/releaseLock/b/"+holder, "")
	}
}

// TestShutdownOfPort: a client that waits is told so, one that is idle sees the end of its connection, and both lose what they hold.
func TestShutdownOfPort(t *testing.T) {
	d := openDoor(t, withPort(false))
	idle, waits := d.dialPort(), d.dialPort()
	hears(t, idle, "a", "ok")
	hears(t, waits, "b", "ok")
	d.take("c")
	say(t, waits, "c\n")
	d.waiting("c", 1)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	if err := d.server.Shutdown(ctx); err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(waits); err != nil || string(got) != "unavailable\n" {
		t.Errorf("%q, %v", got, err)
	}
	if got, err := io.ReadAll(idle); err != nil || len(got) != 0 {
		t.Errorf("%q, %v", got, err)
	}
	d.until("the end of their holds", func(tb *locktable.Table) bool { return tb.Stats().Held == 1 })
}

func TestPortIsNotExposed(t *testing.T) {
	for listen, want := range map[string]string{
		"0.0.0.0:0": "refusing to listen on 0.0.0.0:0 for the whole network",
		"6379":      "--words-listen wants host:port",
	} {
		_, err := New(Config{Backend: &spy{}, Logger: slog.New(slog.DiscardHandler), Ports: []Port{{Name: "words", Listen: listen}}})
		if err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%s: %v", listen, err)
		}
	}
	s, err := New(Config{Backend: &spy{}, Logger: slog.New(slog.DiscardHandler), Insecure: true, Ports: []Port{{Name: "words", Listen: "0.0.0.0:0"}}})
	if err != nil || !slices.Equal(s.exposed, []string{"0.0.0.0:0"}) {
		t.Errorf("with --insecure the operator is warned of %v, %v", s.exposed, err)
	}
}
