package transport

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/client/internal/tlstest"
)

// connectionOf sends req, and returns the protocol and the client's address that the server saw.
func connectionOf(t *testing.T, e *Endpoint, req Request) string {
	t.Helper()
	req.Method = http.MethodGet
	req.Path = "/x"
	resp, err := e.Do(t.Context(), &req, nil, func() {})
	if err != nil {
		t.Fatal(err)
	}
	return string(resp.Body)
}

func endpointThatNamesConnections(t *testing.T) *Endpoint {
	t.Helper()
	if !canProbe {
		t.Skip("this system has no connection pool")
	}
	return endpointOf(t, tlstest.Start(t, func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, r.Proto+" "+r.RemoteAddr)
	}, tlstest.BothProtocols()))
}

func TestKeeperTakesOverAConnectionForGood(t *testing.T) {
	e := endpointThatNamesConnections(t)
	first := connectionOf(t, e, Request{})

	for _, step := range []struct {
		name      string
		req       Request
		usesFirst bool
	}{
		{"the first renewal", Request{ForKeeper: true}, true},
		{"an acquire", Request{}, false},
		{"a release", Request{Urgent: true}, false},
		{"the next renewal", Request{ForKeeper: true}, true},
	} {
		got := connectionOf(t, e, step.req)
		if (got == first) != step.usesFirst || !strings.HasPrefix(got, "HTTP/1.1") {
			t.Errorf("%s used %s, and the first connection is %s", step.name, got, first)
		}
	}
}

func TestKeeperNeverFallsBackToHTTP2(t *testing.T) {
	e := endpointThatNamesConnections(t)
	wantFetch(t, e, Request{Waits: true, Queued: true}, "HTTP/2.0")
	keepFallback(e)
	e.pool.pause()

	for range 3 {
		wantFetch(t, e, Request{ForKeeper: true}, "HTTP/1.1")
		defer e.keeperPool.getIdle().Close() // as if a request were using it
	}
}

func TestWhatClosesTheKeepersConnection(t *testing.T) {
	for name, test := range map[string]struct {
		event  func(*Endpoint)
		closes bool
	}{
		"the timeout of another request": {func(e *Endpoint) { e.ReplaceConnections(0) }, false},
		"a full server":                  {func(e *Endpoint) { e.pool.pause() }, false},
		"the keeper":                     {(*Endpoint).CloseKeeperConnections, true},
	} {
		t.Run(name, func(t *testing.T) {
			e := endpointThatNamesConnections(t)
			before := connectionOf(t, e, Request{ForKeeper: true})

			test.event(e)

			if after := connectionOf(t, e, Request{ForKeeper: true}); (after != before) != test.closes {
				t.Errorf("the renewals used %s and then %s", before, after)
			}
		})
	}
}
