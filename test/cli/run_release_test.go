//go:build unix

package cli_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/test/support/stall"
)

// One second is also the time allowed for releasing a lost lease, which fails silently.
func TestRunWarnsOfFailedReleaseWithTimeoutOfOneSecond(t *testing.T) {
	url, _ := fakeServer(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodDelete {
			w.WriteHeader(http.StatusBadGateway)
			return
		}
		respondWith(200, jsonType, grant)(w, r)
	})

	stall.RepeatIfStalled(t, time.Second, func(time.Duration) error {
		got := doubledutch(t, "run", "db", "--timeout", "1s", "--server", url, "--", "true").run()
		if got.code != exitcode.OK || !strings.Contains(got.stderr, "cannot release the lock") {
			return fmt.Errorf("got exit code %d and stderr %q, want 0 and a warning", got.code, got.stderr)
		}
		return nil
	})
}
