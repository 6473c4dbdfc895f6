package client

import (
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"
)

func TestGrantAfterALongWaitIsRenewedBeforeItIsReturned(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		b.net.set(func(_ string, req *http.Request) fault {
			if req.URL.Path == lockPath("x") {
				return fault{responseLatency: 2 * time.Second}
			}
			return fault{}
		})

		lease := b.lock(b.client(), "x", TTL(3*time.Second))

		if left, renewals := lease.Remaining(), b.server.count("POST /v1/locks/x/renew"); left < 2*time.Second || renewals != 1 {
			t.Errorf("got %v left after %d renewals, want nearly the TTL after one", left, renewals)
		}
	})
}

// The first renewal finds a TTL that ends before the keeper's next routine step, and before the
// patience for that request is over.
func TestShortenedTTLIsAdopted(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		b.mayExpire = true
		lease := b.lock(b.client(WithMargin(0)), "x", TTL(time.Hour))
		shorten := sync.OnceFunc(func() { b.server.changeTTL("x", 900*time.Millisecond) })
		b.net.set(func(string, *http.Request) fault {
			shorten()
			return fault{}
		})

		time.Sleep(time.Minute)
		wantValid(t, lease)
		if b.server.holder("x") == 0 {
			t.Fatal("the lease has expired, so its renewals have not followed the shorter TTL")
		}

		b.net.set(func(string, *http.Request) fault { return fault{blackHole: true} })
		<-lease.Lost()
		if b.server.holder("x") == 0 {
			t.Error("the loss was reported after the lease had expired on the server")
		}
	})
}

func TestLengthenedTTLIsAdopted(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		lease := b.lock(b.client(), "x", TTL(3*time.Second))
		b.server.changeTTL("x", time.Hour)

		time.Sleep(10 * time.Minute)

		wantValid(t, lease)
		if renewals := b.server.count("renew x"); renewals != 1 {
			t.Errorf("got %d renewals, want 1", renewals)
		}
	})
}

func TestShortestTTLOfOverlappingRenewalsCounts(t *testing.T) {
	type renewed struct{ sent, received, ttl seconds }
	for _, test := range []struct {
		name    string
		results []renewed
		wantEnd seconds // without the drift allowance
	}{
		{"newer request is shorter", []renewed{{10, 14, 30}, {13, 15, 5}}, 18},
		{"newer request is shorter, and overtakes", []renewed{{13, 14, 5}, {10, 14.5, 30}}, 18},
		{"older request is shorter", []renewed{{10, 14, 5}, {13, 14.5, 30}}, 18},
		{"older request is shorter, and is overtaken", []renewed{{13, 14, 30}, {10, 15, 5}}, 18},
		{"longer one overlaps only the second", []renewed{{10, 12, 5}, {11, 14, 10}, {13, 15, 30}}, 18},
		{"longer one overlaps none", []renewed{{10, 12, 5}, {13, 14, 30}}, 43},
	} {
		t.Run(test.name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, b *fixture) {
				c, suspend := b.suspendableClient(WithMargin(0))
				lease := b.lock(c, "x", TTL(30*time.Second))

				for _, result := range test.results {
					suspend(instant(result.received.duration()).sub(c.clock.now()))
					lease.renewal.extend(instant(result.sent.duration()), &grantResponse{ExpiresIn: result.ttl})
				}

				end := time.Duration(c.clock.now()) + lease.Remaining()
				if early := test.wantEnd.duration() - end; early <= 0 || early > 300*time.Millisecond {
					t.Errorf("the lease ends at %v, want just before %v", end, test.wantEnd.duration())
				}
			})
		})
	}
}

// Otherwise a claim whose report has failed would keep its task for as long as the process lives.
func TestExpiredLeaseIsRenewedOnlyWhileItIsKept(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		b.mayExpire = true
		c, suspend := b.suspendableClient()
		lease := b.lock(c, "x", TTL(30*time.Second))
		suspend(time.Minute) // the server's clock is paused, as in its outage
		wantErr(t, lease.Err(), ErrLost)

		stop := lease.renewal.keepAfterExpiry()
		time.Sleep(time.Minute)
		if b.server.holder("x") == 0 {
			t.Error("the lease has expired on the server while it was kept")
		}

		stop()
		time.Sleep(31 * time.Second)
		if b.server.holder("x") != 0 {
			t.Error("the lease is still renewed")
		}
	})
}

func TestKeeperRetriesAtOnceWithARotatedKey(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		path := filepath.Join(t.TempDir(), "token")
		save := func(key string) {
			if err := os.WriteFile(path, []byte(key), 0o600); err != nil {
				t.Error(err)
			}
		}
		save("old")
		lease := b.lock(b.client(WithAPIKeyFile(path)), "x", TTL(30*time.Second))
		firstSent := make(map[string]time.Time) // guarded by the network's mutex
		b.net.set(func(_ string, req *http.Request) fault {
			credential := req.Header.Get("Authorization")
			if firstSent[credential].IsZero() {
				firstSent[credential] = time.Now()
			}
			if credential != "Bearer old" {
				return fault{}
			}
			save("the-new-one")
			return fault{response: new(problemResponse(401, "unauthorized"))}
		})

		time.Sleep(time.Minute)

		wantValid(t, lease)
		b.net.set(nil)
		if rejected := firstSent["Bearer old"]; rejected.IsZero() || !rejected.Equal(firstSent["Bearer the-new-one"]) {
			t.Errorf("the credentials were first sent at %v, want the old and the new one at the same time", firstSent)
		}
	})
}
