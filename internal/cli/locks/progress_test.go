package locks

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

func TestVerboseWaitRepeatsItsStatusEveryMinute(t *testing.T) {
	for verbose, want := range map[bool]int{true: 10, false: 0} {
		synctest.Test(t, func(t *testing.T) {
			var out strings.Builder
			stop := ReportProgress(&cmdutil.Console{Err: &out}, verbose, func(context.Context) WaitStatus {
				return WaitStatus{Text: "waiting", Fingerprint: "unchanged"}
			})
			time.Sleep(10 * time.Minute)
			if err := stop(nil); err != nil {
				t.Fatal(err)
			}
			if got := strings.Count(out.String(), "waiting"); got != want {
				t.Errorf("verbose=%t: %d lines in ten minutes, want %d", verbose, got, want)
			}
		})
	}
}
