package v1_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// Fields can be sent as query parameters, and the body takes precedence.
func TestFieldsInTheQuery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		if g := srv.OK("POST", "/v1/locks/a?ttl=60&owner=17&nobody=knows&mode=shared&lock_delay=0", ""); g["ttl"] != 60.0 || g["mode"] != "shared" {
			t.Errorf("unexpected result: %v", g)
		}
		srv.Await("the owner", func(tb *locktable.Table) bool {
			l, _ := tb.Lock("a", 1)
			return l.Holders[0].Owner == "17"
		})
		if g := srv.OK("POST", "/v1/locks/b?ttl=60&key="+key(1), `{"ttl":5}`); g["ttl"] != 5.0 || g["key"] != key(1) {
			t.Errorf("unexpected result: %v", g)
		}
		if g := srv.OK("POST", "/v1/locks/b/renew?ttl=7&key="+key(1), ""); g["ttl"] != 7.0 {
			t.Errorf("unexpected result: %v", g)
		}
		for _, names := range []string{"names=s&names=t", `names=["u","v"]`, "names=w", `names=[{"name":"x","mode":"shared"}]`} {
			srv.OK("POST", "/v1/locks?"+strings.NewReplacer(`"`, "%22", "{", "%7B", "}", "%7D").Replace(names), "")
		}
		for query, detail := range map[string]string{
			"ttl=soon":      `The parameter "ttl" must be a number of seconds.`,
			"ttl=0":         `The parameter "ttl" must be greater than 0.`,
			"ttl=1&ttl=2":   `The parameter "ttl" appears more than once.`,
			"ttl=":          `The parameter "ttl" must be a number of seconds.`,
			"owner=%FF":     `The parameter "owner" is not valid UTF-8.`,
			"key=too-short": `The parameter "key" must be 32 characters from 0-9, A-Z and a-z.`,
		} {
			if p := srv.Problem(400, apierr.CodeInvalidField, "POST", "/v1/locks/z?"+query, ""); p["detail"] != detail {
				t.Errorf("%s: %v", query, p["detail"])
			}
		}
		srv.Problem(400, apierr.CodeInvalidRequest, "POST", "/v1/locks/z?%zz", "")
		if l := srv.OK("GET", "/v1/locks/z", ""); l["held"] != false {
			t.Error("a rejected request acquired the lock")
		}
	})
}
