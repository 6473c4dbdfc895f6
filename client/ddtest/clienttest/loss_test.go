package clienttest

import (
	"context"
	"log"
	"log/slog"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/client/ddtest"
)

// outage stops the server, and with it the server's clock, for the given time.
func outage(server *ddtest.Server, d time.Duration) {
	server.Kill(0)
	time.Sleep(d)
	server.Revive(0)
}

func wantStatus(t *testing.T, c *client.Client, name, want string) {
	t.Helper()
	if task := must[*client.TaskInfo](t)(c.Task(t.Context(), name)); task.Status != want {
		t.Errorf("the task is %s, want %s", task.Status, want)
	}
}

func TestFunctionThatOutlastsAnOutageHoldsOffItsRetry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := serveWithExpiries(t)
		var lines jobRecorder
		c := dial(t, server, lines.logger())

		done, err := c.Once(within(t), "job", func(ctx context.Context, claim *client.Claim) (string, error) {
			outage(server, time.Minute)
			wantErr(t, context.Cause(ctx), client.ErrLost)

			time.Sleep(2 * time.Minute)
			wantStatus(t, c, "job", client.TaskRunning)
			wantErr(t, claim.Err(), client.ErrLost)
			return "finished", claim.Complete(ctx, "finished")
		})

		if err != nil || !done.Mine {
			t.Errorf("got %+v and the error %v, want a success", done, err)
		}
		lines.wantLogged(t, "lease lost", 1)
	})
}

func TestLostClaimIsRenewedOnlyUntilItsMaximumHoldingTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := serveWithExpiries(t)
		c := dial(t, server, new(jobRecorder).logger())

		_, err := c.Once(within(t), "job", func(context.Context, *client.Claim) (string, error) {
			outage(server, time.Minute)
			time.Sleep(50 * time.Second)
			wantStatus(t, c, "job", client.TaskRunning)
			time.Sleep(45 * time.Second)
			wantStatus(t, c, "job", client.TaskOpen)
			return "", nil
		}, client.MaxHold(2*time.Minute))

		wantErr(t, err, client.ErrLost)
	})
}

func TestLostClaimIsNotRenewedOnceTheServerHasEndedIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := serveWithExpiries(t)
		c := dial(t, server, new(jobRecorder).logger())

		_, err := c.Once(within(t), "job", func(context.Context, *client.Claim) (string, error) {
			partition := server.Every(ddtest.Renew).Lose()
			time.Sleep(time.Minute)
			partition.Stop()

			renewals := server.Every(ddtest.Renew).Delay(time.Millisecond)
			time.Sleep(2 * time.Minute)
			if got := renewals.Count(); got != 1 {
				t.Errorf("got %d renewals after the partition, want 1", got)
			}
			return "", nil
		})

		wantErr(t, err, client.ErrLost)
	})
}

func TestLossIsLoggedToTheCurrentDefaultLogger(t *testing.T) {
	// slog.SetDefault redirects the package log too, and does not undo that.
	defer log.SetFlags(log.Flags())
	defer log.SetOutput(log.Writer())
	defer slog.SetDefault(slog.Default())

	synctest.Test(t, func(t *testing.T) {
		server := serve(t)
		lease := must[*client.Lease](t)(dial(t, server).Lock(within(t), "ledger"))
		var lines jobRecorder
		slog.SetDefault(slog.New(slog.NewTextHandler(&lines, nil)))

		server.Break("ledger", "stuck")
		<-lease.Lost()
		synctest.Wait()

		lines.wantLogged(t, `level=WARN msg="doubledutch client: lease lost" lease="lock \"ledger\"`, 1)
		lines.wantLogged(t, "\n", 1)
		lines.wantLogged(t, lease.Key(), 0)
	})
}

func TestLostSessionIsLoggedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := serveWithExpiries(t)
		var lines jobRecorder
		session := must[*client.Session](t)(dial(t, server, lines.logger()).Open(within(t)))
		broken := must[*client.Lease](t)(session.Lock(within(t), "broken"))
		for _, name := range []string{"a", "b"} {
			must[*client.Lease](t)(session.Lock(within(t), name))
		}

		server.Break("broken", "stuck")
		<-broken.Lost()
		synctest.Wait()
		lines.wantLogged(t, `lease="lock \"broken\"`, 1)

		defer server.Every(ddtest.Any).Lose().Stop()
		<-session.Lost()
		synctest.Wait()
		lines.wantLogged(t, "lease lost", 2)
		lines.wantLogged(t, session.ID(), 0)
	})
}

func TestDoReportsAForceReleaseThatNoRenewalHasNoticed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := serve(t)

		err := dial(t, server).Do(within(t), "ledger", func(context.Context, *client.Lease) error {
			server.Break("ledger", "stuck")
			return errBoom
		})

		wantErr(t, err, client.ErrLost)
		wantErr(t, err, errBoom)
	})
}

func TestDoIgnoresOtherFailuresOfTheRelease(t *testing.T) {
	for name, inject := range map[string]func(*ddtest.Plan) *ddtest.Fault{
		"no response": (*ddtest.Plan).Lose,
		"denied":      func(p *ddtest.Plan) *ddtest.Fault { return p.Refuse(http.StatusUnauthorized, "unauthorized") },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server := serveWithExpiries(t)
				inject(server.Every(ddtest.Release))

				err := dial(t, server).Do(within(t), "ledger", func(context.Context, *client.Lease) error { return nil })
				if err != nil {
					t.Error(err)
				}
			})
		})
	}
}
