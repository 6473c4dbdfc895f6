package client_test

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/doubledutch-lock/doubledutch/client"
)

// Call and Stream reach routes that have no method of their own.
func TestCallAndStream(t *testing.T) {
	t.Parallel()
	c, ctx := open(t, client.WithPatience(-1)), within(t)
	l := must[*client.Lease](t)(c.Lock(ctx, "a/b"))
	defer unlock(t, l)
	var lock struct{ Hold struct{ Token uint64 } }
	got := must[[]byte](t)(c.Call(ctx, client.Request{Path: "/v1/locks/a%2Fb", Key: l.Key()}))
	if err := json.Unmarshal(got, &lock); err != nil || lock.Hold.Token != l.Token() {
		t.Errorf("%v, %s", err, got)
	}
	must[[]byte](t)(c.Call(ctx, client.Request{Method: "PUT", Path: "/v1/limits/x", Body: map[string]int{"slots": 3}}))
	_, err := c.Call(ctx, client.Request{Method: "DELETE", Path: "/v1/limits/y"})
	var p *client.Problem
	if !errors.As(err, &p) || !strings.Contains(string(p.Document), p.Code) || p.Code == "" {
		t.Errorf("%v, %+v", err, p)
	}
	_, err = c.Stream(ctx, client.Request{Method: "POST", Path: "/v1/locks"})
	wantErr(t, err, client.ErrRefused)
	_, err = c.Stream(ctx, client.Request{Path: "/nowhere"})
	wantErr(t, err, client.ErrRefused)
	body := must[io.ReadCloser](t)(c.Stream(ctx, client.Request{Path: "/v1/cluster/backup"}))
	if n, err := io.Copy(io.Discard, body); err != nil || n == 0 {
		t.Errorf("%d bytes, %v", n, err)
	}
	if err := body.Close(); err != nil {
		t.Error(err)
	}
}

// Call fails over only if the previous attempt had no effect, or the request is a GET.
func TestCallDoesNotRetryPossiblyAppliedRequest(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		method, code string
		asked        int32
	}{{"GET", "unavailable", 2}, {"GET", "unknown", 2}, {"POST", "unavailable", 2}, {"POST", "unknown", 1}} {
		var asked atomic.Int32
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			asked.Add(1)
			w.WriteHeader(http.StatusServiceUnavailable)
			_, _ = io.WriteString(w, `{"code":"`+tt.code+`"}`)
		}))
		t.Cleanup(s.Close)
		c := dial(t, s.URL+","+s.URL+"/two")
		_, err := c.Call(within(t), client.Request{Method: tt.method, Path: "/x"})
		want := client.ErrUnavailable
		if tt.asked == 1 {
			want = client.ErrUnknown
		}
		if wantErr(t, err, want); asked.Load() != tt.asked {
			t.Errorf("%s, %s: got an unexpected %d requests", tt.method, tt.code, asked.Load())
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

// A claim from Client.Claim is ended explicitly.
func TestClaim(t *testing.T) {
	t.Parallel()
	c, ctx := open(t), within(t)
	var raw json.RawMessage
	claim, done, err := c.Claim(ctx, "job", client.Answer(&raw))
	if err != nil || done != nil || !strings.Contains(string(raw), claim.Key()) {
		t.Fatal(claim, done, err)
	}
	if _, _, err := c.Claim(ctx, "job", client.Wait(0), client.Answer(&raw)); !errors.Is(err, client.ErrHeld) || !strings.Contains(string(raw), `"running"`) {
		t.Errorf("%v, %s", err, raw)
	}
	waits, stop := context.WithCancel(ctx)
	go func() {
		for task, err := c.Task(ctx, "job"); err == nil && task.QueueLength == 0; task, err = c.Task(ctx, "job") {
		}
		stop()
	}()
	if _, _, err := c.Claim(waits, "job", client.Answer(&raw)); !errors.Is(err, context.Canceled) || raw != nil {
		t.Errorf("%v, %s", err, raw)
	}
	if err := claim.Fail(ctx, errors.New("disk")); err != nil {
		t.Error(err)
	}
	if claim, _, err = c.Claim(ctx, "job"); err != nil || claim.LastError != "disk" {
		t.Fatal(claim, err)
	}
	if err := claim.Complete(ctx, "all"); err != nil {
		t.Error(err)
	}
	if claim, done, err = c.Claim(ctx, "job"); claim != nil || err != nil || done.Result != "all" {
		t.Error(claim, done, err)
	}
}

// A lock in another process's session ends with that session.
func TestInSessionOf(t *testing.T) {
	t.Parallel()
	c, ctx := open(t), within(t)
	s := must[*client.Session](t)(c.Open(ctx, client.TTL(hang)))
	l := must[*client.Lease](t)(c.Lock(ctx, "x", client.InSessionOf(s.ID())))
	if err := s.End(ctx); err != nil {
		t.Error(err)
	}
	wantErr(t, l.Unlock(ctx), client.ErrLost)
	unlock(t, must[*client.Lease](t)(c.TryLock(ctx, "x")))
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
