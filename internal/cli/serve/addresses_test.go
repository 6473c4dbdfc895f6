package serve

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestWaitForAddresses(t *testing.T) {
	for name, tt := range map[string]struct{ appears, signal, want time.Duration }{
		"present":   {0, time.Hour, 0},
		"late":      {4 * time.Second, time.Hour, 4 * time.Second},
		"missing":   {time.Hour, time.Hour, addressWait},
		"a SIGTERM": {time.Hour, 1200 * time.Millisecond, 1200 * time.Millisecond},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), tt.signal)
			defer cancel()
			began := time.Now()
			awaitAddresses(ctx, []string{"client", "peer"}, func(_ context.Context, addr string) bool {
				return addr == "peer" && time.Since(began) < tt.appears
			})
			if got := time.Since(began); got != tt.want {
				t.Errorf("%s: waited for %v, want %v", name, got, tt.want)
			}
		})
	}
}
