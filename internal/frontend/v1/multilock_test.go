package v1_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

func TestMultiLockRejectsInvalidInput(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		for _, c := range []struct{ body, field string }{
			{``, "names"},
			{`{}`, "names"},
			{`{"names":"a"}`, "names"},
			{`{"names":[]}`, "names"},
			{`{"names":[1]}`, "names"},
			{`{"names":[null]}`, "names"},
			{`{"names":[["a"]]}`, "names"},
			{`{"names":["a","a"]}`, "names"},
			{`{"names":["a",{"name":"a"}]}`, "names"},
			{`{"names":[{}]}`, "names"},
			{`{"names":[{"name":""}]}`, "names"},
			{`{"names":[{"name":"a","mode":"x"}]}`, "names"},
			{`{"names":[{"name":"a","slots":0}]}`, "names"},
			{`{"names":[{"name":"a","slots":2,"mode":"shared"}]}`, "names"},
			{`{"names":[{"name":"a","ttl":2}]}`, "names"},
			{`{"names":["a"],"mode":"shared"}`, "mode"},
			{`{"names":["a"],"slots":2}`, "slots"},
			{`{"names":["a"],"name":"b"}`, "name"},
			{`{"names":["a"],"ttl":0}`, "ttl"},
			{`{"names":["a"],"session":"` + key(1) + `","ttl":5}`, "ttl"},
			{`{"any":[]}`, "any"},
			{`{"any":["a"],"names":["b"]}`, "any"},
			{`{"any":["a","b"],"count":3}`, "count"},
			{`{"any":["a","b"],"count":0}`, "count"},
			{`{"names":["a","b"],"count":2}`, "count"},
			{`{"names":["` + strings.Repeat(`a","b`, 1024) + `"]}`, "names"},
		} {
			p := srv.Problem(400, apierr.CodeInvalidField, "POST", "/v1/locks", c.body)
			if f, _ := p["field"].(string); f != c.field {
				t.Errorf("%s: the field is %q, want %q", c.body, f, c.field)
			}
		}
		srv.Problem(400, apierr.CodeInvalidName, "POST", "/v1/locks", `{"names":["a",".."]}`)
		srv.Problem(400, apierr.CodeInvalidName, "POST", "/v1/locks", `{"names":["a","b\u0000"]}`)
		srv.Problem(400, apierr.CodeInvalidField, "POST", "/v1/locks", `{"names":["a"]}`, "Idempotency-Key", "1")
		p := srv.Problem(400, apierr.CodeInvalidField, "POST", "/v1/locks", `{"names":["a",{"name":"b","mode":"x"}]}`)
		if detail, _ := p["detail"].(string); !strings.Contains(detail, "element 2") || !strings.Contains(detail, "mode") {
			t.Errorf("the detail does not say what is wrong: %s", detail)
		}
		if n := len(srv.Backend.Acquires()); n != 0 {
			t.Errorf("got %d acquires at the backend", n)
		}
	})
}

func TestDeadlockErrorDescribesTheCycle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.Backend.RespondWith(locktable.Outcome{Code: locktable.Deadlock, Cycle: &locktable.Chain{Waits: []locktable.Wait{
			{Owner: "a", Lock: "x", HeldBy: "b", Token: 7}, {Owner: "b", Lock: "y", HeldBy: "", Queued: true},
		}}})
		p := srv.Problem(409, apierr.CodeDeadlock, "POST", "/v1/locks/x", "")
		if p["detail"] != `Deadlock detected: a waits for "x", held by b; b waits for "y", queued behind an unnamed client.` {
			t.Errorf("the detail is %s", p["detail"])
		}
		cycle, _ := p["cycle"].([]any)
		if len(cycle) != 2 {
			t.Fatalf("the cycle is %v", cycle)
		}
		first, _ := cycle[0].(map[string]any)
		second, _ := cycle[1].(map[string]any)
		if first["owner"] != "a" || first["waits_for"] != "x" || first["held_by"] != "b" || first["token"] != 7.0 || second["queued"] != true {
			t.Errorf("the cycle is %v", cycle)
		}
		srv.Backend.RespondWith(locktable.Outcome{Code: locktable.Deadlock}) // as for a replayed request
		if p := srv.Problem(409, apierr.CodeDeadlock, "POST", "/v1/locks/x", ""); p["cycle"] != nil {
			t.Errorf("unexpected result: %v", p)
		}
	})
}

func TestMultiLockLifecycle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		body := `{"names":["b",{"name":"a","mode":"shared"},{"name":"c","slots":3}],"ttl":60,"key":"` + key(1) + `","owner":"one"}`
		g := srv.OK("POST", "/v1/locks", body)
		names, _ := g["names"].([]any)
		if len(names) != 3 || names[0].(map[string]any)["name"] != "b" || names[1].(map[string]any)["mode"] != "shared" || names[2].(map[string]any)["slots"] != 3.0 {
			t.Errorf("unexpected grant: %v", g)
		}
		if again := srv.OK("POST", "/v1/locks", body); again["token"] != g["token"] {
			t.Errorf("again %v", again)
		}
		p := srv.Problem(409, apierr.CodeHeld, "POST", "/v1/locks", `{"names":["z","b"]}`)
		if h, _ := p["holder"].(map[string]any); h["owner"] != "one" || p["name"] != "b" {
			t.Errorf("unexpected problem: %v", p)
		}
		if l := srv.OK("GET", "/v1/locks/z", ""); l["held"] != false {
			t.Errorf("a lock of a rejected request is held: %v", l)
		}
		srv.OK("POST", "/v1/locks", `{"names":[{"name":"a","mode":"shared"}],"key":"`+key(2)+`"}`)
		srv.OK("POST", "/v1/locks/a/renew", `{"key":"`+key(1)+`","ttl":90}`)
		r := srv.OK("POST", "/v1/holds/renew", `{"key":"`+key(1)+`"}`)
		if names, _ := r["names"].([]any); r["ttl"] != 90.0 || len(names) != 3 {
			t.Errorf("unexpected renewal: %v", r)
		}
		if h := srv.OK("GET", "/v1/holds", "", "Lock-Key", key(1)); h["held"] != true || len(h["locks"].([]any)[0].(map[string]any)["names"].([]any)) != 3 {
			t.Errorf("unexpected response: %v", h)
		}
		if l := srv.OK("GET", "/v1/locks/b", ""); l["holders"].([]any)[0].(map[string]any)["set"] != 3.0 {
			t.Errorf("unexpected response: %v", l)
		}
		srv.OK("DELETE", "/v1/locks/c", "", "Lock-Key", key(1))
		for _, n := range []string{"b", "c"} {
			if l := srv.OK("GET", "/v1/locks/"+n, ""); l["held"] != false {
				t.Errorf("after the release %v", l)
			}
		}
		srv.Problem(404, apierr.CodeNotHeld, "DELETE", "/v1/holds", "", "Lock-Key", key(1))
	})
}

func TestMultiLockWaitsInAllQueues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.OK("POST", "/v1/locks", `{"names":["a","b"],"key":"`+key(1)+`"}`)
		got := make(chan *servertest.Response, 1)
		go func() {
			a, err := srv.Request(context.WithoutCancel(t.Context()), "POST", "/v1/locks", `{"names":["b","c"],"wait":-1,"key":"`+key(2)+`"}`)
			if err != nil {
				t.Error(err)
			}
			got <- a
		}()
		srv.AwaitWaiters("c", 1)
		srv.Problem(409, apierr.CodeHeld, "POST", "/v1/locks/c", "")
		srv.OK("DELETE", "/v1/holds", "", "Lock-Key", key(1))
		if a := <-got; a.Status != 200 {
			t.Errorf("unexpected result: %d %s", a.Status, a.Body)
		}
	})
}

func TestAnyOfSeveralLocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		got := func(a map[string]any) (names string) {
			for _, n := range a["names"].([]any) {
				names += n.(map[string]any)["name"].(string)
			}
			return names
		}
		body := `{"any":["c",{"name":"a","slots":2,"take":2},"b"],"count":2,"key":"` + key(1) + `"}`
		for range 2 {
			if g := srv.OK("POST", "/v1/locks", body); got(g) != "ca" || len(g["names"].([]any)[1].(map[string]any)["permits"].([]any)) != 2 {
				t.Errorf("unexpected grant: %v", g)
			}
		}
		if g := srv.OK("POST", "/v1/locks", `{"any":["c",{"name":"a","slots":2},"b"],"key":"`+key(2)+`"}`); got(g) != "b" {
			t.Errorf("unexpected grant: %v", g)
		}
		if p := srv.Problem(409, apierr.CodeHeld, "POST", "/v1/locks", `{"any":["b","c"]}`); p["name"] != "b" {
			t.Errorf("unexpected problem: %v", p)
		}
		srv.Want(202, "*", "POST", "/v1/locks", `{"any":["b","c"],"wait":9,"poll":0.01,"key":"`+key(3)+`"}`)
		if q := srv.OK("GET", "/v1/locks/c", "")["queue"].([]any)[0].(map[string]any); q["set"] != 2.0 || q["count"] != 1.0 {
			t.Errorf("unexpected queue: %v", q)
		}
		srv.OK("DELETE", "/v1/locks/b", "", "Lock-Key", key(2))
		if g := srv.OK("POST", "/v1/locks", `{"any":["b","c"],"wait":9,"key":"`+key(3)+`"}`); got(g) != "b" {
			t.Errorf("granted after a wait %v", g)
		}
		srv.Want(202, "*", "POST", "/v1/locks", `{"any":["b","c"],"wait":9,"poll":0.01,"key":"`+key(4)+`"}`)
		srv.OK("DELETE", "/v1/holds", "", "Lock-Key", key(4))
		if l := srv.OK("GET", "/v1/locks/b", ""); l["queue_length"] != 0.0 {
			t.Errorf("after the wait was cancelled: %v", l)
		}
	})
}

func TestSessionsDeadlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		for i, lock := range []string{"x", "y"} {
			s := key(10 + i)
			srv.OK("POST", "/v1/sessions", fmt.Sprintf(`{"id":"%s","owner":"s%d"}`, s, i))
			srv.OK("POST", "/v1/locks/"+lock, fmt.Sprintf(`{"session":"%s","owner":"s%d"}`, s, i))
		}
		first := make(chan *servertest.Response, 1)
		go func() {
			a, _ := srv.Request(context.WithoutCancel(t.Context()), "POST", "/v1/locks/y", `{"session":"`+key(10)+`","owner":"s0","wait":-1}`)
			first <- a
		}()
		srv.Await("a waiter", func(tb *locktable.Table) bool { l, _ := tb.Lock("y", 0); return l.NumWaiters == 1 })
		p := srv.Problem(409, apierr.CodeDeadlock, "POST", "/v1/locks/x", `{"session":"`+key(11)+`","owner":"s1","wait":10}`)
		if cycle, _ := p["cycle"].([]any); len(cycle) != 2 {
			t.Errorf("unexpected result: %v", p)
		}
		srv.OK("DELETE", "/v1/sessions/"+key(11), "")
		if a := <-first; a == nil || a.Status != 200 {
			t.Errorf("unexpected result: %v", a)
		}
	})
}
