package locks

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	dd "github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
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

func TestGivingUpNamesTheCause(t *testing.T) {
	const quota = `access token "web" allows 1 requests per second`
	throttled := &dd.Problem{Status: 429, Code: "too_fast", Detail: quota}
	refused := errors.New("connection refused")

	for want, cause := range map[string]error{
		quota:                          throttled,
		"connection refused; " + quota: errors.Join(refused, throttled),
		"no server could be reached":   refused,
	} {
		synctest.Test(t, func(t *testing.T) {
			failure := errors.Join(dd.ErrUnavailable, cause)
			stop := ReportProgress(&cmdutil.Console{Err: new(strings.Builder)}, false, func(context.Context) WaitStatus {
				return UnreachableStatus(cmdutil.Explain(failure))
			})
			time.Sleep(10 * time.Second)

			err := stop(failure)
			if err.Error() != "gave up after 10s: "+want {
				t.Errorf("got %q, want the cause %q", err, want)
			}
			if exitcode.Of(err) != exitcode.Unavailable || !errors.Is(err, dd.ErrUnavailable) {
				t.Errorf("%q is no longer an outage; its exit code is %d", err, exitcode.Of(err))
			}
		})
	}
}
