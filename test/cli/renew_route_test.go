package cli_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
)

func TestHolderWarnsOnceIfTheRouteForRenewalsIsBlocked(t *testing.T) {
	t.Parallel()
	proxy := startServer(t, doubledutch(t, "--volatile")).proxy(func(w http.ResponseWriter, r *http.Request) (failed bool) {
		if failed = r.URL.Path == "/v1/renew"; failed {
			w.WriteHeader(http.StatusNotFound)
		}
		return failed
	})

	for wantCode, args := range map[int][]string{
		exitcode.RunLost: {"run", "db", "--server", proxy, "--ttl", "6s", "--", "sleep", "3600"},
		exitcode.NotHeld: {"elect", "scheduler", "--server", proxy, "--ttl", "6s"},
	} {
		t.Run(args[0], func(t *testing.T) {
			t.Parallel()
			got := doubledutch(t, args...).run()

			warning := "cannot renew at " + proxy + "; every server and proxy must accept POST /v1/renew"
			if got.code != wantCode || strings.Count(got.stderr, warning) != 1 {
				t.Errorf("got exit code %d, want %d and one warning:\n%s", got.code, wantCode, got.stderr)
			}
		})
	}
}
