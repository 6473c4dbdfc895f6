package ddtest_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/client/ddtest"
)

// In a synctest bubble, leases expire exactly on time, and without any real waiting.
func TestLeaseExpiresInVirtualTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := ddtest.Start(t, ddtest.InMemory())
		want(t, acquire(t, s, "a", `{"key":"`+keyA+`","ttl":300}`), 200, "")
		time.Sleep(299 * time.Second)
		if h := s.Holders("a"); len(h) != 1 {
			t.Errorf("after 299 s: got the holders %+v, want one", h)
		}
		time.Sleep(2 * time.Second)
		want(t, must(t, s, "POST", "/v1/locks/a/renew", `{"key":"`+keyA+`"}`), 404, "not_held")
	})
}

// Realistic fencing tokens expose a column that is too narrow. They come from the clock, which a bubble
// starts in 2000.
func TestFencingTokensFollowTheClock(t *testing.T) {
	for year, hasManyDigits := range map[int]bool{2000: false, 2027: true} {
		synctest.Test(t, func(t *testing.T) {
			time.Sleep(time.Until(time.Date(year, time.January, 1, 0, 0, 0, 0, time.UTC)))
			s := ddtest.Start(t, ddtest.InMemory())
			want(t, acquire(t, s, "a", `{"key":"`+keyA+`"}`), 200, "")

			if token := s.Holders("a")[0].Token; (token > 1<<32) != hasManyDigits {
				t.Errorf("in %d, the first fencing token is %d", year, token)
			}
		})
	}
}

func TestBubbleDelays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := ddtest.Start(t, ddtest.InMemory())
		for key, c := range map[string]struct {
			plan func(*ddtest.Plan) *ddtest.Fault
			left float64 // the TTL that remains when the response arrives
		}{
			keyA: {func(p *ddtest.Plan) *ddtest.Fault { return p.Delay(40 * time.Second) }, 20},
			keyB: {func(p *ddtest.Plan) *ddtest.Fault { return p.Late(40 * time.Second) }, 60},
		} {
			c.plan(s.Next(ddtest.Acquire))
			sent := time.Now()
			r := acquire(t, s, "a", `{"key":"`+key+`","ttl":60}`)
			want(t, r, 200, "")
			if took := time.Since(sent).Round(time.Second); took != 40*time.Second {
				t.Errorf("the response arrived after %v, want 40s", took)
			}
			if h := s.Holders("a"); len(h) != 1 || h[0].ExpiresIn.Round(time.Second).Seconds() != c.left {
				t.Errorf("got the holders %+v, want %v s left", h, c.left)
			}
			s.Expire("a")
		}
	})
}

// A lock that is granted while the server hangs is delivered after Resume.
func TestBubbleHang(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := ddtest.Start(t, ddtest.InMemory())
		acquire(t, s, "a", `{"ttl":10}`)
		got := make(chan reply, 1)
		go func() {
			r, err := send(t.Context(), s.HTTPClient(), "POST", s.URL()+"/v1/locks/a", `{"wait":60,"ttl":60}`)
			if err != nil {
				t.Error(err)
			}
			got <- r
		}()
		s.AwaitWaiters("a", 1)
		s.Hang()
		time.Sleep(20 * time.Second)
		if len(got) != 0 {
			t.Error("a response arrived during the hang")
		}
		s.Resume()
		want(t, <-got, 200, "")
	})
}

func TestBubbleCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := ddtest.Start(t, ddtest.InMemory(), ddtest.Nodes(3))
		mine := acquire(t, s, "a", `{"key":"`+keyA+`","ttl":60}`)
		want(t, mine, 200, "")
		old := s.Leader()
		s.FailOver()
		if now := s.Leader(); now == old {
			t.Errorf("node %d is still the leader", now)
		}
		for _, url := range s.Endpoints() {
			r, err := send(t.Context(), s.HTTPClient(), "POST", url+"/v1/locks/a/renew", `{"key":"`+keyA+`"}`)
			if err != nil {
				t.Fatal(err)
			}
			want(t, r, 200, "")
		}
		s.Advance(59 * time.Second)
		s.FailOver()
		if h := s.Holders("a"); len(h) != 1 || h[0].Token != mine.Token {
			t.Errorf("got the unexpected holders %+v", h)
		}
		s.Advance(2 * time.Second)
		if h := s.Holders("a"); len(h) != 0 {
			t.Errorf("got the unexpected holders %+v", h)
		}
		s.HandOver()
		want(t, acquire(t, s, "b", `{"ttl":3600}`), 200, "")
		s.Restart()
		if h := s.Holders("b"); len(h) != 1 {
			t.Errorf("after the restart: got the holders %+v, want one", h)
		}
		s.Expire("b")
	})
}

// Requests fail without a quorum, and all state is intact when the quorum returns.
func TestBubbleQuorumLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := ddtest.Start(t, ddtest.InMemory(), ddtest.Nodes(3))
		acquire(t, s, "a", `{"key":"`+keyA+`","ttl":3600}`)
		s.Kill(1)
		s.Kill(1)
		s.Kill(2)
		if r := acquire(t, s, "b", `{}`); r.status != 503 {
			t.Errorf("got %+v", r)
		}
		_, err := send(t.Context(), s.HTTPClient(), "GET", s.Endpoints()[1]+"/v1/locks/a", "")
		if err == nil {
			t.Error("a killed node responded")
		}
		s.Revive(2)
		want(t, must(t, s, "POST", "/v1/locks/a/renew", `{"key":"`+keyA+`"}`), 200, "")
		s.Revive(1)
		s.Revive(1)
	})
}

func TestInMemoryClientReachesOnlyItsNodes(t *testing.T) {
	s := ddtest.Start(t, ddtest.InMemory())
	other := httptest.NewServer(http.NotFoundHandler())
	defer other.Close()

	_, err := send(t.Context(), s.HTTPClient(), "GET", other.URL, "")
	if err == nil || !strings.Contains(err.Error(), "there is no server at") {
		t.Errorf("got the error %v, want one that says that there is no server", err)
	}
}
