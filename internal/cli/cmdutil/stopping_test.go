package cmdutil

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
)

func TestAwaitStoppingLeases(t *testing.T) {
	const never = 24 * time.Hour
	outage := exitcode.With(exitcode.Unavailable, errors.New("no quorum"))

	for name, test := range map[string]struct {
		expiresIn         float64
		endsAt, signalAt  time.Duration
		err               error // of each check before endsAt
		wantCode          int
		wantTime          time.Duration
		wantTextInMessage string
	}{
		"the holder stops":          {30, 5 * time.Second, never, nil, exitcode.OK, 5 * time.Second, ""},
		"the lease lasts too long":  {601, 0, never, nil, exitcode.Held, 0, "with --now --only-token 7"},
		"a session keeps the lease": {30, never, never, nil, exitcode.Held, 10 * time.Minute, "with --now --only-token 7"},
		"an outage ends":            {30, time.Minute, never, outage, exitcode.OK, time.Minute, ""},
		"an outage lasts":           {30, never, never, outage, exitcode.Unavailable, 10 * time.Minute, "no quorum"},
		"the check is denied":       {30, never, never, errors.New("denied"), exitcode.Failure, 0, "told to stop"},
		"a signal arrives":          {30, never, 3 * time.Second, nil, exitcode.Interrupted, 3 * time.Second, "told to stop"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), test.signalAt)
				defer cancel()
				began := time.Now()
				leases := StoppingLeases{ExpiresIn: test.expiresIn, NowFlags: "--now --only-token 7"}

				err := leases.Await(ctx, &Console{Err: io.Discard}, func(context.Context) (bool, float64, error) {
					if time.Since(began) >= test.endsAt {
						return false, 0, nil
					}
					return test.err == nil, 30, test.err
				})

				if exitcode.Of(err) != test.wantCode || err != nil && !strings.Contains(err.Error(), test.wantTextInMessage) {
					t.Errorf("got exit code %d and %v, want %d and %q", exitcode.Of(err), err, test.wantCode, test.wantTextInMessage)
				}
				if took := time.Since(began).Truncate(time.Second); took != test.wantTime {
					t.Errorf("it took %v, want %v", took, test.wantTime)
				}
			})
		})
	}
}
