package clienttest

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/client/ddtest"
)

// The table in test/clients/conformance has each cause of a stop. These tests have each way in which
// a Go function can receive one.

// A glance is something that a function does with its context or its claim.
type glance = func(context.Context, *client.Claim)

type spanKey struct{}

// withSpan wraps a context as a tracing library does.
func withSpan(ctx context.Context) context.Context { return context.WithValue(ctx, spanKey{}, "span") }

// cachedDone is a context that has asked its parent for the channel only once.
type cachedDone struct {
	context.Context
	done <-chan struct{}
}

func (c cachedDone) Done() <-chan struct{} { return c.done }

func TestReturnAfterALossFailsOnlyIfTheFunctionHasReceivedIt(t *testing.T) {
	var (
		nothing    glance = func(context.Context, *client.Claim) {}
		contextErr glance = func(ctx context.Context, _ *client.Claim) { _ = ctx.Err() }
		cause      glance = func(ctx context.Context, _ *client.Claim) { _ = context.Cause(ctx) }
		done       glance = func(ctx context.Context, _ *client.Claim) { ctx.Done() }
		claimErr   glance = func(_ context.Context, claim *client.Claim) { _ = claim.Err() }
		remaining  glance = func(_ context.Context, claim *client.Claim) { claim.Remaining() }
		progress   glance = func(ctx context.Context, claim *client.Claim) { _ = claim.Progress(ctx, "working") }
		derive     glance = func(ctx context.Context, _ *client.Claim) {
			_, cancel := context.WithTimeout(ctx, time.Hour)
			cancel()
		}
		detach glance = func(ctx context.Context, claim *client.Claim) { derive(context.WithoutCancel(ctx), claim) }
		traced glance = func(ctx context.Context, claim *client.Claim) { progress(withSpan(ctx), claim) }
		cached glance = func(ctx context.Context, claim *client.Claim) { progress(cachedDone{ctx, ctx.Done()}, claim) }
	)

	for name, test := range map[string]struct {
		before, after glance // the loss
		received      bool
	}{
		"nothing":                 {nothing, nothing, false},
		"earlier ctx.Err":         {contextErr, nothing, false},
		"earlier claim.Err":       {claimErr, nothing, false},
		"earlier Remaining":       {remaining, nothing, false},
		"earlier Progress":        {progress, nothing, false},
		"WithoutCancel":           {detach, detach, false},
		"earlier traced Progress": {traced, nothing, false},
		"Done kept by a wrapper":  {cached, nothing, false},
		"traced Progress":         {nothing, traced, true},
		"earlier Done":            {done, nothing, false},
		"earlier derived context": {derive, nothing, false},
		"earlier Cause":           {cause, nothing, false},
		"Done":                    {nothing, done, true},
		"derived context":         {nothing, derive, true},
		"ctx.Err":                 {nothing, contextErr, true},
		"Cause":                   {nothing, cause, true},
		"claim.Err":               {nothing, claimErr, true},
		"Remaining":               {nothing, remaining, true},
		"Progress":                {nothing, progress, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server := serveWithExpiries(t)
				c := dial(t, server, new(jobRecorder).logger())

				_, err := c.Once(within(t), "job", func(ctx context.Context, claim *client.Claim) (string, error) {
					test.before(ctx, claim)
					outage(server, 5*time.Second)
					test.after(ctx, claim)
					return "", nil
				}, client.TTL(3*time.Second))

				if test.received {
					wantErr(t, err, client.ErrLost)
					wantStatus(t, c, "job", client.TaskOpen)
				} else {
					wantErr(t, err, nil)
					wantStatus(t, c, "job", client.TaskDone)
				}
			})
		})
	}
}

func TestEarlyReturnAtShutdownLeavesAnAtMostOnceTaskUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t)
		ctx, shutDown := context.WithCancelCause(t.Context())

		_, err := c.Once(ctx, "job", func(ctx context.Context, _ *client.Claim) (string, error) {
			shutDown(errBoom)
			<-ctx.Done()
			return "", nil
		}, client.AtMostOnce())

		wantErr(t, err, context.Canceled)
		wantErr(t, err, errBoom)
		wantStatus(t, c, "job", client.TaskUnknown)
	})
}

func TestReturnAtShutdownFailsIfProgressHasShownTheCancellation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t)
		ctx, shutDown := context.WithCancel(t.Context())

		_, err := c.Once(ctx, "job", func(ctx context.Context, claim *client.Claim) (string, error) {
			shutDown()
			wantErr(t, claim.Progress(withSpan(ctx), "half"), context.Canceled)
			return "", nil
		})

		wantErr(t, err, context.Canceled)
		wantStatus(t, c, "job", client.TaskOpen)
	})
}

func TestDetachedProgressIgnoresAShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := open(t)
		ctx, shutDown := context.WithCancel(t.Context())

		_, err := c.Once(ctx, "job", func(ctx context.Context, claim *client.Claim) (string, error) {
			shutDown()
			return "", claim.Progress(context.WithoutCancel(ctx), "finishing")
		})

		wantErr(t, err, nil)
		wantStatus(t, c, "job", client.TaskDone)
	})
}

func TestJobLogsAnEarlyReturnAsAFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var lines jobRecorder
		c := dial(t, serve(t), lines.logger())
		stop := schedule(t, c, "job", func(ctx context.Context, _ *client.Claim) error {
			<-ctx.Done()
			return nil
		}, daily)
		time.Sleep(time.Second)

		stop()

		wantStatus(t, c, "job", client.TaskOpen)
		lines.wantLogged(t, "job failed", 1)
	})
}

// The job itself looks at the context before it calls the function.
func TestJobThatIsStoppedDuringItsStartSucceedsIfItsFunctionDoesNotLook(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := serve(t)
		c := dial(t, server)
		lostStart := server.Next(ddtest.Renew).Lose()
		stop := schedule(t, c, "job", succeed, daily)
		<-lostStart.Done()

		stop()

		wantStatus(t, c, "job", client.TaskDone)
	})
}

func TestFunctionThatCompletesItsTaskIsReportedOnce(t *testing.T) {
	var report ddtest.Match = func(r *http.Request) bool {
		return strings.HasSuffix(r.URL.Path, "/complete") || strings.HasSuffix(r.URL.Path, "/fail")
	}

	for name, outcome := range map[string]error{"success": nil, "later error": errBoom} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server := serve(t)
				c := dial(t, server)
				reports := server.Every(report).Delay(time.Millisecond)
				ctx, shutDown := context.WithCancel(t.Context())

				done, err := c.Once(ctx, "job", func(ctx context.Context, claim *client.Claim) (string, error) {
					shutDown()
					<-ctx.Done()
					return "", errors.Join(claim.Complete(ctx, "finished"), outcome)
				})

				wantErr(t, err, outcome)
				if err == nil && done.Result != "finished" {
					t.Errorf("got the result %q, want the one that the server has", done.Result)
				}
				if got := reports.Count(); got != 1 {
					t.Errorf("got %d reports, want 1", got)
				}
				wantStatus(t, c, "job", client.TaskDone)
			})
		})
	}
}
