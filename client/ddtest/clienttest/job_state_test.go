package clienttest

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/client/ddtest"
)

// The conformance suite checks each state. These tests check the exact calls of OnState.

// stateRecorder collects the calls of OnState, each as the state with "!" if there is an error.
type stateRecorder struct {
	mu      sync.Mutex
	calls   []string
	lastErr error
}

func (r *stateRecorder) record(state client.JobState, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()

	call := string(state)
	if err != nil {
		call += "!"
	}
	r.calls = append(r.calls, call)
	r.lastErr = err
}

func (r *stateRecorder) dropRepeats() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.calls = slices.Compact(r.calls)
}

// want checks the calls since the previous check, and returns the last error.
func (r *stateRecorder) want(t *testing.T, want string) error {
	t.Helper()
	r.mu.Lock()
	defer r.mu.Unlock()

	if !slices.Equal(r.calls, strings.Fields(want)) {
		t.Errorf("got the states %v, want [%s]", r.calls, want)
	}
	r.calls = nil
	return r.lastErr
}

func TestStatesOfAScheduledJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var states stateRecorder
		failsOnce := func(_ context.Context, claim *client.Claim) error {
			if claim.Attempt == 1 {
				return errBoom
			}
			return nil
		}
		stop := schedule(t, open(t, new(jobRecorder).logger()), "job", failsOnce, daily, client.OnState(states.record))

		time.Sleep(30 * time.Second)
		wantErr(t, states.want(t, "standby running failing!"), errBoom)
		time.Sleep(time.Minute)
		_ = states.want(t, "running! standby")
		stop()
		_ = states.want(t, "stopped")
	})
}

func TestOnlyASuccessOfAnotherReplicaEndsTheFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := serve(t)
		c := dial(t, server, new(jobRecorder).logger())
		var states stateRecorder
		fail := func(context.Context, *client.Claim) error { return errBoom }
		schedule(t, c, "job", fail, daily, client.RetryDelay(10*time.Second), client.OnState(states.record))
		time.Sleep(time.Second)

		_, err := c.Once(within(t), "job", func(context.Context, *client.Claim) (string, error) {
			time.Sleep(time.Minute)
			_ = states.want(t, "standby running failing!")
			return "", nil
		}, daily)
		wantErr(t, err, nil)
		time.Sleep(askInterval)
		wantErr(t, states.want(t, "standby!"), errBoom)

		reads := server.Every(func(r *http.Request) bool { return r.Method == http.MethodGet }).Delay(time.Millisecond)
		time.Sleep(time.Minute)
		if got := reads.Count(); got > 0 {
			t.Errorf("the job has made %d more reads", got)
		}
		reads.Stop()
	})
}

func TestRejectedClaimsKeepAJobFailingAlthoughItsQuestionsAreAnswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := serve(t)
		rejection := server.Every(ddtest.Claim).Refuse(http.StatusForbidden, "forbidden")
		var states stateRecorder
		schedule(t, dial(t, server, new(jobRecorder).logger()), "job", succeed, daily, client.OnState(states.record))

		time.Sleep(time.Minute)
		wantErr(t, states.want(t, "standby failing!"), client.ErrRefused)
		rejection.Stop()
		time.Sleep(askInterval)
		_ = states.want(t, "running! standby")
	})
}

func TestStatesOfALeaderThatLosesItsLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := serveWithExpiries(t)
		var states stateRecorder
		stop := lead(t, dial(t, server, new(jobRecorder).logger()), func(ctx context.Context, _ *client.Lease) error {
			<-ctx.Done()
			time.Sleep(10 * time.Second)
			return ctx.Err()
		}, client.OnState(states.record))
		time.Sleep(time.Second)

		outage := server.Every(ddtest.Any).Refuse(http.StatusServiceUnavailable, "unavailable")
		time.Sleep(8 * time.Second)
		_ = states.want(t, "standby leading")
		time.Sleep(time.Second)
		_ = states.want(t, "running")
		time.Sleep(10 * time.Second)
		wantErr(t, states.want(t, "failing!"), client.ErrLost)
		time.Sleep(time.Minute)
		states.dropRepeats() // the wording of the error varies
		wantErr(t, states.want(t, "failing!"), client.ErrUnavailable)

		outage.Stop()
		time.Sleep(2 * longestPause)
		_ = states.want(t, "leading!")
		stop()
		_ = states.want(t, "standby stopped")
	})
}

func TestSlowCallOfOnStateIsNotOvertaken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var states stateRecorder
		slow := client.OnState(func(state client.JobState, err error) {
			if state == client.JobRunning {
				time.Sleep(time.Minute)
			}
			states.record(state, err)
		})
		ctx, cancel := context.WithCancel(t.Context())

		err := open(t).Lead(ctx, "e", "", func(ctx context.Context, lease *client.Lease) error {
			defer cancel()
			defer synctest.Wait()
			return lease.Unlock(ctx)
		}, slow)

		wantErr(t, err, nil)
		_ = states.want(t, "standby leading running standby stopped")
	})
}

func TestEarlyReturnIsAFailureUnlessTheLeaseWasAskedFor(t *testing.T) {
	for _, test := range []struct {
		name       string
		isAsked    bool
		result     error
		wantState  string
		wantLogged int
	}{
		{"not asked", false, nil, "failing!", 1},
		{"asked", true, nil, "standby", 0},
		{"asked, and failed", true, errBoom, "failing!", 1},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var log jobRecorder
				var states stateRecorder
				c := open(t, log.logger())
				returns := make(chan struct{})

				lead(t, c, func(ctx context.Context, lease *client.Lease) error {
					defer close(returns)
					if test.isAsked {
						wantErr(t, c.Ask(ctx, "e", "maintenance", time.Minute), nil)
						<-lease.Asked()
					}
					return test.result
				}, client.OnState(states.record))
				<-returns
				synctest.Wait()

				_ = states.want(t, "standby leading "+test.wantState)
				log.wantLogged(t, "\n", test.wantLogged)
			})
		})
	}
}

// A go statement would discard the error.
func TestRejectedJobStopsWithItsError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t, new(jobRecorder).logger())
		for want, schedule := range map[string]client.TaskOption{
			"stopped!":         client.Every(0),
			"standby stopped!": client.Cron("61 * * * *", ""),
		} {
			var states stateRecorder

			err := c.Schedule(within(t), "job", succeed, schedule, client.OnState(states.record))

			if lastErr := states.want(t, want); !errors.Is(err, lastErr) {
				t.Errorf("got the last error %v, want that of %v", lastErr, err)
			}
		}
	})
}

func TestOnStateIsOnlyForJobs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t)
		onState := client.OnState(new(stateRecorder).record)

		_, err := c.Campaign(within(t), "e", "", onState)
		wantRejection(t, err, "OnState")
		_, _, err = c.Claim(within(t), "job", onState)
		wantRejection(t, err, "OnState")
	})
}
