package client

import (
	"context"
	"log/slog"
	"net/http"
	"testing"
	"time"
)

// After the last attempt, no other replica can do the work.
func TestStoppedAtMostOnceJobStillMakesItsLastAttempt(t *testing.T) {
	for attempt, wantsCall := range map[int]bool{1: false, 2: true} {
		inBubble(t, func(t *testing.T, b *fixture) {
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			b.net.set(func(_ string, req *http.Request) fault {
				body := map[string]any{"status": "claimed", "attempt": attempt, "reserved": true, "ttl": 30, "expires_in": 30}
				switch req.URL.Path {
				case taskPath("t") + "/due":
					body = map[string]any{"due": true, "ask_in": 60, "max_attempts": 2}
				case taskPath("t"):
					body["key"] = keyIn(t, req)
				case taskPath("t") + "/renew":
					stop()
				default:
					body = map[string]any{"status": "open"}
				}
				return fault{response: &fakeResponse{http.StatusOK, body}}
			})
			c := b.client(WithLogger(slog.New(slog.DiscardHandler)))

			isCalled := false
			err := c.Schedule(ctx, "t", func(context.Context, *Claim) error {
				isCalled = true
				return nil
			}, Every(time.Hour), AtMostOnce())

			if err != nil || isCalled != wantsCall {
				t.Errorf("attempt %d: got the error %v and a call: %t, want %t", attempt, err, isCalled, wantsCall)
			}
		})
	}
}

func TestCronSendsItsTimeZone(t *testing.T) {
	const zone = "Europe/Zurich"
	if got := newTaskOptions([]TaskOption{Cron("0 3 * * *", zone)}).body("").Zone; got != zone {
		t.Errorf("got the zone %q, want %q", got, zone)
	}
}
