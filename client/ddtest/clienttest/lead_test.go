package clienttest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/client/ddtest"
)

// The conformance suite checks the rules that all libraries share. These tests cover what is
// particular to Go, and what needs virtual time.

// longestPause is the longest time between a term and the next campaign.
const longestPause = 5 * time.Second

type leaderFunc = func(context.Context, *client.Lease) error

func untilStopped(ctx context.Context, _ *client.Lease) error {
	<-ctx.Done()
	return nil
}

// lead runs a job for the election "e" in the background, until stop is called or the test ends.
func lead(t *testing.T, c *client.Client, do leaderFunc, options ...client.LockOption) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		if err := c.Lead(ctx, "e", "", do, options...); err != nil {
			t.Errorf("Lead returned %v, want nil", err)
		}
	})

	stop = func() {
		cancel()
		running.Wait()
	}
	t.Cleanup(stop)
	return stop
}

func wantHolders(t *testing.T, server *ddtest.Server, want int) {
	t.Helper()
	if got := server.Holders("e"); len(got) != want {
		t.Errorf("got the holders %v, want %d", got, want)
	}
}

func TestLeadRejectsOptionsThatSuitNoElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := serve(t)
		server.Every(ddtest.Acquire).Lose()
		c := dial(t, server, new(jobRecorder).logger())

		for cause, option := range map[string]client.LockOption{
			"Key":         client.Key(client.NewKey()),
			"InSession":   client.InSession(new(client.Session)),
			"InSessionOf": client.InSessionOf(client.NewKey()),
			"Wait":        client.Wait(0),
			"Shared":      client.Shared(),
			"Slots":       client.Slots(2),
			"For":         client.SharedFor("e"),
			"Count":       client.Count(1),
			"Metadata":    client.Metadata("address"),
			"TTL":         client.TTL(-time.Second),
		} {
			wantRejection(t, c.Lead(within(t), "e", "", untilStopped, option), cause)
		}
		wantRejection(t, c.Lead(within(t), "e", "", nil), "function is nil")
		wantRejection(t, c.Lead(within(t), "", "", untilStopped), "name")
	})
}

func TestLeadSurvivesPanicAndStopsWhatTheFunctionHasLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := serve(t)
		var log jobRecorder
		terms := make(chan context.Context, 2)
		lead(t, dial(t, server, log.logger()), func(ctx context.Context, _ *client.Lease) error {
			terms <- ctx
			panic("boom")
		})

		time.Sleep(time.Second)
		wantErr(t, (<-terms).Err(), context.Canceled)
		wantHolders(t, server, 0)
		log.wantLogged(t, `election=e error="panic: boom\ngoroutine`, 1)

		time.Sleep(longestPause)
		log.wantLogged(t, "panic: boom", 2)
	})
}

func TestStopLeavesTheLeasesContextAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log jobRecorder
		stop := lead(t, open(t, log.logger()), func(ctx context.Context, lease *client.Lease) error {
			<-ctx.Done()
			time.Sleep(time.Minute)
			return context.Cause(lease.Context())
		})
		time.Sleep(time.Minute)
		log.wantLogged(t, "\n", 0)

		stop()

		log.wantLogged(t, "has not returned", 1)
		log.wantLogged(t, "\n", 1)
	})
}

func TestLeadLogsOnlyAnErrorThatIsNews(t *testing.T) {
	for name, test := range map[string]struct {
		result   func(context.Context, *client.Lease) error
		failures int
	}{
		"nil":             {func(context.Context, *client.Lease) error { return nil }, 0},
		"context's error": {func(context.Context, *client.Lease) error { return fmt.Errorf("query: %w", context.Canceled) }, 0},
		"lease's error":   {func(_ context.Context, lease *client.Lease) error { return lease.Err() }, 0},
		"other error":     {func(context.Context, *client.Lease) error { return errBoom }, 1},
		"joined stops": {func(_ context.Context, lease *client.Lease) error {
			return errors.Join(context.Canceled, lease.Err())
		}, 0},
		"other error joined with a stop": {func(_ context.Context, lease *client.Lease) error {
			return fmt.Errorf("shut down: %w", errors.Join(lease.Err(), errBoom))
		}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var log jobRecorder
				lead(t, open(t, log.logger()), func(ctx context.Context, lease *client.Lease) error {
					<-lease.Lost()
					return test.result(ctx, lease)
				}, client.MaxHold(time.Second))

				time.Sleep(2 * time.Second)

				log.wantLogged(t, "lease lost", 1)
				log.wantLogged(t, "leader failed", test.failures)
				log.wantLogged(t, "\n", 1+test.failures)
			})
		})
	}
}

func TestLeadDoesNotLogTheJoinedCauseOfItsStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log jobRecorder
		ctx, cancel := context.WithCancelCause(t.Context())
		defer cancel(nil)

		err := open(t, log.logger()).Lead(ctx, "e", "", func(ctx context.Context, _ *client.Lease) error {
			cancel(errors.Join(errBoom, errors.New("bang")))
			<-ctx.Done()
			return context.Cause(ctx)
		})
		if err != nil {
			t.Errorf("Lead returned %v, want nil", err)
		}
		log.wantLogged(t, "\n", 0)
	})
}

func TestGrantThatRacesWithStopIsReleasedWithoutCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := serve(t)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()

		// The end of the problem is logged between the grant and the call.
		rival := server.Take("e")
		c := dial(t, server, client.WithLogger(loggerThatCalls("job can start again", cancel)))
		var queued sync.Once
		onPlace := client.OnPlace(func(client.Place) {
			queued.Do(func() {
				server.Next(ddtest.Acquire).Refuse(http.StatusBadRequest, "invalid_field")
				time.AfterFunc(time.Second, rival.Release)
			})
		})

		err := c.Lead(ctx, "e", "", func(context.Context, *client.Lease) error {
			t.Error("the function was called")
			cancel()
			return nil
		}, onPlace)
		if err != nil {
			t.Errorf("Lead returned %v, want nil", err)
		}
		wantHolders(t, server, 0)
	})
}

// loggerThatCalls returns a logger that calls f when it gets a line with the text.
func loggerThatCalls(text string, f func()) *slog.Logger {
	return slog.New(slog.NewTextHandler(writerFunc(func(line []byte) {
		if bytes.Contains(line, []byte(text)) {
			f()
		}
	}), nil))
}

type writerFunc func([]byte)

func (f writerFunc) Write(p []byte) (int, error) {
	f(p)
	return len(p), nil
}

func TestQueuedStandbyEndsTheLoggedOutage(t *testing.T) {
	for _, retryTimeout := range []time.Duration{client.DefaultPatience, time.Hour, -1} {
		t.Run(retryTimeout.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server := serve(t)
				server.Take("e")
				outage := server.Every(ddtest.Any).Refuse(http.StatusServiceUnavailable, "unavailable")
				var log jobRecorder
				lead(t, dial(t, server, log.logger(), client.WithRetryTimeout(retryTimeout)), untilStopped)

				time.Sleep(time.Minute)
				log.wantLogged(t, "no server is available for jobs", 1)

				outage.Stop()
				time.Sleep(2 * longestPause)
				log.wantLogged(t, "for jobs again", 1)
			})
		})
	}
}

func TestClosingTheClientEndsLeadAndReleasesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := serve(t)
		var log jobRecorder
		c := dial(t, server, log.logger())

		err := c.Lead(within(t), "e", "", func(ctx context.Context, _ *client.Lease) error {
			_ = c.Close()
			<-ctx.Done()
			return context.Cause(ctx)
		})

		wantErr(t, err, client.ErrClosed)
		wantHolders(t, server, 1)
		log.wantLogged(t, "\n", 0)
	})
}
