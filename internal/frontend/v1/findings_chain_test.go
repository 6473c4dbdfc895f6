package v1_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

func TestAdviceForABlockedHolderLeadsToTheRootAndFreesIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		for i, holder := range []struct{ owner, lock string }{{"alice", "orders"}, {"carol", "ledger"}} {
			srv.OK("POST", "/v1/sessions", fmt.Sprintf(`{"id":%q,"owner":%q,"ttl":3600}`, key(i), holder.owner))
			srv.OK("POST", "/v1/locks/"+holder.lock, fmt.Sprintf(`{"session":%q}`, key(i)))
		}
		aliceGets := enqueue(srv, "ledger", 2, fmt.Sprintf(`"session":%q`, key(0)))
		enqueue(srv, "orders", 3, `"owner":"dave"`)
		time.Sleep(40 * time.Second)
		for i := range 2 {
			srv.OK("POST", "/v1/sessions/"+key(i)+"/renew", `{}`)
		}

		if got, want := findingIDs(srv), "long_hold:ledger long_hold:orders"; got != want {
			t.Errorf("got the findings %q, want %q", got, want)
		}
		show := func(name string) map[string]any {
			return parts(t, srv.OK("GET", "/v1/locks/"+name, ""), "attention")[0]
		}
		blocked := show("orders")
		if advice := fmt.Sprint(blocked["advice"]); !strings.HasPrefix(advice, "Do not stop") {
			t.Fatalf("got the advice %q", advice)
		}

		root := regexp.MustCompile(`blocked by "(\w+)"`).FindStringSubmatch(fmt.Sprint(blocked["summary"]))[1]
		token := regexp.MustCompile(`--only-token (\d+)`).FindStringSubmatch(fmt.Sprint(show(root)["advice"]))[1]
		srv.Want(202, "*", "DELETE", "/v1/locks/"+root+"/holders?reason=hangs&only_token="+token, "")
		srv.Do("DELETE", "/v1/sessions/"+key(1), "") // carol's client stops

		if response := <-aliceGets; response.Status != 200 {
			t.Errorf("alice got %s", response.Body)
		}
		srv.OK("GET", "/v1/sessions/"+key(0), "")
	})
}
