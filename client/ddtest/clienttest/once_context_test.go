package clienttest

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/client"
)

func TestFunctionThatWatchesItsContextSucceedsIfNothingStopsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, err := open(t).Once(t.Context(), "task", func(ctx context.Context, _ *client.Claim) (string, error) {
			select {
			case <-ctx.Done():
			case <-time.After(time.Second):
			}
			return "finished", nil
		})
		if err != nil {
			t.Error(err)
		}
	})
}
