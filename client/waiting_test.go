package client_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/client"
)

// A task with a schedule needs a look at its record first, which is a part of the wait.
func TestScheduledTaskDoesNotWaitForAServer(t *testing.T) {
	t.Parallel()
	c, err := client.New([]string{"127.0.0.1:1"}, client.WithPatience(time.Hour))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	_, _, err = c.Claim(ctx, "nightly", client.Cron("30 2 * * *", ""), client.Wait(0))
	if !errors.Is(err, client.ErrUnavailable) || errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("it came to %v", err)
	}
}
