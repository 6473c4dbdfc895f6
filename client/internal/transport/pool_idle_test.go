package transport

import (
	"net"
	"testing"
	"testing/synctest"
	"time"
)

func TestEachIdleConnectionIsClosedAfterItsOwnTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &pool{}
		addIdle := func() {
			socket, _ := net.Pipe()
			p.put(&Conn{pool: p, socket: socket})
		}
		wantIdleAfter := func(d time.Duration, want int) {
			t.Helper()
			synctest.Sleep(d)
			p.mu.Lock()
			defer p.mu.Unlock()
			if got := len(p.idle); got != want {
				t.Errorf("got %d idle connections, want %d", got, want)
			}
		}

		addIdle()
		wantIdleAfter(time.Second, 1)
		addIdle()
		wantIdleAfter(idleTimeout-time.Second, 1)
		wantIdleAfter(time.Second, 0)

		addIdle()
		wantIdleAfter(idleTimeout, 0)
	})
}
