//go:build linux

package run

import (
	"bytes"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/test/support/stall"
)

// A job with a lock and a task gets one after the other, and loses the first meanwhile.
func TestCommandDoesNotStartUnderALostLease(t *testing.T) {
	t.Parallel()
	const lock, task = "/v1/locks/db", "/v1/tasks/job"
	for _, tt := range []struct{ flags, first, second string }{
		{"--on-lost=kill", lock, task},
		{"--on-lost=signal", lock, task},
		{"--on-lost=warn", lock, task},
		{"--on-lost=warn --revision=1", task, lock},
	} {
		t.Run(tt.flags, func(t *testing.T) {
			t.Parallel()
			args := "db --once job --at-most-once " + tt.flags
			stall.RepeatIfStalled(t, 2*time.Second, func(ttl time.Duration) error {
				_, address := serve(t, "127.0.0.1:0")
				p := runScript(t, expireDuring(t, address, tt.first, tt.second, ttl), args+" --ttl "+ttl.String(), "echo ran")
				code := p.code()
				if p.out.String() != "" {
					t.Fatal("the command was started")
				}
				if code != exitcode.RunLost || !strings.Contains(p.stderr.String(), "the command was not started") {
					return fmt.Errorf("got exit code %d: %s", code, p.stderr)
				}
				runScript(t, address, args, "echo ran").wantOutput(0, "ran") // the task's outcome is not unknown
				return nil
			})
		})
	}
}

// expireDuring returns the address of a proxy that delays the POST to the path second for one TTL.
// From that request on, it fails the renewals of the lease at the path first.
func expireDuring(t *testing.T, address, first, second string, ttl time.Duration) string {
	var down atomic.Bool
	expire := sync.OnceFunc(func() {
		down.Store(true)
		time.Sleep(ttl) // the lease expires by the clock of another process
	})
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: address})
	forward.ErrorLog = log.New(t.Output(), "", 0)
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Method == http.MethodPost && r.URL.Path == second:
			expire()
		case down.Load() && renews(r, first):
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		forward.ServeHTTP(w, r)
	}))
	t.Cleanup(proxy.Close)
	return proxy.Listener.Addr().String()
}

// renews reports whether r renews the lock or task at the given path, alone or among others.
func renews(r *http.Request, lease string) bool {
	if r.URL.Path != "/v1/renew" {
		return r.URL.Path == lease+"/renew"
	}

	body, _ := io.ReadAll(r.Body)
	r.Body = io.NopCloser(bytes.NewReader(body))
	return bytes.Contains(body, []byte(`"`+path.Base(lease)+`"`))
}
