package client_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/client"
)

// A cron task reads its record before claiming, and that read is bounded by the wait too.
func TestScheduledTaskDoesNotWaitForAServer(t *testing.T) {
	t.Parallel()
	c, err := client.New([]string{"http://127.0.0.1:1"}, client.WithRetryTimeout(time.Hour))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	_, _, err = c.Claim(ctx, "nightly", client.Cron("30 2 * * *", ""), client.Wait(0))
	if !errors.Is(err, client.ErrUnavailable) || errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v, want ErrUnavailable before the deadline", err)
	}
}
