package serve

import (
	"context"
	"log/slog"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// The same signal within a second is a duplicate. A later or different one ends the server.
func TestDuplicateSignals(t *testing.T) {
	type at struct {
		when time.Duration
		s    os.Signal
	}
	for name, tt := range map[string]struct {
		signals []at
		ends    bool
	}{
		"as timeout(1) does": {[]at{{0, syscall.SIGTERM}, {2 * time.Millisecond, syscall.SIGTERM}, {900 * time.Millisecond, syscall.SIGTERM}}, false},
		"later":              {[]at{{0, syscall.SIGTERM}, {1100 * time.Millisecond, syscall.SIGTERM}}, true},
		"another one":        {[]at{{0, syscall.SIGTERM}, {time.Millisecond, os.Interrupt}}, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, stop := context.WithCancel(t.Context())
			signals := make(chan os.Signal)
			ended := make(chan struct{})
			go func() {
				handleSignals(ctx, signals, slog.New(slog.DiscardHandler), stop)
				close(ended)
			}()
			began := time.Now()
			for _, s := range tt.signals {
				time.Sleep(s.when - time.Since(began))
				signals <- s.s
				synctest.Wait()
				if ctx.Err() == nil {
					t.Errorf("%s: the first signal did not stop it", name)
				}
			}
			select {
			case <-ended:
				if !tt.ends {
					t.Errorf("%s: the server exited immediately", name)
				}
			default:
				if tt.ends {
					t.Errorf("%s: the server did not exit immediately", name)
				}
			}
			close(signals)
		})
	}
}
