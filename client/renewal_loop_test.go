package client

import (
	"net/http"
	"slices"
	"testing"
	"time"
)

// With a TTL of 12 s, the lease is lost after 11.38 s.
func TestLeaseSurvivesOutageThatEndsJustBeforeItsDeadline(t *testing.T) {
	for _, tc := range []struct {
		name   string
		hosts  []string // all but the last stay silent
		outage fault
	}{
		{"silence", threeHosts[:1], fault{blackHole: true}},
		{"silence, and an address that stays silent", threeHosts[:2], fault{blackHole: true}},
		{"errors", threeHosts[:1], fault{response: new(problemResponse(503, "unavailable"))}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, b *fixture) {
				l, start := b.lock(b.clientOf(tc.hosts), "x", TTL(12*time.Second)), time.Now()
				b.net.set(func(host string, _ *http.Request) fault {
					switch {
					case "http://"+host != tc.hosts[len(tc.hosts)-1]:
						return fault{blackHole: true}
					case time.Since(start) < 9700*time.Millisecond:
						return tc.outage
					}
					return fault{}
				})
				time.Sleep(14 * time.Second)
				if err := l.Err(); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

// This is the example in the comment on call. run relies on the third attempt, because it stops its
// command well before the deadline.
func TestRenewalAttemptsGetShorterTowardsTheDeadline(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		c, start := b.clientOf(threeHosts[:1]), time.Now()
		var got []float64
		b.net.set(func(string, *http.Request) fault {
			got = append(got, time.Since(start).Seconds())
			return fault{blackHole: true}
		})
		c.sendRenewal(t.Context(), "/v1/locks/x/renew", keyBody{}, c.clock.now().add(20*time.Second), nil)
		b.net.set(nil)
		if want := []float64{0, 3, 6, 9, 11.75, 13.8125}; !slices.Equal(got[:min(len(got), len(want))], want) {
			t.Errorf("the attempts started after %v s, want the first ones after %v s", got, want)
		}
	})
}

func TestReleaseOutlastsShortSilence(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		l, start := b.lock(b.clientOf(threeHosts[:1]), "x"), time.Now()
		b.net.set(func(string, *http.Request) fault { return fault{blackHole: time.Since(start) < 3700*time.Millisecond} })
		if err := l.Unlock(t.Context()); err != nil || b.server.holder("x") != 0 {
			t.Errorf("got the error %v and the holder %d, want the lock to be free", err, b.server.holder("x"))
		}
	})
}
