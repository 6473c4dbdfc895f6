package v1_test

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

func TestLockNamesWhatEachHolderWaitsFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.AddToken("admin", "admin")
		srv.AddToken("web", "lock:web-*")
		admin := bearer("admin")

		// All four have the same owner, which proves nothing about a wait.
		var tokens []any
		for _, awaited := range []string{"", "queue", "web-cache", "db"} {
			session := fmt.Sprintf(`"session":%q`, srv.OK("POST", "/v1/sessions", `{"owner":"reader"}`, admin...)["id"])
			tokens = append(tokens, srv.OK("POST", "/v1/locks/web-1", `{"mode":"shared",`+session+`}`, admin...)["token"])
			if awaited == "" {
				continue
			}

			srv.OK("POST", "/v1/locks/"+awaited, `{}`, admin...)
			go func() {
				_, _ = srv.Request(t.Context(), "POST", "/v1/locks/"+awaited, `{"wait":60,`+session+`}`, admin...)
			}()
			srv.AwaitWaiters(awaited, 1)
		}

		for caller, names := range map[string][3]string{"admin": {"queue", "web-cache", "db"}, "web": {"", "web-cache", ""}} {
			var got []string
			for _, wait := range parts(t, srv.OK("GET", "/v1/locks/web-1", "", bearer(caller)...), "waiting_holders") {
				got = append(got, fmt.Sprint(wait["token"], wait["waits_for"]))
			}
			want := []string{fmt.Sprint(tokens[1], names[0]), fmt.Sprint(tokens[2], names[1]), fmt.Sprint(tokens[3], names[2])}
			if !slices.Equal(got, want) {
				t.Errorf("%s got %q, want %q", caller, got, want)
			}
		}
	})
}
