package client_test

import (
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/client"
)

// Call fails over only if the previous attempt had no effect, or the request is a GET.
func TestCallDoesNotRetryPossiblyAppliedRequest(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		method, path, code string
		asked              int32
	}{
		{"GET", "/x", "unavailable", 2},
		{"GET", "/x", "unknown", 2},
		{"POST", "/x", "unavailable", 2},
		{"POST", "/x", "unknown", 1},
		{"POST", "/v1/tasks/reports%2Fdaily/due", "unknown", 2},
		{"POST", "/v1/tasks/due", "unknown", 1}, // a claim on the task "due"
	} {
		var asked atomic.Int32
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			asked.Add(1)
			w.WriteHeader(http.StatusServiceUnavailable)
			_, _ = io.WriteString(w, `{"code":"`+tt.code+`"}`)
		}))
		t.Cleanup(s.Close)
		c := dial(t, s.URL+","+s.URL+"/two")
		_, err := c.Call(within(t), client.Request{Method: tt.method, Path: tt.path})
		want := client.ErrUnavailable
		if tt.asked == 1 {
			want = client.ErrUnknown
		}
		if wantErr(t, err, want); asked.Load() != tt.asked {
			t.Errorf("%s %s, %s: got an unexpected %d requests", tt.method, tt.path, tt.code, asked.Load())
		}
	}
}

func TestForeignErrorPagesAreDescribed(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ kind, body, want string }{
		{"text/html", "<title>\n 502 &amp; more\n</title>", "the server returned 502 Bad Gateway: & more"},
		{"text/html", "no page", "the server returned 502 Bad Gateway"},
		{"text/plain", "no backend\nat all", "the server returned 502 Bad Gateway: no backend"},
	} {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", tt.kind)
			w.WriteHeader(http.StatusBadGateway)
			_, _ = io.WriteString(w, tt.body)
		}))
		t.Cleanup(s.Close)
		_, err := dial(t, s.URL).Call(within(t), client.Request{})
		var p *client.Problem
		if !errors.As(err, &p) || p.Error() != tt.want {
			t.Errorf("%v, want %s", err, tt.want)
		}
	}
}

func TestForeignSuccessIsAnError(t *testing.T) {
	t.Parallel()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "<html><title>Back soon</title>")
	}))
	t.Cleanup(s.Close)
	c, ctx := dial(t, s.URL), within(t)
	_, ready := c.Call(ctx, client.Request{Path: "/readyz"})
	_, status := c.Call(ctx, client.Request{Path: "/v1/cluster"})
	_, backup := c.Stream(ctx, client.Request{Path: "/v1/cluster/backup"})
	for _, err := range []error{ready, status, backup} {
		if !errors.Is(err, client.ErrUnavailable) || !strings.Contains(err.Error(), `200 OK with a web page titled "Back soon"`) {
			t.Errorf("got %v, want ErrUnavailable with the page's title", err)
		}
	}
}

func TestResetOfAReusedConnectionLeavesTheOutcomeUnknown(t *testing.T) {
	t.Parallel()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			return
		}
		conn, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			t.Error(err)
			return
		}
		_ = conn.(*net.TCPConn).SetLinger(0)
		_ = conn.Close()
	}))
	t.Cleanup(s.Close)
	c := dial(t, s.URL, client.WithTryTimeout(time.Hour), client.WithRetryTimeout(time.Hour))
	must[[]byte](t)(c.Call(within(t), client.Request{Path: "/x"}))

	_, err := c.Call(within(t), client.Request{Method: http.MethodPost, Path: "/x"})

	wantErr(t, err, client.ErrUnknown)
}

// A redirect would take the lock key to another address.
func TestRedirectIsNotFollowed(t *testing.T) {
	t.Parallel()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/elsewhere" {
			t.Error("the client has followed the redirect")
			return
		}
		http.Redirect(w, r, "/elsewhere", http.StatusTemporaryRedirect)
	}))
	t.Cleanup(s.Close)

	_, err := dial(t, s.URL, client.WithHTTPClient(s.Client())).Call(within(t), client.Request{Path: "/x", Key: client.NewKey()})

	if err == nil {
		t.Error("the call has succeeded")
	}
}
