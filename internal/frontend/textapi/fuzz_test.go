package textapi_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// goodName is an independent implementation of the rule for lock names.
func goodName(n string) bool {
	return n != "" && len(n) <= 512 && n != "." && n != ".." && utf8.ValidString(n) && strings.IndexFunc(n, unicode.IsControl) < 0
}

// For any request target and any name, the lock name that reaches the backend is the one in the
// URL, and the response is one of the documented ones.
func FuzzPath(f *testing.F) {
	for _, s := range []string{"/getLock/a", "/getLock/a%2Fb/30", "/getLock//30", "/releaseLock/a/" + servertest.CanaryKey, "/getLock/%zz", "/getLock/a?timeout=1", "//getLock/a", "/getLock/a%2Fb\"", "/getlock?lockname=a", "*", "/getLock/é/1.5", "/getLock/..%2F.."} {
		f.Add(s, s)
	}
	e := servertest.NewEcho(f)
	f.Fuzz(func(t *testing.T, target, name string) {
		e.LastAcquire, e.LastRelease = nil, nil
		if status, body, ok := e.Serve("GET", target, ""); ok {
			checkResponse(t, e, target, status, body)
		}
		e.LastAcquire = nil
		status, body, _ := e.Serve("GET", "/getLock/"+url.PathEscape(name), "")
		if !goodName(name) {
			if status != http.StatusBadRequest || e.LastAcquire != nil {
				t.Fatalf("%q: %d %q; the backend got %v", name, status, body, e.LastAcquire)
			}
			return
		}
		if status != http.StatusOK || e.LastAcquire.GetName() != name || body != e.LastAcquire.GetKey() {
			t.Fatalf("%q: %d %q; the backend got %v", name, status, body, e.LastAcquire)
		}
	})
}

func checkResponse(t *testing.T, e *servertest.Echo, target string, status int, body string) {
	path, _, _ := strings.Cut(target, "?")
	parts := strings.Split(path, "/")
	isTextAPI := len(parts) > 1 && (parts[1] == "getLock" || parts[1] == "releaseLock") && parts[0] == ""
	switch {
	case !isTextAPI:
		return
	case e.LastAcquire != nil:
		name, err := url.PathUnescape(parts[2])
		if err != nil || e.LastAcquire.GetName() != name || !goodName(name) || status != 200 || body != e.LastAcquire.GetKey() {
			t.Fatalf("%q: %d %q; the backend got %v", target, status, body, e.LastAcquire)
		}
	case e.LastRelease != nil:
		name, err := url.PathUnescape(parts[2])
		if err != nil || e.LastRelease.GetName() != name || status != 200 || body != "released" {
			t.Fatalf("%q: %d %q; the backend got %v", target, status, body, e.LastRelease)
		}
	case status == 200:
		if body != "false" || parts[1] != "releaseLock" {
			t.Fatalf("%q: %d %q", target, status, body)
		}
	case status != 400 && status != 404:
		t.Fatalf("%q: %d %q", target, status, body)
	}
}
