package cli_test

import (
	"net/url"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
)

// A setting that is meant for other commands must not hide rows, or change whom a break affects.
func TestOnlyTheCommandLineSelects(t *testing.T) {
	t.Parallel()
	config := tempFile(t, `{"owner":"ann","only-token":7,"now":true,"holder":"bob"}`)
	env := []string{"DOUBLEDUTCH_OWNER=ann", "DOUBLEDUTCH_ONLY_TOKEN=7", "DOUBLEDUTCH_NOW=1", "DOUBLEDUTCH_HOLDER=bob", "DOUBLEDUTCH_RUNNING=1", "DOUBLEDUTCH_NEEDS_ACTION=1"}
	server, requests := fakeServer(t, respondWith(200, jsonType, `{"locks":[],"tasks":[{"name":"a"}],"broken":1}`))
	for line, want := range map[string]string{
		"ls":                                    "",
		"ls --owner web&1":                      "owner=web%261",
		"task ls":                               "",
		"task ls --running":                     "only=running",
		"task ls --needs-action":                "only=needs_action",
		"break db -y --reason x --only-token 3": "only_token=3&owner=ann&reason=x",
	} {
		doubledutch(t, append(strings.Fields(line), "--json", "--config", config, "--server", server)...).withEnv(env...).check(exitcode.OK, "")
		_, raw, _ := strings.Cut((<-requests).uri, "?")
		query, _ := url.ParseQuery(raw)
		query.Del("limit")
		if got := query.Encode(); got != want {
			t.Errorf("%s sent %q, want %q", line, got, want)
		}
	}
}

func TestBreakWithAnInvalidOnlyTokenSendsNothing(t *testing.T) {
	t.Parallel()
	server, requests := breakable(t)
	for _, flags := range []string{"--only-token=0", "--only-token=", "--only-token=null", "--only-token=3 --token=3"} {
		doubledutch(t, strings.Fields("break db -y --reason x --server "+server+" "+flags)...).check(exitcode.Usage, "--only-token")
	}
	if len(requests) > 0 {
		t.Errorf("got the request %+v", <-requests)
	}
}

func TestLsByOwnerShowsThatOwnersFencingToken(t *testing.T) {
	t.Parallel()
	const locks = `{"locks":[{"name":"db","holder_count":15,"holders":[{"owner":"web-10","token":41},{"owner":"web-1","token":42},
		{"owner":"WEB-1","token":43},{"owner":"ci@web-20","token":44}]}]}`
	server, _ := fakeServer(t, respondWith(200, jsonType, locks))
	for owner, want := range map[string]string{
		"web-1": "web-1 (+14) - 42",
		"WEB-1": "WEB-1 (+14) - 43",
		"WEB-2": "ci@web-20 (+14) - -", // web-2 may be waiting, or among the unlisted holders
		"web-3": "web-10 (+14) - -",
	} {
		out := doubledutch(t, "ls", "--owner", owner, "--server", server).check(exitcode.OK, "db").out
		if !strings.Contains(strings.Join(strings.Fields(out), " "), want) {
			t.Errorf("--owner %s: want %q in\n%s", owner, want, out)
		}
	}
}
