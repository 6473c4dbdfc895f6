package server_test

import (
	"compress/gzip"
	"context"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/httpserver"
	"github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
	"github.com/doubledutch-lock/doubledutch/internal/server"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

const profiles = "/debug/pprof/"

var apiKey = servertest.Bearer(servertest.CanaryAPIKey)

// profileText checks that r has a profile, and returns it uncompressed.
func profileText(t *testing.T, r *servertest.Response) string {
	t.Helper()
	if r.Status != http.StatusOK {
		t.Fatalf("got %d %s", r.Status, r.Body)
	}
	if strings.HasPrefix(r.Header.Get("Content-Type"), "text/plain") {
		return r.Body
	}
	compressed, err := gzip.NewReader(strings.NewReader(r.Body))
	if err != nil {
		t.Fatal(err)
	}
	data, err := io.ReadAll(compressed)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

// requestProfile passes a request to s as if it came from the given address.
func requestProfile(t *testing.T, s http.Handler, from, profile, secret string) int {
	r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://localhost"+profiles+profile, nil)
	r.RemoteAddr = from
	if secret != "" {
		r.Header.Set("Authorization", "Bearer "+secret)
	}
	w := httptest.NewRecorder()
	s.ServeHTTP(w, r)
	return w.Code
}

func TestProfilesNeedAdminOrLoopback(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const local, remote = "127.0.0.1:5", "192.0.2.1:5"
		open, closed := servertest.Start(t), servertest.Start(t, servertest.WithAPIKey)
		closed.AddToken("operator", "admin")
		closed.AddToken("reader", "look:*")
		for name, c := range map[string]struct {
			srv          *servertest.Server
			from, secret string
			want         int
		}{
			"local, no authentication":  {open, local, "", 200},
			"remote, no authentication": {open, remote, "", 401},
			"local, no credential":      {closed, local, "", 401},
			"local reader":              {closed, local, "reader", 403},
			"remote admin":              {closed, remote, "operator", 200},
			"remote with the API key":   {closed, remote, servertest.CanaryAPIKey, 200},
		} {
			if got := requestProfile(t, c.srv.Server, c.from, "goroutine", c.secret); got != c.want {
				t.Errorf("%s: got %d, want %d", name, got, c.want)
			}
		}
	})
}

func TestProfilesRejectInvalidInput(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		for _, target := range []string{"profile?seconds=0", "profile?seconds=301", "profile?seconds=soon", "heap?seconds=5"} {
			srv.Problem(400, apierr.CodeInvalidField, "GET", profiles+target, "")
		}
		for _, target := range []string{"cmdline", "trace", "mutex"} {
			srv.Problem(404, httpserver.CodeNotFound, "GET", profiles+target, "")
		}
	})
}

// The runtime stops the process for the full dump, for longer the more clients are waiting.
func TestGoroutineDumpIsNeverTheFullOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		text := profileText(t, servertest.Start(t).Get(profiles+"goroutine?debug=2"))
		if !strings.HasPrefix(text, "goroutine profile: total ") {
			t.Errorf("got %.200s", text)
		}
	})
}

func TestProfilesOverHTTP2HaveNoSecrets(t *testing.T) {
	prereq.RealTime(t)
	srv, _, _ := servertest.StartTLS(t, servertest.WithAPIKey)
	srv.UseTLS(true)
	const name = "canary-name"
	srv.OK("POST", "/v1/sessions", `{"id":"`+servertest.CanarySession+`","ttl":600}`, apiKey...)
	srv.OK("POST", "/v1/locks/"+name, `{"key":"`+servertest.CanaryKey+`","ttl":600}`, apiKey...)
	go func() { // a request in progress has its secrets on the stack
		_, _ = srv.Request(t.Context(), "POST", "/v1/locks/"+name, `{"session":"`+servertest.CanarySession+`","wait":600}`, apiKey...)
	}()
	srv.AwaitWaiters(name, 1)

	for target, want := range map[string]string{
		"profile?seconds=1": "cpu", "heap": "inuse_space", "heap?debug=1": "heap profile:",
		"goroutine": "sendProfile", "goroutine?debug=1": "sendProfile", "goroutine?debug=2": "sendProfile",
	} {
		text := profileText(t, srv.Get(profiles+target, apiKey...))
		if !strings.Contains(text, want) {
			t.Errorf("%s lacks %q", target, want)
		}
		for _, secret := range []string{servertest.CanaryKey, servertest.CanarySession, servertest.CanaryAPIKey, name} {
			if strings.Contains(text, secret) {
				t.Errorf("%s contains %s", target, secret)
			}
		}
	}
}

func TestProfilesWorkWithoutAQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := nodetest.OpenTrio(t)
		n := cluster.Followers()[0]
		s, err := server.New(server.Config{Backend: n.Node, Listen: "127.0.0.1:0", APIKey: servertest.CanaryAPIKey, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		cluster.Isolate(n.Addr(), true)
		time.Sleep(time.Minute)
		if n.Status().Ready {
			t.Fatal("the isolated node is ready")
		}
		for _, profile := range []string{"heap", "goroutine"} {
			if got := requestProfile(t, s, "192.0.2.1:5", profile, servertest.CanaryAPIKey); got != http.StatusOK {
				t.Errorf("%s: got %d", profile, got)
			}
		}
		if err := s.Shutdown(t.Context()); err != nil {
			t.Error(err)
		}
	})
}

// startCPUProfile starts the longest CPU profile, and returns a channel for its response, which is nil
// if the request fails. Of two requests, the one that is rejected shows that the other has started.
func startCPUProfile(ctx context.Context, t *testing.T, srv *servertest.Server) <-chan *servertest.Response {
	t.Helper()
	responses := make(chan *servertest.Response, 2)
	for range 2 {
		go func() {
			r, _ := srv.Request(ctx, "GET", profiles+"profile?seconds=300", "")
			responses <- r
		}()
	}
	if r := <-responses; r == nil || r.JSON(t)["code"] != string(apierr.CodeOverloaded) {
		t.Fatalf("a second CPU profile got %+v", r)
	}
	return responses
}

func TestShutdownEndsACPUProfile(t *testing.T) {
	prereq.RealTime(t)
	srv := servertest.Start(t)
	response := startCPUProfile(t.Context(), t, srv)
	ctx, cancel := context.WithTimeout(t.Context(), servertest.Timeout)
	defer cancel()
	if err := srv.Server.Shutdown(ctx); err != nil {
		t.Fatal(err)
	}
	if r := <-response; r == nil || !strings.Contains(profileText(t, r), "cpu") {
		t.Errorf("got %+v, want the profile so far", r)
	}
}

func TestDisconnectEndsACPUProfile(t *testing.T) {
	prereq.RealTime(t)
	srv := servertest.Start(t)
	ctx, disconnect := context.WithCancel(t.Context())
	startCPUProfile(ctx, t, srv)
	disconnect()
	for start := time.Now(); srv.Get(profiles+"profile?seconds=1").Status != http.StatusOK; time.Sleep(10 * time.Millisecond) {
		if time.Since(start) > servertest.Timeout {
			t.Fatal("the abandoned profile is still in progress")
		}
	}
}
