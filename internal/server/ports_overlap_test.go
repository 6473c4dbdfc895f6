package server_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

func TestConnectionsOfAnOldSecretLastAsLongAsTheOverlap(t *testing.T) {
	admin := servertest.Bearer(servertest.CanaryAPIKey)
	for name, endOverlap := range map[string]func(*servertest.Server){
		"it expires":  func(*servertest.Server) { time.Sleep(10 * time.Second) },
		"it is ended": func(srv *servertest.Server) { srv.OK("POST", "/v1/tokens/app/change", `{"keep_old":0}`, admin...) },
	} {
		for _, port := range []string{"redis", "mysql"} {
			t.Run(name+"/"+port, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					srv := servertest.Start(t, servertest.WithAPIKey, withRedisAndMySQL)
					srv.PutToken(servertest.NewToken("app", "old", "lock:*"))
					earlier, moved := connect(srv, port, nil, "old"), connect(srv, port, nil, "old")

					srv.OK("POST", "/v1/tokens/app/rotate", `{"keep_old":10}`, admin...) // so that it has two old secrets
					secret := fmt.Sprint(srv.OK("POST", "/v1/tokens/app/rotate", `{"keep_old":10}`, admin...)["secret"])

					later := connect(srv, port, nil, "old")
					moved.logIn(secret)
					earlier.expect(tryLock("a"), succeeded)
					later.expect(ping, succeeded)

					endOverlap(srv)

					earlier.expect(tryLock("b"), closed)
					later.expect(ping, closed)
					if response := tryLogin(srv, port, "old"); response == succeeded {
						t.Error("the old secret can still log in")
					}

					// The holder may still be working, so its lock is not released, but expires.
					moved.expect(tryLock("b"), succeeded)
					moved.expect(tryLock("a"), refused)
					time.Sleep(2 * time.Minute)
					moved.expect(tryLock("a"), succeeded)
				})
			})
		}
	}
}

// tryLogin returns the response to a login with the secret.
func tryLogin(srv *servertest.Server, port, secret string) string {
	if port == "mysql" {
		return startConnecting(srv, port, nil, secret).response()
	}
	c := startConnecting(srv, port, nil, "")
	c.response() // to its PING
	c.send(request{redis: "AUTH " + secret})
	return c.response()
}

// A second access token could not do this.
func TestNewSecretReleasesTheRedisLocksOfTheOldOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t, servertest.WithAPIKey, withRedisAndMySQL)
		srv.PutToken(servertest.NewToken("app", "old", "lock:*"))
		rotated := srv.OK("POST", "/v1/tokens/app/rotate", `{"keep_old":10}`, servertest.Bearer(servertest.CanaryAPIKey)...)

		connect(srv, "redis", nil, "old").expect(tryLock("a"), succeeded)

		connect(srv, "redis", nil, fmt.Sprint(rotated["secret"])).expect(unlock("a"), succeeded)
	})
}
