package client

import (
	"net/http"
	"testing"
	"time"
)

// A cron task reads its record before it claims. Each response here takes most of a try timeout.
func TestResponseToReadRestartsTryTimeoutOfCronTask(t *testing.T) {
	done := fakeResponse{200, map[string]any{"status": "done", "attempt": 1}}
	for name, read := range map[string]fakeResponse{
		"existing task":  done,
		"new task":       problemResponse(404, "no_task"),
		"forbidden read": problemResponse(403, "forbidden"),
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, b *fixture) {
				b.net.set(func(_ string, req *http.Request) fault {
					if req.Method == http.MethodGet {
						return fault{response: &read, responseLatency: 2 * time.Second}
					}
					return fault{response: &done, responseLatency: 2 * time.Second}
				})

				if _, _, err := b.client().Claim(t.Context(), "nightly", Cron("30 2 * * *", ""), Wait(0)); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

func TestUnansweredReadDoesNotRestartTryTimeoutOfCronTask(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		b.net.set(func(string, *http.Request) fault { return fault{blackHole: true} })
		c := b.client()

		began := time.Now()
		_, _, err := c.Claim(t.Context(), "nightly", Cron("30 2 * * *", ""), Wait(0))

		wantErr(t, err, ErrUnknown)
		if took, limit := time.Since(began), c.config.tryTimeout+finalResponseWait; took > limit {
			t.Errorf("the call took %v, want at most %v", took, limit)
		}
	})
}
