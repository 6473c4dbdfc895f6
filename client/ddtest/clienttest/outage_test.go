package clienttest

import (
	"context"
	"errors"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/client/ddtest"
)

func TestSuccessIsRecordedAfterALongOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := serve(t)
		c := dial(t, server, new(jobRecorder).logger())

		_, err := c.Once(within(t), "job", func(context.Context, *client.Claim) (string, error) {
			server.Kill(0)
			time.AfterFunc(9*time.Minute, func() { server.Revive(0) })
			return "finished", nil
		})
		if err != nil {
			t.Fatal(err)
		}

		wantStatus(t, c, "job", client.TaskDone)
	})
}

func TestRetriesOfAReportEnd(t *testing.T) {
	const never = time.Hour
	for name, test := range map[string]struct {
		outcome     error
		cancelAfter time.Duration // from the function's return; 0 cancels before that
		options     []client.Option
		want        time.Duration
	}{
		"success":                     {nil, never, nil, 10 * time.Minute},
		"failure":                     {errBoom, never, nil, client.DefaultTTL},
		"explicit retry timeout":      {nil, never, []client.Option{client.WithRetryTimeout(time.Minute)}, time.Minute},
		"unlimited retry timeout":     {nil, never, []client.Option{client.WithRetryTimeout(-1)}, 10 * time.Minute},
		"cancelled before a success":  {nil, 0, nil, client.DefaultTTL},
		"cancelled before a failure":  {errBoom, 0, nil, time.Second},
		"cancelled, with a timeout":   {nil, 0, []client.Option{client.WithRetryTimeout(5 * time.Second)}, 5 * time.Second},
		"cancelled in the usual time": {nil, time.Second, nil, client.DefaultTTL},
		"cancelled after that time":   {nil, 2 * time.Minute, nil, 2 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server := serveWithExpiries(t)
				c := dial(t, server, append(test.options, new(jobRecorder).logger())...)
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()

				var finished time.Time
				_, err := c.Once(ctx, "job", func(context.Context, *client.Claim) (string, error) {
					server.Every(ddtest.Any).Refuse(http.StatusServiceUnavailable, "unavailable")
					if test.cancelAfter == 0 {
						cancel()
					}
					time.AfterFunc(test.cancelAfter, cancel)
					finished = time.Now()
					return "", test.outcome
				})

				wantErr(t, err, client.ErrUnavailable)
				if took := time.Since(finished); (took - test.want).Abs() > time.Second {
					t.Errorf("the retries took %v, want %v", took, test.want)
				}
			})
		})
	}
}

func TestRejectedCredentialEndsTheRetriesOfASuccessWithTheClaim(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := serveWithExpiries(t)
		began := time.Now()

		_, err := dial(t, server).Once(within(t), "job", func(context.Context, *client.Claim) (string, error) {
			server.Every(ddtest.Any).Refuse(http.StatusUnauthorized, "unauthorized")
			return "", nil
		})

		wantErr(t, err, client.ErrRefused)
		if took := time.Since(began); took > 2*client.DefaultTTL {
			t.Errorf("the retries took %v, want about one TTL", took)
		}
	})
}

func TestRejectedCertificateEndsTheRetriesOfASuccessWithTheClaim(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := serveWithExpiries(t)
		c := newTap(t, server, 0)
		began := time.Now()

		_, err := c.Once(within(t), "job", func(context.Context, *client.Claim) (string, error) {
			c.set(0, func(*http.Request) (*http.Response, error) {
				return nil, &net.OpError{Op: "remote error", Err: errors.New("tls: expired certificate")}
			})
			return "", nil
		})

		wantErr(t, err, client.ErrUnavailable)
		if took := time.Since(began); took < client.DefaultTTL || took > 2*client.DefaultTTL {
			t.Errorf("the retries took %v, want about one TTL", took)
		}
	})
}

func TestJobKeepsItsOnlyAttemptIfAnOutageHidesItsClaim(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := serveWithExpiries(t)
		time.AfterFunc(time.Minute, server.Every(ddtest.Claim).SwallowAnswer().Stop)
		var jobs jobRecorder

		schedule(t, dial(t, server, jobs.logger()), "job", jobs.record(succeed), daily, client.MaxAttempts(1))
		time.Sleep(3 * time.Minute)

		jobs.wantAttempts(t, 1)
	})
}

func TestOnlyAClaimThatStartsByItselfIsReserved(t *testing.T) {
	for name, test := range map[string]struct {
		option     client.TaskOption
		wantStarts int
	}{
		"no wait":  {client.Wait(0), 1},
		"wait":     {client.Wait(time.Minute), 0},
		"own key":  {client.Key(client.NewKey()), 0},
		"reserved": {client.Reserve(), 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server := serve(t)
				starts := server.Every(ddtest.Renew).Delay(time.Millisecond)

				must[*client.Done](t)(dial(t, server).Once(within(t), "job", func(_ context.Context, claim *client.Claim) (string, error) {
					if got := starts.Count(); got != test.wantStarts || claim.Reserved != (name == "reserved") {
						t.Errorf("got %d starts, want %d; Reserved is %v", got, test.wantStarts, claim.Reserved)
					}
					return "", claim.Start(t.Context())
				}, client.Wait(0), test.option))
			})
		})
	}
}

func TestCancelledHandoverLosesTheLeaseOnlyIfItWasSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := serve(t)
		lease := must[*client.Lease](t)(dial(t, server, new(jobRecorder).logger()).Lock(within(t), "a"))
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()

		cancelled, cancelNow := context.WithCancel(t.Context())
		cancelNow()
		wantErr(t, lease.HandOver(cancelled, "next"), context.Canceled)
		if err := lease.Err(); err != nil {
			t.Errorf("nothing was sent, but the lease has ended: %v", err)
		}

		server.Next(ddtest.Any).Swallow()
		wantErr(t, lease.HandOver(ctx, "next"), client.ErrUnknown)
		wantErr(t, lease.Err(), client.ErrLost)

		wantErr(t, lease.Unlock(t.Context()), client.ErrLost)
		if holders := server.Holders("a"); len(holders) > 0 {
			t.Errorf("the lock is still held by %v", holders)
		}
	})
}
