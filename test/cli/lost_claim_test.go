package cli_test

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
)

// After its claim, a scheduled job asks whether it is too late to start. Here an outage begins with
// that request, and outlasts the claim.
func TestRunDoesNotStartUnderALostClaim(t *testing.T) {
	t.Parallel()
	for _, onLost := range []string{"kill", "warn"} {
		t.Run(onLost, func(t *testing.T) {
			t.Parallel()
			var got result
			var reports int32
			// If the grant is slow, run reads the status of its wait, which starts the outage too early.
			for ttl := 4 * time.Second; ttl < time.Minute; ttl *= 2 {
				if got, reports = runIntoOutage(t, ttl, onLost); got.code != exitcode.RunUnavailable {
					break
				}
			}
			if got.code != exitcode.RunLost || got.out != "" || !strings.Contains(got.stderr, "lost before the command could start") {
				t.Errorf("got exit code %d, want %d and no output from the command:\n%s%s", got.code, exitcode.RunLost, got.out, got.stderr)
			}
			// A server that was restarted still has the claim, and would block an at-most-once task.
			if reports < 2 {
				t.Errorf("run exited after %d failure reports, want it to retry the first", reports)
			}
		})
	}
}

// runIntoOutage runs a job whose first read after its claim takes one TTL. From that read on, its
// renewals fail, and so does its first failure report.
func runIntoOutage(t *testing.T, ttl time.Duration, onLost string) (_ result, failureReports int32) {
	var claimed, down atomic.Bool
	var reports atomic.Int32
	proxy := startServer(t, doubledutch(t, "--volatile")).proxy(func(w http.ResponseWriter, r *http.Request) (failed bool) {
		switch {
		case r.Method == http.MethodPost && r.URL.Path == "/v1/tasks/job":
			claimed.Store(true)
		case r.Method == http.MethodGet && claimed.Load():
			down.Store(true)
			time.Sleep(ttl) // the claim expires by the clock of another process
		case strings.HasSuffix(r.URL.Path, "/renew"):
			failed = down.Load()
		case strings.HasSuffix(r.URL.Path, "/fail"):
			failed = reports.Add(1) == 1
		}
		if failed {
			w.WriteHeader(http.StatusBadGateway)
		}
		return failed
	})
	got := doubledutch(t, "run", "--server", proxy, "--once", "job", "--every", "365d", "--start-within", "365d",
		"--ttl", ttl.String(), "--on-lost", onLost, "--timeout", "1h", "--", "echo", "started").run()
	return got, reports.Load()
}
