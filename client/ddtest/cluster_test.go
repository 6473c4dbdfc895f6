package ddtest_test

import (
	"testing"

	"github.com/doubledutch-lock/doubledutch/client/ddtest"
)

// Like TestBubbleCluster, but in real time and over sockets.
func TestFailOver(t *testing.T) {
	s := ddtest.Start(t, ddtest.Nodes(3))
	if n := len(s.Endpoints()); n != 3 {
		t.Fatalf("got %d endpoints, want 3", n)
	}
	mine := acquire(t, s, "a", `{"key":"`+keyA+`","ttl":3600}`)
	s.FailOver()
	h := s.Holders("a")
	if len(h) != 1 || h[0].Token != mine.Token {
		t.Errorf("got the unexpected holders %+v", h)
	}
	for _, url := range s.Endpoints() {
		r, err := send(t.Context(), s.HTTPClient(), "POST", url+"/v1/locks/a/renew", `{"key":"`+keyA+`"}`)
		if err != nil {
			t.Fatal(err)
		}
		want(t, r, 200, "")
	}
}

func TestRestart(t *testing.T) {
	s := ddtest.Start(t)
	url := s.URL()
	mine := acquire(t, s, "a", `{"key":"`+keyA+`","ttl":3600}`)
	s.Restart()
	if s.URL() != url {
		t.Errorf("the address changed from %s to %s", url, s.URL())
	}
	if h := s.Holders("a"); len(h) != 1 || h[0].Token != mine.Token {
		t.Errorf("got the unexpected holders %+v", h)
	}
	s.Kill(0)
	if _, err := send(t.Context(), s.HTTPClient(), "GET", url+"/v1/locks/a", ""); err == nil {
		t.Error("a killed server responded")
	}
	s.Revive(0)
	want(t, must(t, s, "POST", "/v1/locks/a/renew", `{"key":"`+keyA+`"}`), 200, "")
}
