package client

import (
	"context"
	"encoding/json"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// A restarted process could not find a lease with another key.
func TestSpentKeyOfTheApplicationIsNotReplaced(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		key := NewKey()
		b.server.spent[key] = "key_spent"

		_, err := b.client().Lock(t.Context(), "x", Key(key))

		wantErr(t, err, ErrLost)
	})
}

func TestGrantForAnotherKeyIsNoLease(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		grant := map[string]any{"key": NewKey(), "token": 1, "ttl": 30, "expires_in": 30}
		b.injectAt(lockPath("x"), fault{response: &fakeResponse{200, grant}})

		_, err := b.client().TryLock(t.Context(), "x")

		wantErr(t, err, ErrUnknown)
	})
}

// Only the server knows which lock of the pool it has granted.
func TestFailedPoolAcquireIsReleasedByItsKeyAlone(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		b.net.set(func(_ string, req *http.Request) fault { return fault{lost: req.Method == http.MethodPost} })

		_, err := b.client().TryLockAny(t.Context(), []string{"a", "b"})
		time.Sleep(time.Second)

		wantErr(t, err, ErrUnknown)
		if b.server.count("DELETE /v1/holds") == 0 {
			t.Error("the lock key was not released")
		}
	})
}

func TestCloseEndsEveryWait(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		b.lock(b.client(), "x")
		c := b.client()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var waits sync.WaitGroup
		for range 2 {
			waits.Go(func() {
				_, err := c.Lock(ctx, "x")
				wantErr(t, err, ErrClosed)
			})
		}
		synctest.Wait()

		if err := c.Close(); err != nil {
			t.Error(err)
		}
		waits.Wait()
	})
}

func TestRequestHasTheSessionAndTheKindOfItsLock(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		session := NewKey()
		var sent acquireBody
		b.net.set(func(_ string, req *http.Request) fault {
			if req.URL.Path == lockPath("x") {
				content, _ := req.GetBody()
				_ = json.NewDecoder(content).Decode(&sent)
			}
			return fault{}
		})

		b.lock(b.client(), "x", InSessionOf(session), SharedFor("x"))

		if sent.Session != session || sent.Mode != modeShared {
			t.Errorf("got the request %+v, want the session %s and shared mode", sent, session)
		}
	})
}
