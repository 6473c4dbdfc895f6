package cli_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
)

// If a proxy or the wrong scheme responds, the error says so, and suggests the right address if it
// is known.
func TestForeignResponses(t *testing.T) {
	moved, _ := fakeServer(t, func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, "https://locks.example"+r.URL.Path, http.StatusMovedPermanently)
	})
	nginx, _ := fakeServer(t, respondWith(400, "text/html", "<html><head><title>400 The plain HTTP request was sent to HTTPS port</title></head>"))
	gateway, _ := fakeServer(t, respondWith(502, "text/html; charset=utf-8", "<TITLE>502 Bad Gateway</TITLE>"))
	secure := httptest.NewTLSServer(http.NotFoundHandler())
	secure.Config.ErrorLog = nil
	t.Cleanup(secure.Close)
	plain := "http://" + strings.TrimPrefix(secure.URL, "https://")
	for _, tt := range []struct {
		server string
		code   int
		want   string
	}{
		{moved, exitcode.Failure, "the server returned 301 Moved Permanently, a redirect to https://locks.example;"},
		{plain, exitcode.Failure, "the server speaks HTTPS; use --server " + secure.URL + "\n"},
		{nginx, exitcode.Failure, "the server speaks HTTPS; use --server https://"},
		{gateway, exitcode.Unavailable, "the server returned 502 Bad Gateway\n"},
		{"https://" + strings.TrimPrefix(moved, "http://"), exitcode.Unavailable, "the server does not speak HTTPS; use --server " + moved + "\n"},
	} {
		doubledutch(t, "ls", "--server", tt.server).check(tt.code, tt.want)
	}
}

func TestForeignJSONIsNotAnEmptyTaskHistory(t *testing.T) {
	proxy, _ := fakeServer(t, respondWith(200, jsonType, `{}`))
	doubledutch(t, "task", "history", "nightly", "--server", proxy).check(exitcode.Unavailable, "DoubleDutch")
}
