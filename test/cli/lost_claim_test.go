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
	const ttl = 4 * time.Second
	s := startServer(t, doubledutch(t, "--volatile"))
	for _, onLost := range []string{"kill", "warn"} {
		t.Run(onLost, func(t *testing.T) {
			t.Parallel()
			var claimed, down atomic.Bool
			proxy := s.proxy(func(w http.ResponseWriter, r *http.Request) bool {
				switch {
				case r.Method == http.MethodPost && strings.HasSuffix(r.URL.Path, onLost):
					claimed.Store(true)
				case r.Method == http.MethodGet && claimed.Load():
					down.Store(true)
					time.Sleep(ttl)
				case strings.HasSuffix(r.URL.Path, "/renew") && down.Load():
					w.WriteHeader(http.StatusBadGateway)
					return true
				}
				return false
			})
			got := doubledutch(t, "run", "--server", proxy, "--once", onLost, "--every", "365d", "--start-within", "365d",
				"--ttl", ttl.String(), "--on-lost", onLost, "--timeout", "1h", "--", "echo", "started").
				check(exitcode.RunLost, "the task claim was lost before the command could start")
			if got.out != "" {
				t.Errorf("the command has run, and printed %q", got.out)
			}
		})
	}
}
