package cli_test

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
)

// The waiter waits for the outer lock, and the inner request would be queued behind it. The inner
// request passes it, or reports the deadlock if it gets no head start.
func TestNestedCommandDoesNotQueueBehindAWaiterForItsRun(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name, outer, waiter, inner string
		cannotPass                 bool
	}{
		{name: "writer", outer: "-s a", waiter: "a", inner: "-s a"},
		{name: "multi-lock", outer: "-s a", waiter: "a", inner: "-s b,a"},
		{name: "permits", outer: "--slots 3 a", waiter: "--slots 3 --take 3 a", inner: "--slots 3 a"},
		{name: "item of the outer tree", outer: "-s --tree t/", waiter: "t/x", inner: "-s t/x"},
		{name: "tree in the outer tree", outer: "-s --tree t/", waiter: "--tree t/u/", inner: "-s t/u/x"},
		{name: "item of the inner tree", outer: "-s t/x", waiter: "t/x", inner: "-s --tree t/"},
		{name: "item of both trees", outer: "-s --tree t/", waiter: "t/x", inner: "-s --tree t/", cannotPass: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			s := startServer(t, doubledutch(t, "--volatile"))
			acquire := func(args string) []string { return strings.Fields("acquire --ttl 1h --wait forever " + args) }
			outer := "DOUBLEDUTCH_KEY_FILE=" + tempFile(t, s.client(acquire(tt.outer)...).check(exitcode.OK, "").out)
			waiter := acquire(tt.waiter)
			s.startWaiter(t, waiter[len(waiter)-1], "1", waiter...)
			if !tt.cannotPass {
				key := s.client(acquire(tt.inner)...).withEnv(outer).check(exitcode.OK, "").out
				inner := acquire(tt.inner)
				name, _, _ := strings.Cut(inner[len(inner)-1], ",")
				s.client("release", name, strings.TrimSpace(key)).check(exitcode.OK, "")
			}
			// The proxy rejects head starts, as a quota would.
			proxy := s.proxy(func(w http.ResponseWriter, r *http.Request) bool {
				body, _ := httputil.DumpRequest(r, true)
				if !strings.Contains(string(body), "head_start") {
					return false
				}
				http.Error(w, `{"code":"forbidden"}`, http.StatusForbidden)
				return true
			})
			s.client(acquire(tt.inner+" --server "+proxy)...).withEnv(outer).check(exitcode.Held, "would cause a deadlock")
		})
	}
}

func TestNestedCommandChecksItsRunAgainAfterAnOutage(t *testing.T) {
	t.Parallel()
	s := startServer(t, doubledutch(t, "--volatile"))
	key := s.client("acquire", "--ttl", "1h", "a").check(exitcode.OK, "").out
	var acquiring atomic.Bool
	proxy := s.proxy(func(w http.ResponseWriter, r *http.Request) bool {
		if r.Method == http.MethodPost {
			acquiring.Store(true)
		}
		if acquiring.Load() {
			return false
		}
		w.WriteHeader(http.StatusBadGateway)
		return true
	})
	s.client("acquire", "--server", proxy, "--wait", "forever", "a").withEnv("DOUBLEDUTCH_KEY_FILE="+tempFile(t, key)).
		check(exitcode.Held, "it would wait for itself")
	s.client("show", "a").check(exitcode.OK, "0 waiting")
}

// proxy returns the address of a proxy that forwards the requests that intercept does not handle.
func (r *server) proxy(intercept func(http.ResponseWriter, *http.Request) bool) string {
	target, err := url.Parse(r.url)
	if err != nil {
		r.t.Fatal(err)
	}
	forward := httputil.NewSingleHostReverseProxy(target)
	forward.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if !intercept(w, req) {
			forward.ServeHTTP(w, req)
		}
	}))
	r.t.Cleanup(proxy.Close)
	return proxy.URL
}
