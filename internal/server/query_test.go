package server

import (
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// TestWordsOfOtherInterfaces: whoever knows one interface is understood by the others.
func TestWordsOfOtherInterfaces(t *testing.T) {
	d := openDoor(t)
	for path, want := range map[string]*command.Acquire{
		"/getLock/a?ttl=60":                                     {Ttl: int64(time.Minute)},
		"/getLock/b?lifetime=60&wait=2":                         {Ttl: int64(time.Minute), Wait: int64(2 * time.Second)},
		"/getLock/c/60?lifetime=5&ttl=6":                        {Ttl: int64(time.Minute)},
		"/getLock/d?timeout=2&wait=3&nobody=knows":              {Ttl: int64(30 * time.Second), Wait: int64(2 * time.Second)},
		"/getlock?name=e&ttl=60&wait=2":                         {Ttl: int64(time.Minute), Wait: int64(2 * time.Second)},
		"/getlock?lockname=f&lifetime=60&name=x&ttl=5&nobody=x": {Ttl: int64(time.Minute)},
	} {
		d.want(200, "*", "GET", path, "")
		d.backend.mu.Lock()
		a := d.backend.acquires[len(d.backend.acquires)-1]
		d.backend.mu.Unlock()
		if a.GetTtl() != want.GetTtl() || a.GetWait() != want.GetWait() || len(a.GetName()) != 1 || a.GetName() == "x" {
			t.Errorf("%s asks for %v", path, a)
		}
	}
	for path, say := range map[string]string{
		"/getLock/z?ttl=long": "The lifetime must be a number of seconds greater than 0, such as 30 or 0.5.",
		"/getLock/z?wait=":    "The timeout must be one number of seconds, such as 10 or 0.5; a negative one waits as long as the connection lasts.",
	} {
		d.want(400, say, "GET", path, "")
	}
	for _, word := range []string{"token", "key", "sessiontoken"} {
		d.want(200, "*", "DELETE", "/releaselock?name=r&"+word+"="+d.take("r"), "")
	}
}

// TestMembersInTheQuery: v1 takes them from there as well, and the body counts where both say something.
func TestMembersInTheQuery(t *testing.T) {
	d := openDoor(t)
	if g := d.ok("POST", "/v1/locks/a?ttl=60&owner=17&nobody=knows&mode=shared&lock_delay=0", ""); g["ttl"] != 60.0 || g["mode"] != "shared" {
		t.Errorf("%v", g)
	}
	d.until("the owner", func(tb *locktable.Table) bool {
		l, _ := tb.Lock("a", 1)
		return l.Holders[0].Owner == "17"
	})
	if g := d.ok("POST", "/v1/locks/b?ttl=60&key="+key(1), `{"ttl":5}`); g["ttl"] != 5.0 || g["key"] != key(1) {
		t.Errorf("%v", g)
	}
	if g := d.ok("POST", "/v1/locks/b/renew?ttl=7&key="+key(1), ""); g["ttl"] != 7.0 {
		t.Errorf("%v", g)
	}
	for _, names := range []string{"names=s&names=t", `names=["u","v"]`, "names=w", `names=[{"name":"x","mode":"shared"}]`} {
		d.ok("POST", "/v1/locks?"+strings.NewReplacer(`"`, "%22", "{", "%7B", "}", "%7D").Replace(names), "")
	}
	for query, detail := range map[string]string{
		"ttl=soon":      "The parameter ttl must be a number of seconds.",
		"ttl=0":         "The parameter ttl must be greater than 0.",
		"ttl=1&ttl=2":   "The parameter ttl is there more than once.",
		"ttl=":          "The parameter ttl must be a number of seconds.",
		"owner=%FF":     "The parameter owner is not UTF-8.",
		"key=too-short": "The parameter key must be 32 characters of 0-9, A-Z, a-z.",
	} {
		if p := d.problem(400, apierr.CodeInvalidField, "POST", "/v1/locks/z?"+query, ""); p["detail"] != detail {
			t.Errorf("%s: %v", query, p["detail"])
		}
	}
	d.problem(400, apierr.CodeInvalidRequest, "POST", "/v1/locks/z?%zz", "")
	if l := d.ok("GET", "/v1/locks/z", ""); l["held"] != false {
		t.Error("a request that was refused took the lock")
	}
}
