package client

import (
	"net/http"
	"testing"
)

func TestRefusedRetryDoesNotSettleAnAttemptWithoutAResponse(t *testing.T) {
	inBubble(t, func(t *testing.T, b *fixture) {
		b.mayExpire = true
		lease := b.lock(b.client(), "x")
		isFirst := true // guarded by the network's mutex
		b.net.set(func(string, *http.Request) fault {
			defer func() { isFirst = false }()
			return fault{lost: isFirst, refused: !isFirst}
		})

		wantErr(t, lease.HandOver(t.Context(), "next"), ErrUnknown)

		wantErr(t, lease.Err(), ErrLost)
	})
}

// Only the first attempt is sent. The others never get a connection, and push it out.
func TestCancelledAttemptMayStillTakeEffect(t *testing.T) {
	for _, attempts := range []int{10, 10 + maxCancelled} {
		inBubble(t, func(t *testing.T, b *fixture) {
			c := b.client().newCall(&request{method: http.MethodPost}, nil)
			for i := range attempts {
				next := &attempt{cancel: func() {}, ended: make(chan struct{})}
				next.mayBeSent.Store(i == 0)
				close(next.ended)

				c.makeRoom()
				c.open = append(c.open, next)
			}

			if !c.cancelRest() {
				t.Errorf("after %d attempts, the call has forgotten the first", attempts)
			}
		})
	}
}
