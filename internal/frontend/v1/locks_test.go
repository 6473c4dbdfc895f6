package v1_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

func TestAcquireRenewRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		g := srv.OK("POST", "/v1/locks/my-lock", `{"ttl":60,"owner":"me","metadata":"why\nso"}`)
		k, _ := g["key"].(string)
		if !servertest.KeyPattern.MatchString(k) || g["name"] != "my-lock" || g["ttl"] != 60.0 || g["mode"] != "exclusive" || g["waited"] != 0.0 || g["expires_in"] != 60.0 {
			t.Errorf("unexpected grant: %v", g)
		}
		p := srv.Problem(409, apierr.CodeHeld, "POST", "/v1/locks/my-lock", "")
		h, _ := p["holder"].(map[string]any)
		if h["owner"] != "me" || h["metadata"] != "why\nso" || h["token"] != g["token"] || p["holder_count"] != 1.0 || p["queue_length"] != 0.0 {
			t.Errorf("unexpected problem: %v", p)
		}
		r := srv.OK("POST", "/v1/locks/my-lock/renew", `{"key":"`+k+`","ttl":90}`)
		if r["ttl"] != 90.0 || r["name"] != "my-lock" || r["expires_in"] != 90.0 {
			t.Errorf("unexpected renewal: %v", r)
		}
		l := srv.OK("GET", "/v1/locks/my-lock", "")
		hs, _ := l["holders"].([]any)
		if l["held"] != true || len(hs) != 1 || l["queue_length"] != 0.0 {
			t.Errorf("unexpected lock: %v", l)
		}
		srv.Want(200, `{"released":true}`, "DELETE", "/v1/locks/my-lock", "", "Lock-Key", k)
		srv.Problem(404, apierr.CodeNotHeld, "DELETE", "/v1/locks/my-lock", "", "Lock-Key", k)
		srv.Problem(404, apierr.CodeNotHeld, "POST", "/v1/locks/my-lock/renew", `{"key":"`+k+`"}`)
		srv.Problem(409, apierr.CodeKeySpent, "POST", "/v1/locks/my-lock", `{"key":"`+k+`"}`)
		srv.Want(200, `{"name":"my-lock","held":false,"holder_count":0,"holders":[],"queue_length":0,"queue":[]}`, "GET", "/v1/locks/my-lock", "")
		g2 := srv.OK("POST", "/v1/locks/my-lock", `{}`)
		a, _ := g["token"].(float64)
		if b, _ := g2["token"].(float64); b <= a || g2["ttl"] != 30.0 {
			t.Errorf("second grant %v after %v", g2, g)
		}
	})
}

func TestAcquireIsIdempotentByKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		body := `{"key":"` + key(1) + `","ttl":20}`
		one, two := srv.OK("POST", "/v1/locks/a", body), srv.OK("POST", "/v1/locks/a", body)
		if one["token"] != two["token"] || one["key"] != key(1) {
			t.Errorf("%v and %v", one, two)
		}
		srv.Problem(409, apierr.CodeKeyInUse, "POST", "/v1/locks/b", body)
	})
}

func TestV1Modes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.OK("POST", "/v1/locks/rw", `{"mode":"shared"}`)
		srv.OK("POST", "/v1/locks/rw", `{"mode":"shared"}`)
		srv.Problem(409, apierr.CodeHeld, "POST", "/v1/locks/rw", `{"mode":"exclusive"}`)
		srv.Problem(409, apierr.CodeModeMismatch, "POST", "/v1/locks/rw", `{"slots":2}`)
		g := srv.OK("POST", "/v1/locks/sem", `{"slots":2}`)
		if g["slots"] != 2.0 || g["mode"] != "exclusive" {
			t.Errorf("unexpected grant: %v", g)
		}
		srv.OK("POST", "/v1/locks/sem", `{"slots":2}`)
		p := srv.Problem(409, apierr.CodeHeld, "POST", "/v1/locks/sem", `{"slots":2}`)
		if p["holder_count"] != 2.0 || p["detail"] != `Lock "sem" has 2 of its 2 permits in use.` {
			t.Errorf("unexpected problem: %v", p)
		}
		if l := srv.OK("GET", "/v1/locks/sem", ""); l["slots"] != 2.0 || l["holder_count"] != 2.0 {
			t.Errorf("unexpected lock: %v", l)
		}
	})
}

func TestV1LockDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.OK("POST", "/v1/locks/a", `{"ttl":0.001,"lock_delay":60}`)
		srv.Await("expiry", func(tb *locktable.Table) bool { return tb.Stats().Held == 0 })
		p := srv.Problem(409, apierr.CodeHeld, "POST", "/v1/locks/a", "")
		if b, _ := p["blocked_for"].(float64); b <= 50 || p["holder"] != nil {
			t.Errorf("unexpected problem: %v", p)
		}
		if detail, _ := p["detail"].(string); !regexp.MustCompile(`^Lock "a" has no holder, .* another (60|5\d(\.\d+)?) seconds`).MatchString(detail) {
			t.Errorf("got detail %q, want it to describe the lock delay", detail)
		}
		if l := srv.OK("GET", "/v1/locks/a", ""); l["held"] != false || l["blocked_for"] == nil {
			t.Errorf("unexpected lock: %v", l)
		}
	})
}

func TestV1QueueIsShown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.OK("POST", "/v1/locks/q", `{"key":"`+key(1)+`"}`)
		done := make(chan map[string]any, 1)
		go func() { done <- srv.OK("POST", "/v1/locks/q", `{"wait":30,"owner":"second","key":"`+key(2)+`"}`) }()
		srv.AwaitWaiters("q", 1)
		l := srv.OK("GET", "/v1/locks/q", "")
		q, _ := l["queue"].([]any)
		w, _ := q[0].(map[string]any)
		if rest, _ := w["gives_up_in"].(float64); l["queue_length"] != 1.0 || w["owner"] != "second" || w["position"] != 1.0 || rest <= 25 || rest > 30 {
			t.Errorf("unexpected lock: %v", l)
		}
		if h := srv.OK("GET", "/v1/holds", "", "Lock-Key", key(2)); h["held"] != false || h["ttl"] != nil {
			t.Errorf("unexpected response: %v", h)
		}
		srv.OK("DELETE", "/v1/locks/q", "", "Lock-Key", key(1))
		if g := <-done; g["key"] != key(2) {
			t.Errorf("unexpected grant: %v", g)
		}
	})
}

func TestUnlimitedWaitIsShownWithoutAnEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.OK("POST", "/v1/locks/q", "")
		srv.Want(202, "*", "POST", "/v1/locks/q", `{"wait":-1,"poll":0.01,"key":"`+key(2)+`"}`)

		queue := parts(t, srv.OK("GET", "/v1/locks/q", ""), "queue")
		if len(queue) != 1 || queue[0]["gives_up_in"] != nil {
			t.Errorf("got the queue %v, want one waiter without gives_up_in", queue)
		}
	})
}

func TestReleaseCancelsAWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.OK("POST", "/v1/locks/q", `{"key":"`+key(1)+`"}`)
		done := make(chan struct{})
		go func() {
			defer close(done)
			srv.Problem(409, apierr.CodeCancelled, "POST", "/v1/locks/q", `{"wait":-1,"key":"`+key(2)+`"}`)
		}()
		srv.AwaitWaiters("q", 1)
		srv.Want(200, `{"released":true}`, "DELETE", "/v1/locks/q", "", "Lock-Key", key(2))
		<-done
	})
}

func TestWaitTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.OK("POST", "/v1/locks/q", `{"owner":"first"}`)
		p := srv.Problem(409, apierr.CodeHeld, "POST", "/v1/locks/q", `{"wait":0.05}`)
		h, _ := p["holder"].(map[string]any)
		if waited, _ := p["waited"].(float64); waited < 0.05 || h["owner"] != "first" || !strings.Contains(fmt.Sprint(p["detail"]), "the wait timed out") {
			t.Errorf("unexpected problem: %v", p)
		}
	})
}

func TestV1Listing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		for i := range 25 {
			srv.Acquire(fmt.Sprintf("p-%02d", i))
		}
		srv.Acquire("q-é")
		var names []string
		cursor := ""
		for page := 0; ; page++ {
			m := srv.OK("GET", "/v1/locks?prefix=p-&limit=10"+cursor, "")
			locks, _ := m["locks"].([]any)
			for _, l := range locks {
				lock, _ := l.(map[string]any)
				name, _ := lock["name"].(string)
				names = append(names, name)
			}
			c, more := m["cursor"].(string)
			if !more {
				break
			}
			if page > 5 {
				t.Fatal("the pages do not end")
			}
			cursor = "&cursor=" + c
		}
		if len(names) != 25 || names[0] != "p-00" || names[24] != "p-24" {
			t.Errorf("names %v", names)
		}
		if m := srv.OK("GET", "/v1/locks", ""); len(m["locks"].([]any)) != 26 {
			t.Errorf("all: %v", m)
		}
		for i := range 256 + 50 {
			srv.Acquire(fmt.Sprintf("r-%04d", i))
		}
		m := srv.OK("GET", "/v1/locks?prefix=r-&limit=300", "")
		if c, more := m["cursor"].(string); !more || len(m["locks"].([]any)) != 300 {
			t.Errorf("a page of more than one step: %d locks", len(m["locks"].([]any)))
		} else if m = srv.OK("GET", "/v1/locks?prefix=r-&limit=300&cursor="+c, ""); len(m["locks"].([]any)) != 256+50-300 || m["cursor"] != nil {
			t.Errorf("the last page: %v", m)
		}
		for _, q := range []string{"limit=0", "limit=1001", "limit=x", "limit=+1", "limit=", "cursor=", "cursor=zzz", "cursor=n%25", "color=red", "limit=1&limit=2", "%zz", "prefix=a;b"} {
			if a := srv.Get("/v1/locks?" + q); a.Status != 400 {
				t.Errorf("%s: %d %s", q, a.Status, a.Body)
			}
		}
	})
}

func TestV1Sessions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		s := srv.OK("POST", "/v1/sessions", `{"ttl":20,"owner":"worker","id":"`+key(9)+`"}`)
		if s["id"] != key(9) || s["ttl"] != 20.0 || s["expires_in"] != 20.0 {
			t.Errorf("unexpected session: %v", s)
		}
		srv.OK("POST", "/v1/sessions", `{"ttl":20,"owner":"worker","id":"`+key(9)+`"}`)
		in := `"session":"` + key(9) + `"`
		one := srv.OK("POST", "/v1/locks/a", `{`+in+`,"key":"`+key(1)+`"}`, "Idempotency-Key", "1")
		again := srv.OK("POST", "/v1/locks/a", `{`+in+`,"key":"`+key(1)+`"}`, "Idempotency-Key", "1")
		if one["token"] != again["token"] || one["ttl"] != 20.0 {
			t.Errorf("%v and %v", one, again)
		}
		reentrant := srv.OK("POST", "/v1/locks/a", `{`+in+`,"key":"`+key(2)+`"}`, "Idempotency-Key", "2")
		if reentrant["token"] != one["token"] || reentrant["key"] == one["key"] {
			t.Errorf("re-entrant %v", reentrant)
		}
		srv.OK("POST", "/v1/locks/b", `{`+in+`,"mode":"shared"}`)
		srv.Problem(422, apierr.CodeRequestMismatch, "POST", "/v1/locks/c", `{`+in+`,"key":"`+key(3)+`"}`, "Idempotency-Key", "1")
		srv.OK("POST", "/v1/sessions/"+key(9)+"/renew", `{"ttl":40}`, "Idempotency-Key", "3")
		srv.OK("POST", "/v1/sessions/"+key(9)+"/renew", ``)
		srv.OK("POST", "/v1/locks/a/renew", `{"key":"`+one["key"].(string)+`",`+in+`}`, "Idempotency-Key", "4")
		show := srv.OK("GET", "/v1/sessions/"+key(9), "")
		if locks, _ := show["locks"].([]any); len(locks) != 3 || show["key_count"] != 3.0 || show["owner"] != "worker" || show["ttl"] != 40.0 {
			t.Errorf("unexpected session: %v", show)
		}
		srv.Problem(404, apierr.CodeNotHeld, "DELETE", "/v1/locks/b", "", "Lock-Key", key(4))
		srv.Want(200, `{"released":3}`, "DELETE", "/v1/sessions/"+key(9), "")
		srv.Problem(404, apierr.CodeNoSession, "DELETE", "/v1/sessions/"+key(9), "")
		srv.Problem(404, apierr.CodeNoSession, "GET", "/v1/sessions/"+key(9), "")
		srv.Problem(404, apierr.CodeNoSession, "GET", "/v1/sessions/no-id", "")
		srv.Problem(404, apierr.CodeNoSession, "POST", "/v1/sessions/"+key(9)+"/renew", "")
		srv.Problem(404, apierr.CodeNoSession, "POST", "/v1/locks/a", `{`+in+`}`)
		srv.Problem(409, apierr.CodeKeySpent, "POST", "/v1/sessions", `{"id":"`+key(9)+`"}`)
	})
}

// A rejected request is replayed by its sequence number after the lock has become free.
func TestReplayedRejectionShowsTheCurrentLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.OK("POST", "/v1/sessions", `{"id":"`+key(9)+`"}`)
		srv.OK("POST", "/v1/locks/a", `{"key":"`+key(1)+`"}`)
		try := func() map[string]any {
			return srv.Problem(409, apierr.CodeHeld, "POST", "/v1/locks/a", `{"session":"`+key(9)+`","key":"`+key(2)+`"}`, "Idempotency-Key", "1")
		}
		if p := try(); p["detail"] != `Lock "a" is held by another client.` {
			t.Errorf("unexpected problem: %v", p)
		}
		srv.OK("DELETE", "/v1/locks/a", "", "Lock-Key", key(1))
		p := try()
		if detail, _ := p["detail"].(string); !strings.Contains(detail, "is free now") || p["blocked_for"] != nil || p["holder_count"] != 0.0 {
			t.Errorf("the lock is free by now: got %v", p)
		}
	})
}

// With a server-generated lock key, the request could not be retried.
func TestSequenceNumberRequiresAKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.OK("POST", "/v1/sessions", `{"id":"`+key(9)+`"}`)
		p := srv.Problem(400, apierr.CodeInvalidField, "POST", "/v1/locks/a", `{"session":"`+key(9)+`"}`, "Idempotency-Key", "1")
		if p["field"] != "key" || len(srv.Backend.Acquires()) != 0 {
			t.Errorf("%v, got %d acquires at the backend", p, len(srv.Backend.Acquires()))
		}
		srv.OK("POST", "/v1/locks/a", `{"session":"`+key(9)+`","key":"`+key(1)+`"}`, "Idempotency-Key", "1")
	})
}

// The list of keys is truncated, but the count is exact.
func TestV1LargeSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.OK("POST", "/v1/sessions", `{"id":"`+key(0)+`"}`)
		for i := 1; i <= 1000+2; i++ {
			a := &command.Acquire{Name: "a", Key: key(i), Session: key(0)}
			if out, err := srv.Backend.Acquire(t.Context(), a, node.Policy{}); err != nil || out.Code != locktable.Granted {
				t.Fatal(out.Code, err)
			}
		}
		show := srv.OK("GET", "/v1/sessions/"+key(0), "")
		if locks, _ := show["locks"].([]any); len(locks) != 1000 || show["key_count"] != float64(1000+2) {
			t.Errorf("%d locks, key_count %v", len(locks), show["key_count"])
		}
	})
}

func TestV1Holds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.OK("POST", "/v1/locks/a", `{"ttl":20,"key":"`+key(1)+`"}`)
		h := srv.OK("GET", "/v1/holds", "", "Lock-Key", key(1))
		locks, _ := h["locks"].([]any)
		if l, _ := locks[0].(map[string]any); h["held"] != true || h["ttl"] != 20.0 || l["name"] != "a" || l["token"] == nil {
			t.Errorf("unexpected response: %v", h)
		}
		r := srv.OK("POST", "/v1/holds/renew", `{"key":"`+key(1)+`","ttl":50}`)
		if names, _ := r["names"].([]any); names[0] != "a" || r["ttl"] != 50.0 {
			t.Errorf("unexpected renewal: %v", r)
		}
		srv.Want(200, `{"released":true}`, "DELETE", "/v1/holds", "", "Lock-Key", key(1))
		srv.Problem(404, apierr.CodeNotHeld, "DELETE", "/v1/holds", "", "Lock-Key", key(1))
		srv.Problem(404, apierr.CodeNotHeld, "GET", "/v1/holds", "", "Lock-Key", key(1))
		srv.Problem(404, apierr.CodeNotHeld, "POST", "/v1/holds/renew", `{"key":"`+key(1)+`"}`)
		srv.Problem(400, apierr.CodeInvalidField, "GET", "/v1/holds", "")
		srv.Problem(400, apierr.CodeInvalidField, "POST", "/v1/holds/renew", `{"key":"`+key(1)+`","session":"`+key(2)+`"}`)
	})
}
