package transport

import (
	"io"
	"net/http"
	"testing"
	"time"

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

func TestConnectionOfARenewalIsReserved(t *testing.T) {
	e := endpointThatNamesConnections(t)
	first := connectionOf(t, e, Request{})

	for _, step := range []struct {
		name      string
		req       Request
		usesFirst bool
	}{
		{"a release before any renewal", Request{EndsRenewals: true}, true},
		{"an acquire before any renewal", Request{}, true},
		{"the first renewal", Request{Renewal: true}, true},
		{"an acquire", Request{}, false},
		{"the release of a short lease", Request{Urgent: true}, false},
		{"the release of a renewed lease", Request{EndsRenewals: true}, true},
		{"the next renewal", Request{Renewal: true}, true},
	} {
		got := connectionOf(t, e, step.req)
		if (got == first) != step.usesFirst || got[:8] != "HTTP/1.1" {
			t.Errorf("%s used %s, and the first connection is %s", step.name, got, first)
		}
	}
}

func TestFirstRenewalIgnoresTheLimitOfThePool(t *testing.T) {
	e := endpointThatNamesConnections(t)
	e.pool.tls.numOpen.Store(maxTLSConns) // as if other requests were using them
	wantFetch(t, e, Request{Renewal: true}, "HTTP/1.1")

	inUse := e.Idle(&Request{Path: "/x", Renewal: true})
	wantFetch(t, e, Request{Renewal: true}, "HTTP/2.0")

	inUse.Close()
	wantFetch(t, e, Request{Renewal: true}, "HTTP/1.1")
}

func TestWhatClosesAReservedConnection(t *testing.T) {
	for name, test := range map[string]struct {
		event  func(*Endpoint)
		closes bool
	}{
		"the timeout of another request":                   {func(e *Endpoint) { e.ReplaceConnections(0) }, false},
		"a full server":                                    {func(e *Endpoint) { e.pool.pause() }, false},
		"a renewal that was sent before its last response": {func(e *Endpoint) { e.CloseReserved(-time.Hour) }, false},
		"a renewal that was sent after its last response":  {func(e *Endpoint) { e.CloseReserved(0) }, true},
		"the idle timeout": {func(e *Endpoint) {
			e.pool.reserved[0].idleSince = time.Now().Add(-idleTimeout)
			e.pool.closeExpired()
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			e := endpointThatNamesConnections(t)
			before := connectionOf(t, e, Request{Renewal: true})
			test.event(e)

			for range 2 {
				if after := connectionOf(t, e, Request{Renewal: true}); (after != before) != test.closes {
					t.Errorf("the renewals used %s and then %s", before, after)
				}
			}
		})
	}
}
