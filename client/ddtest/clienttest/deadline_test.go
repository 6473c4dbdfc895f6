package clienttest

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/client/ddtest"
)

// waitingCalls wait for the lock or the task "a".
var waitingCalls = map[string]func(context.Context, *client.Client) error{
	"Lock": func(ctx context.Context, c *client.Client) error {
		_, err := c.Lock(ctx, "a")
		return err
	},
	"LockAny": func(ctx context.Context, c *client.Client) error {
		_, err := c.LockAny(ctx, []string{"a"})
		return err
	},
	"Session.Lock": func(ctx context.Context, c *client.Client) error {
		session, err := c.Open(ctx)
		if err != nil {
			return err
		}
		_, err = session.Lock(ctx, "a")
		return err
	},
	"Campaign": func(ctx context.Context, c *client.Client) error {
		_, err := c.Campaign(ctx, "a", "")
		return err
	},
	"Once": func(ctx context.Context, c *client.Client) error {
		_, err := c.Once(ctx, "a", func(context.Context, *client.Claim) (string, error) { return "", nil })
		return err
	},
}

// An application that goes on without its lock in an outage must not do so beside a healthy holder.
func TestDeadlineOfWaitIsOutageOnlyIfReleaseIsUnconfirmed(t *testing.T) {
	cases := map[string]struct {
		limit    time.Duration
		inject   func(*ddtest.Server)
		isOutage bool
	}{
		"first poll": {limit: 500 * time.Millisecond},
		"later poll": {limit: 5 * time.Second},
		"after a retry": {
			limit: 1800 * time.Millisecond,
			inject: func(s *ddtest.Server) {
				s.Next(ddtest.Acquire).Refuse(503, "unavailable")
				s.Next(ddtest.Claim).Refuse(503, "unavailable")
				s.Next(ddtest.Acquire).SwallowAnswer()
				s.Next(ddtest.Claim).SwallowAnswer()
			},
		},
		"release without a response": {
			limit:    5 * time.Second,
			inject:   func(s *ddtest.Server) { s.Every(ddtest.Release).Swallow() },
			isOutage: true,
		},
		"request that may still arrive": {
			limit: 500 * time.Millisecond,
			inject: func(s *ddtest.Server) {
				s.Next(ddtest.Acquire).Swallow()
				s.Next(ddtest.Claim).Swallow()
			},
			isOutage: true,
		},
	}

	for callName, wait := range waitingCalls {
		for caseName, test := range cases {
			t.Run(callName+"/"+caseName, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					s := serve(t)
					s.Take("a")
					if _, _, err := dial(t, s).Claim(t.Context(), "a", client.TTL(time.Hour)); err != nil {
						t.Fatal(err)
					}
					if test.inject != nil {
						test.inject(s)
					}

					ctx, cancel := context.WithTimeout(t.Context(), test.limit)
					defer cancel()
					began := time.Now()
					err := wait(ctx, dial(t, s))

					if !errors.Is(err, context.DeadlineExceeded) {
						t.Errorf("got %v, want the context's error", err)
					}
					isOutage := errors.Is(err, client.ErrUnknown) || errors.Is(err, client.ErrUnavailable)
					if isOutage != test.isOutage {
						t.Errorf("got %v, want an outage: %v", err, test.isOutage)
					}
					if late := time.Since(began) - test.limit; late > time.Second {
						t.Errorf("the call returned %v after its deadline, want at most 1s", late)
					}
				})
			})
		}
	}
}

// A try has no holder to wait for, so only a slow server can make it reach its deadline.
func TestDeadlineOfTryIsOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serve(t)
		s.Next(ddtest.Acquire).SwallowAnswer()

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := dial(t, s).TryLock(ctx, "a"); !errors.Is(err, client.ErrUnknown) {
			t.Errorf("got %v, want ErrUnknown", err)
		}
	})
}

// Nobody else was running the task, and the abandoned claim has used an attempt.
func TestDeadlineOfGrantedClaimIsOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := serve(t)
		s.Next(ddtest.Claim).SwallowAnswer()
		c := dial(t, s)

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, _, err := c.Claim(ctx, "a", client.MaxAttempts(1)); !errors.Is(err, client.ErrUnknown) {
			t.Errorf("got %v, want ErrUnknown", err)
		}
		if _, _, err := c.Claim(t.Context(), "a", client.MaxAttempts(1)); !errors.Is(err, client.ErrFailed) {
			t.Errorf("the next claim got %v, want ErrFailed", err)
		}
	})
}
