package cli_test

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
)

// A scheduled job confirms its claim with a renewal. Here an outage begins with that request, and
// outlasts the claim.
func TestRunDoesNotStartUnderALostClaim(t *testing.T) {
	t.Parallel()
	var reports atomic.Int32
	proxy := startServer(t, doubledutch(t, "--volatile")).proxy(func(w http.ResponseWriter, r *http.Request) (failed bool) {
		switch {
		case strings.HasSuffix(r.URL.Path, "/renew"):
			failed = true
		case strings.HasSuffix(r.URL.Path, "/fail"):
			reports.Add(1)
		}
		if failed {
			w.WriteHeader(http.StatusBadGateway)
		}
		return failed
	})

	got := doubledutch(t, "run", "--server", proxy, "--once", "job", "--every", "365d", "--wait", "0",
		"--ttl", "4s", "--on-lost", "warn", "--timeout", "1h", "--", "echo", "started").run()

	if got.code != exitcode.RunUnavailable || got.out != "" {
		t.Errorf("got exit code %d, want %d and no output from the command:\n%s%s", got.code, exitcode.RunUnavailable, got.out, got.stderr)
	}
	// A server that was restarted still has the claim, and would block an at-most-once task.
	if reports.Load() == 0 {
		t.Error("run exited without a failure report")
	}
}
