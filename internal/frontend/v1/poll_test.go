package v1_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// A long poll lasts long enough to disconnect during it, and a short one returns almost
// immediately.
const (
	longPoll  = `"wait":60,"poll":50`
	shortPoll = `"wait":60,"poll":0.02`
)

func TestPollReturnsTheQueuePosition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.OK("POST", "/v1/locks/q", `{"key":"`+key(1)+`"}`)
		for range 2 {
			p := srv.Want(202, "*", "POST", "/v1/locks/q", `{"key":"`+key(2)+`",`+shortPoll+`}`).JSON(t)
			if p["name"] != "q" || p["key"] != key(2) || p["waiting"] != true || p["position"] != 1.0 || p["queue_length"] != 1.0 {
				t.Errorf("unexpected result: %v", p)
			}
			if left, _ := p["keeps_place_for"].(float64); left <= 0 || left > 15 {
				t.Errorf("kept for %v s", left)
			}
		}
		other := srv.Want(202, "*", "POST", "/v1/locks/q", `{"key":"`+key(3)+`","wait":-1,"poll":0.02}`).JSON(t)
		if other["position"] != 2.0 || other["queue_length"] != 2.0 {
			t.Errorf("unexpected result: %v", other)
		}
		srv.Want(200, `{"released":true}`, "DELETE", "/v1/locks/q", "", "Lock-Key", key(1))
		g := srv.OK("POST", "/v1/locks/q", `{"key":"`+key(2)+`",`+shortPoll+`}`)
		if again := srv.OK("POST", "/v1/locks/q", `{"key":"`+key(2)+`",`+shortPoll+`}`); again["token"] != g["token"] {
			t.Errorf("%v, then %v", g, again)
		}
		srv.Problem(409, apierr.CodeHeld, "POST", "/v1/locks/q", `{"key":"`+key(3)+`"}`) // wait 0 ends the wait
		srv.AwaitWaiters("q", 0)
	})
}

// Each poll response includes the estimated wait.
func TestPollReturnsTheExpectedWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.Hold("q", 1, `"ttl":3600`)
		srv.Advance(10 * time.Minute)
		srv.OK("DELETE", "/v1/locks/q", "", "Lock-Key", key(1))
		srv.Acquire("q")
		srv.Want(202, "*", "POST", "/v1/locks/q", `{`+shortPoll+`}`)
		p := srv.Want(202, "*", "POST", "/v1/locks/q", `{`+shortPoll+`}`).JSON(t)
		if _, ok := p["expected_wait"]; !ok {
			t.Errorf("unexpected result: %v", p)
		}
	})
}

func TestPollOfAMultiLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		k := srv.Acquire("b")
		srv.Want(202, "*", "POST", "/v1/locks/b", `{`+shortPoll+`}`)
		ask := `{"names":["a",{"name":"b","mode":"shared"}],"key":"` + key(1) + `",` + shortPoll + `}`
		p := srv.Want(202, "*", "POST", "/v1/locks", ask)
		if !strings.HasPrefix(p.Body, `{"names":[{"name":"a","mode":"exclusive"},{"name":"b","mode":"shared"}],"key":"`+key(1)+`","waiting":true,"position":2,"queue_length":2,`) {
			t.Errorf("unexpected result: %s", p.Body)
		}
		srv.Want(200, "released", "GET", "/releaseLock/b/"+k, "")
		srv.Want(202, "*", "POST", "/v1/locks", ask) // an earlier waiter is still within its grace period
		srv.Problem(400, apierr.CodeInvalidField, "POST", "/v1/locks", `{"names":["a"],"poll":1}`)
	})
}

func TestPollOfATask(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.OK("POST", "/v1/tasks/job", `{"key":"`+key(1)+`"}`)
		srv.Problem(400, apierr.CodeInvalidField, "POST", "/v1/tasks/job", `{"poll":1}`)
		for range 2 {
			p := srv.OK("POST", "/v1/tasks/job", `{"key":"`+key(2)+`",`+shortPoll+`}`)
			if left, _ := p["keeps_place_for"].(float64); p["status"] != "running" || p["waiting"] != true || p["key"] != key(2) || p["position"] != 1.0 || left <= 0 {
				t.Errorf("unexpected result: %v", p)
			}
		}
		// Polling also works with a schedule, where each request claims the current run.
		p := srv.OK("POST", "/v1/tasks/job", `{"every":3600,`+shortPoll+`}`)
		if p["status"] != "running" || p["waiting"] != true || p["position"] != 2.0 {
			t.Errorf("unexpected result: %v", p)
		}
		srv.OK("POST", "/v1/tasks/job/complete", `{"key":"`+key(1)+`","result":"r"}`)
		p = srv.OK("POST", "/v1/tasks/job", `{"key":"`+key(2)+`",`+shortPoll+`}`)
		if _, waits := p["waiting"]; p["status"] != "done" || p["result"] != "r" || waits {
			t.Errorf("unexpected result: %v", p)
		}
	})
}

// After a disconnect during a poll, a client-supplied key keeps its queue position. A
// server-generated key loses it, since no client can come back with it.
func TestDisconnectDuringAPoll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.Acquire("q")
		hangUp := func(body string) {
			t.Helper()
			before := srv.Metric("http_requests_total", "none")
			ctx, cancel := context.WithCancel(t.Context())
			ended := make(chan error, 1)
			go func() {
				_, err := srv.Request(ctx, "POST", "/v1/locks/q", body)
				ended <- err
			}()
			srv.AwaitWaiters("q", 1)
			cancel()
			if err := <-ended; err == nil {
				t.Error("got a response, want an error")
			}
			tick := time.NewTicker(time.Millisecond)
			defer tick.Stop()
			for start := time.Now(); srv.Metric("http_requests_total", "none") == before; <-tick.C {
				if time.Since(start) > 30*time.Second {
					t.Fatal("the request did not end")
				}
			}
		}
		hangUp(`{` + longPoll + `}`)
		srv.AwaitWaiters("q", 0)
		hangUp(`{"key":"` + key(1) + `",` + longPoll + `}`)
		srv.AwaitWaiters("q", 1)
		srv.Want(202, "*", "POST", "/v1/locks/q", `{"key":"`+key(1)+`",`+shortPoll+`}`)
		srv.Want(200, `{"released":true}`, "DELETE", "/v1/locks/q", "", "Lock-Key", key(1))
		srv.AwaitWaiters("q", 0)
	})
}

// A poll that ends without a grant is neither an error nor a timeout.
func TestPollsInMetrics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.Acquire("q")
		for range 5 {
			srv.Want(202, "*", "POST", "/v1/locks/q", `{"key":"`+key(1)+`",`+shortPoll+`}`)
		}
		for _, metric := range []string{"timeouts_total", "cancellations_total", "refusals_total", "undelivered_grants_total"} {
			if n := srv.Metric(metric); n != 0 {
				t.Errorf("%s is %v", metric, n)
			}
		}
		for _, class := range []string{"4xx", "5xx"} {
			if n := srv.Metric("http_requests_total", class); n != 0 {
				t.Errorf("%v requests count as %s", n, class)
			}
		}
		if n := srv.Metric("http_requests_total", "2xx"); n < 6 {
			t.Errorf("got %v requests with status 2xx, want at least 6", n)
		}
	})
}
