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

func TestLeaseOutlastsATTLThatIsRaisedAndPutBack(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		lease := b.lock(b.client(), "x", TTL(30*time.Second))
		b.server.changeTTL("x", time.Hour)
		time.Sleep(time.Minute)

		b.server.changeTTL("x", 30*time.Second)
		time.Sleep(time.Minute)

		wantValid(t, lease)
		if b.server.holder("x") == 0 {
			t.Error("the lease has expired on the server")
		}
	})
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
