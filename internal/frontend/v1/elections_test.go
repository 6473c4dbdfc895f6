package v1_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// wantElections checks the names in all pages of the list of elections.
func wantElections(t *testing.T, srv *servertest.Server, query, want string, headers ...string) {
	t.Helper()
	var names []string
	for cursor := ""; ; {
		page := srv.OK("GET", "/v1/locks?elections=true"+query+cursor, "", headers...)
		for _, lock := range parts(t, page, "locks") {
			wantFields(t, lock, "election=true")
			names = append(names, fmt.Sprint(lock["name"]))
		}
		if page["cursor"] == nil {
			break
		}
		cursor = fmt.Sprint("&cursor=", page["cursor"])
	}
	if got := strings.Join(names, " "); got != want {
		t.Errorf("%q: got %q, want %q", query, got, want)
	}
}

func TestElectionIsListedBetweenTwoTerms(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.AddToken("admin", "admin")
		srv.AddToken("team", "look:b*", "look:d")
		admin := bearer("admin")
		campaign := func(name string) (lockKey string) {
			return fmt.Sprint(srv.OK("POST", "/v1/locks/"+name, `{"ttl":3600}`, append(admin, "Lock-Election", "true")...)["key"])
		}

		campaign("b-led")
		for _, name := range []string{"a", "b", "c-taken", "d", "d2"} {
			srv.OK("DELETE", "/v1/locks/"+name, "", append(admin, "Lock-Key", campaign(name))...)
		}
		srv.OK("POST", "/v1/locks/c-taken", `{"ttl":3600}`, admin...)

		wantElections(t, srv, "", "a b b-led d d2", admin...)
		wantElections(t, srv, "&limit=1", "a b b-led d d2", admin...)
		wantElections(t, srv, "&prefix=b", "b b-led", admin...)
		wantElections(t, srv, "", "b b-led d", bearer("team")...)
		wantFields(t, srv.OK("GET", "/v1/locks/a", "", admin...), "election=true held=false")
		wantFields(t, srv.OK("GET", "/v1/locks/c-taken", "", admin...), "election=<nil> held=true")

		time.Sleep(10 * time.Minute) // the others have been retired
		wantElections(t, srv, "", "b-led", admin...)
		wantFields(t, srv.OK("GET", "/v1/locks/a", "", admin...), "election=<nil>")
	})
}

// The server reads 256 locks at a time.
func TestElectionsWithAndWithoutALeaderAreMergedAcrossBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		var names []string
		for i := range 300 {
			names = append(names, fmt.Sprintf("e%03d", i))
			srv.OK("POST", "/v1/locks/"+names[i], `{"key":"`+key(i+1)+`"}`, "Lock-Election", "true")
			if i%2 == 0 {
				srv.OK("DELETE", "/v1/locks/"+names[i], "", "Lock-Key", key(i+1))
			}
		}
		wantElections(t, srv, "&limit=1000", strings.Join(names, " "))
	})
}
