package client

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

// These tests need the client's own transport, on which Unlock can send the release itself.

// clientWhoseReleasesFail returns a client of a server that grants everything, and responds to each
// release with rejection. It sends the headers of those releases on the channel.
func clientWhoseReleasesFail(t *testing.T, rejection fakeResponse) (*Client, <-chan http.Header) {
	locks := newFakeServer()
	releases := make(chan http.Header, 100)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		response := rejection
		switch {
		case req.Method == http.MethodDelete:
			releases <- req.Header
		case isAboutSession(req):
			response = *sessionResponse(time.Hour)
		default:
			body, _ := io.ReadAll(req.Body)
			response = locks.serve(req.Context(), req.Method, req.URL.Path, "", body)
		}
		w.WriteHeader(response.status)
		_ = json.NewEncoder(w).Encode(response.body)
	}))
	t.Cleanup(server.Close)
	return clientFor(t, []Option{WithTryTimeout(time.Hour)}, server), releases
}

func TestUnlockReportsAForceRelease(t *testing.T) {
	c, _ := clientWhoseReleasesFail(t, problemResponse(409, "broken"))
	lease, err := c.Lock(t.Context(), "x", TTL(time.Hour))
	if err != nil {
		t.Fatal(err)
	}

	wantErr(t, lease.Unlock(t.Context()), ErrLost)
}

func TestSessionKeepsTrackOfARejectedRelease(t *testing.T) {
	c, releases := clientWhoseReleasesFail(t, problemResponse(400, "invalid_request"))
	session, err := c.Open(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	lease, err := session.Lock(t.Context(), "x")
	if err != nil {
		t.Fatal(err)
	}

	wantErr(t, lease.Unlock(t.Context()), ErrRefused)

	if header := <-releases; header.Get("Lock-Session") != session.ID() || header.Get("Idempotency-Key") == "" {
		t.Error("the release lacks its session or its sequence number")
	}
	session.unreleased.mu.Lock()
	defer session.unreleased.mu.Unlock()
	if session.unreleased.byKey[lease.Key()] == nil {
		t.Error("the release is not going to be retried")
	}
}
