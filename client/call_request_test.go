package client

import (
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
)

// net/http must not transparently retry a request when a connection breaks. The client would take
// "unavailable" from the retry to mean that the first attempt had no effect.
func TestTransportDoesNotRetrySequencedRequests(t *testing.T) {
	t.Parallel()
	var got atomic.Int32
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Idempotency-Key") == "" {
			t.Error("the request has no Idempotency-Key")
		}
		if got.Add(1) == 2 {
			panic(http.ErrAbortHandler)
		}
	}))
	defer s.Close()
	c, err := New([]string{s.URL}, WithHTTPClient(s.Client()))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	r := &request{method: http.MethodDelete, path: "/v1/locks/a"}
	new(Session).addSequence(r)
	first, err := c.balancer.endpoints[0].conns.Open(t.Context(), new(r.outgoing("")))
	if err != nil {
		t.Fatal(err)
	}
	_ = first.Body.Close()
	second, err := c.balancer.endpoints[0].conns.Open(t.Context(), new(r.outgoing("")))
	if err == nil {
		_ = second.Body.Close()
	}
	if err == nil || got.Load() != 2 {
		t.Errorf("got %d requests and error %v, want 2 requests and an error", got.Load(), err)
	}
}
