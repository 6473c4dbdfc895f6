package v1_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/httpserver"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

func TestRefusedRequestLeavesALeaseAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.Hold("a", 1, "")

		for _, test := range []struct {
			method, path, body string
			status             int
			code               apierr.Code
		}{
			{"POST", "/v1/holds/renew", `{"ttl":1}`, 400, apierr.CodeInvalidField},
			{"DELETE", "/v1/tokens//sessions?now=true", "", 404, httpserver.CodeNotFound},
			{"DELETE", "/v1/tokens/%FF/sessions?now=true", "", 404, httpserver.CodeNotFound},
			{"DELETE", "/v1/locks/a/holders?now=true&reason=test", `{"only_token":99}`, 400, apierr.CodeInvalidField},
			{"GET", "/v1/limits?consistency=stale", "", 400, apierr.CodeInvalidRequest},
			{"GET", "/v1/limits?owner=ann", "", 400, apierr.CodeInvalidRequest},
		} {
			srv.Problem(test.status, test.code, test.method, test.path, test.body)
		}

		wantFields(t, srv.OK("GET", "/v1/locks/a", ""), "held=true")
	})
}

// A web page can send a body without a type to another site, and the browser does not ask first.
func TestBodyWithoutAContentTypeIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)

		got := srv.Raw("POST /v1/locks/a HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nContent-Length: 2\r\n\r\n{}")

		if !strings.HasPrefix(got, "HTTP/1.1 415 ") {
			t.Errorf("got %q, want status 415", got)
		}
	})
}
