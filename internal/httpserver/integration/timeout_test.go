package integration_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/httpserver"
	"github.com/doubledutch-lock/doubledutch/internal/netutil"
	"github.com/doubledutch-lock/doubledutch/internal/server"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// The wait is much longer than the server's read, write and idle timeouts.
func TestLongWaitOutlivesTheTimeouts(t *testing.T) {
	servertest.InBubble(t, func(t *testing.T, ln *servertest.Bubble) {
		holder, waiter := ln.Dial(), ln.Dial()
		defer holder.Close()
		defer waiter.Close()
		servertest.RoundTrip(t, holder, "GET /getLock/q/600 HTTP/1.1\r\nHost: localhost\r\n\r\n")
		start := time.Now()
		res := servertest.RoundTrip(t, waiter, "GET /getLock/q?timeout=1800 HTTP/1.1\r\nHost: localhost\r\n\r\n")
		if got := res.Body; !servertest.KeyPattern.MatchString(got) {
			t.Errorf("the waiter got %q", got)
		}
		// The holder never releases, so the lock is granted when its TTL expires.
		if took := time.Since(start); took < 599*time.Second || took > 602*time.Second {
			t.Errorf("granted after %v", took)
		}
		// The connection is still usable.
		if got := servertest.RoundTrip(t, waiter, "GET /getLock/q HTTP/1.1\r\nHost: localhost\r\n\r\n").Body; got != "false" {
			t.Errorf("the next request got %q", got)
		}
	})
}

// HTTP/2 enforces its deadlines per stream, so it needs its own test.
func TestLongWaitOverHTTP2(t *testing.T) {
	servertest.InBubble(t, func(t *testing.T, ln *servertest.Bubble) {
		var p http.Protocols
		p.SetUnencryptedHTTP2(true)
		transport := &http.Transport{Protocols: &p, DialContext: func(context.Context, string, string) (net.Conn, error) { return ln.Dial(), nil }}
		defer transport.CloseIdleConnections()
		get := func(path string) string {
			r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://localhost"+path, http.NoBody)
			if err != nil {
				t.Fatal(err)
			}
			res, err := transport.RoundTrip(r)
			if err != nil {
				t.Fatal(err)
			}
			defer res.Body.Close()
			body, _ := io.ReadAll(res.Body)
			return string(body)
		}
		get("/getLock/q/600")
		if got := get("/getLock/q?timeout=1800"); !servertest.KeyPattern.MatchString(got) {
			t.Errorf("the waiter got %q", got)
		}
	})
}

func TestLongWaitTimesOut(t *testing.T) {
	servertest.InBubble(t, func(t *testing.T, ln *servertest.Bubble) {
		c := ln.Dial()
		defer c.Close()
		servertest.RoundTrip(t, c, "GET /getLock/q/9999 HTTP/1.1\r\nHost: localhost\r\n\r\n")
		start := time.Now()
		if got := servertest.RoundTrip(t, c, "GET /getLock/q?timeout=90 HTTP/1.1\r\nHost: localhost\r\n\r\n").Body; got != "false" {
			t.Errorf("got %q", got)
		}
		if took := time.Since(start); took < 90*time.Second || took > 91*time.Second {
			t.Errorf("got the response after %v, want 90s", took)
		}
	})
}

// endsWithin sends some bytes, and returns the time until the server closes the connection and what
// it responded.
func endsWithin(t *testing.T, ln *servertest.Bubble, sent string) (time.Duration, string) {
	t.Helper()
	c := ln.Dial()
	defer c.Close()
	start := time.Now()
	if sent != "" {
		if _, err := io.WriteString(c, sent); err != nil {
			t.Fatal(err)
		}
	}
	data, err := io.ReadAll(c)
	if err != nil {
		t.Fatal(err)
	}
	return time.Since(start), string(data)
}

func TestSlowClientsTimeOut(t *testing.T) {
	servertest.InBubble(t, func(t *testing.T, ln *servertest.Bubble) {
		for _, c := range []struct {
			what, sent, response string
			after                time.Duration
		}{
			{"nothing", "", "", httpserver.IdleTimeout},
			{"half a header", "GET /getLock/a HTTP/1.1\r\nHost: loc", "", httpserver.IdleTimeout},
			{"half a body", "POST /v1/locks/a HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: 100\r\n\r\n{", "HTTP/1.1 408 ", httpserver.IdleTimeout},
			{"an answered request", "GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n", "HTTP/1.1 200 OK", httpserver.IdleTimeout},
		} {
			took, response := endsWithin(t, ln, c.sent)
			if took < c.after || took > c.after+time.Second || !strings.HasPrefix(response, c.response) {
				t.Errorf("%s: after %v %q, want %v %q", c.what, took, response, c.after, c.response)
			}
		}
	})
}

const askFirst = "GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n"

// A busy client sends its first request in pieces, 90 seconds after connecting.
func TestLateFirstRequest(t *testing.T) {
	servertest.InBubble(t, func(t *testing.T, ln *servertest.Bubble) {
		for _, more := range []string{"", "Transfer-Encoding: chunked\r\n"} {
			c := ln.Dial()
			time.Sleep(90 * time.Second)
			head, rest := askFirst[:20], askFirst[20:len(askFirst)-2]+more+"\r\n"
			if _, err := io.WriteString(c, head); err != nil {
				t.Fatal(err)
			}
			time.Sleep(20 * time.Second)
			if more != "" {
				rest += "0\r\n\r\n"
			}
			if res := servertest.RoundTrip(t, c, rest); res.Status != 200 {
				t.Errorf("%q: %d", more, res.Status)
			}
			_ = c.Close()
		}
	})
}

// Once three quarters of the connections are in use, idle ones time out sooner, including those
// that were already open.
func TestIdleTimeoutShrinksWhenConnectionsAreScarce(t *testing.T) {
	servertest.InBubble(t, func(t *testing.T, ln *servertest.Bubble) {
		var silent []net.Conn
		for range 5 {
			silent = append(silent, ln.Dial())
		}
		servertest.RoundTrip(t, silent[0], askFirst)
		time.Sleep(30 * time.Second)
		silent = append(silent, ln.Dial())
		start := time.Now()
		for i, c := range silent {
			_ = silentFor(c)
			if took := time.Since(start); took < netutil.HurriedTimeout || took > netutil.HurriedTimeout+time.Second {
				t.Errorf("silent connection %d was closed after %v", i, took)
			}
		}
		// With capacity available again, the normal timeout applies.
		if took := silentFor(ln.Dial()); took < httpserver.IdleTimeout {
			t.Errorf("with room, a silent connection was closed after %v", took)
		}
	}, func(c *server.Config) { c.MaxConnections = 8 })
}

// In an overload, a holder whose connection was closed would get no other one in time.
func TestScarcitySparesTheConnectionOfARenewal(t *testing.T) {
	post := func(path, body string) string {
		return fmt.Sprintf("POST %s HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s",
			path, len(body), body)
	}
	lock, task, session := `{"key":"`+servertest.Key(1)+`"}`, `{"key":"`+servertest.Key(2)+`"}`, servertest.Key(3)
	unknown := `{"session":"` + servertest.Key(4) + `"}`
	renewal := post("/v1/locks/a/renew", lock)

	for name, test := range map[string]struct {
		requests []string
		isSpared bool
	}{
		"a lock":               {[]string{renewal}, true},
		"a lock key":           {[]string{post("/v1/holds/renew", lock)}, true},
		"a task":               {[]string{post("/v1/tasks/t/renew", task)}, true},
		"a session":            {[]string{post("/v1/sessions/"+session+"/renew", "")}, true},
		"one of several":       {[]string{post("/v1/renew", `{"renewals":[`+unknown+`,{"session":"`+session+`"},`+unknown+`]}`)}, true},
		"beside the fast path": {[]string{post("/v1/locks/a/renew", lock+strings.Repeat(" ", 5000))}, true},

		"a failed renewal":          {[]string{post("/v1/locks/b/renew", lock)}, false},
		"none of several":           {[]string{post("/v1/renew", `{"renewals":[`+unknown+`]}`)}, false},
		"a request after a renewal": {[]string{renewal, askFirst}, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				srv := servertest.Start(t, func(c *server.Config) { c.MaxConnections = 8 })
				setUp := srv.Dial()
				servertest.RoundTrip(t, setUp, post("/v1/locks/a", lock))
				servertest.RoundTrip(t, setUp, post("/v1/tasks/t", task))
				servertest.RoundTrip(t, setUp, post("/v1/sessions", `{"id":"`+session+`"}`))
				for range 5 {
					srv.Dial()
				}

				holder := srv.Dial()
				_ = holder.SetDeadline(time.Time{})
				for _, request := range test.requests {
					servertest.RoundTrip(t, holder, request)
				}
				want := netutil.HurriedTimeout
				if test.isSpared {
					want = httpserver.IdleTimeout
				}
				if took := silentFor(holder); took < want || took > want+time.Second {
					t.Errorf("the connection was closed after %v, want %v", took, want)
				}
			})
		})
	}
}

// silentFor returns how long the server takes to close an idle connection.
func silentFor(c net.Conn) time.Duration {
	start := time.Now()
	_, _ = io.Copy(io.Discard, c)
	return time.Since(start)
}

// The client sends only the headers. The error response must not wait for the body.
func TestErrorsDoNotWaitForTheBody(t *testing.T) {
	servertest.InBubble(t, func(t *testing.T, ln *servertest.Bubble) {
		for _, length := range []string{"Content-Length: 10", "Content-Length: 1000000", "Transfer-Encoding: chunked"} {
			for path, want := range map[string]int{"/v1/locks/a": 401, "/nowhere": 404, "/healthz": 405} {
				c := ln.Dial()
				start := time.Now()
				res := servertest.RoundTrip(t, c, "POST "+path+" HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n"+length+"\r\n\r\n")
				if res.Status != want || time.Since(start) > time.Second {
					t.Errorf("%s, %s: %d after %v", path, length, res.Status, time.Since(start))
				}
				_ = c.Close()
			}
		}
	}, servertest.WithAPIKey)
}
