package locks

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

func TestLsExactPrintsEachHoldingOfAllPages(t *testing.T) {
	pages := map[string]string{
		"/v1/holdings?limit=1000&owner=web+1": `{"cursor":"next","holdings":[
			{"name":"import","task":true,"holder":{"mode":"exclusive","token":7,"held_for":5,"expires_in":25}},
			{"name":"db","holder":{"mode":"shared","token":8,"held_for":6,"expires_in":24,"stopping":{}}}]}`,
		"/v1/holdings?cursor=next&limit=1000&owner=web+1": `{"holdings":[
			{"name":"mail","waiter":{"mode":"exclusive","position":12,"waited":3}}]}`,
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, pages[r.URL.RequestURI()])
	}))
	defer server.Close()

	ls := LsCmd{Owner: "web 1", Exact: true}
	ls.Server = server.URL
	ls.Timeout = cmdutil.Duration(time.Minute)
	var out strings.Builder
	if err := ls.Run(&cmdutil.Console{Out: &out, Err: io.Discard}); err != nil {
		t.Fatal(err)
	}

	const want = "NAME KIND STATE MODE TOKEN FOR EXPIRES IN " +
		"import task claimed exclusive 7 5s 25s " +
		"db lock stopping shared 8 6s 24s " +
		"mail lock waiting (position 12) exclusive - 3s -"
	if got := strings.Join(strings.Fields(out.String()), " "); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestLsExactNeedsAnOwner(t *testing.T) {
	err := (&LsCmd{Exact: true}).Run(&cmdutil.Console{Out: io.Discard, Err: io.Discard})
	if exitcode.Of(err) != exitcode.Usage || !strings.Contains(err.Error(), "--owner") {
		t.Errorf("got %v", err)
	}
}
