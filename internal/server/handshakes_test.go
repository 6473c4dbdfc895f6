package server_test

import (
	"crypto/tls"
	"testing"
	"testing/synctest"

	"github.com/doubledutch-lock/doubledutch/internal/netutil"
	"github.com/doubledutch-lock/doubledutch/internal/server"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

func occupyAllTurns(queue *netutil.HandshakeQueue) {
	for range netutil.MaxHandshakes() {
		queue.Wait(func() bool { return false })
	}
}

// A new wrapper around a port's connections would silently bypass the queue.
func TestEveryClientPortQueuesItsHandshakes(t *testing.T) {
	overHTTP := func(h2 bool) func(*servertest.Server) {
		return func(srv *servertest.Server) {
			srv.UseTLS(h2)
			srv.Acquire("a")
		}
	}
	overPort := func(port string) func(*servertest.Server) {
		return func(srv *servertest.Server) {
			connect(srv, port, &tls.Config{InsecureSkipVerify: true}, "").expect(tryLock("a"), succeeded)
		}
	}

	for name, acquire := range map[string]func(*servertest.Server){
		"HTTP1": overHTTP(false),
		"HTTP2": overHTTP(true),
		"Redis": overPort("redis"),
		"MySQL": overPort("mysql"),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				srv, _, _ := servertest.StartTLS(t, withRedisAndMySQL)
				wantWaiting := func(want float64) {
					if got := srv.Metric("tls_handshakes_waiting"); got != want {
						t.Errorf("%v handshakes are waiting, want %v", got, want)
					}
				}
				queue := srv.Server.Handshakes()
				occupyAllTurns(queue)

				done := make(chan struct{})
				go func() {
					defer close(done)
					acquire(srv)
				}()
				synctest.Wait()
				wantWaiting(1)

				queue.Done()
				<-done
				wantWaiting(0)
			})
		})
	}
}

func TestProbeBeyondTheConnectionLimitNeedsNoTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv, _, _ := servertest.StartTLS(t, func(c *server.Config) { c.MaxConnections = 1 })
		srv.UseTLS(false)
		srv.Dial()
		occupyAllTurns(srv.Server.Handshakes())

		srv.Want(200, "*", "GET", "/healthz", "")
	})
}
