package v1_test

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

func TestRotationEndsAnIdleStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t, servertest.WithAPIKey)
		srv.PutToken(servertest.NewToken("app", "old", "lock:*"))
		stream := openStreamAs(srv, "/v1/events", servertest.Bearer("old")...)
		time.Sleep(1500 * time.Millisecond)
		srv.PutToken(servertest.NewToken("app", "new", "lock:*"))
		rotated := time.Now()
		srv.OK("POST", "/v1/locks/a", "{}", servertest.Bearer("new")...)
		if rest, err := io.ReadAll(stream); err != nil || string(rest) != "\n" || time.Since(rotated) > time.Second {
			t.Errorf("the stream ended with %q, %v after %v", rest, err, time.Since(rotated))
		}
	})
}

// The client must learn that it is a waiter, or it would take the 401 for a wrong credential.
func TestPollReportsItsPositionAfterARotation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t, servertest.WithAPIKey)
		srv.PutToken(servertest.NewToken("app", "old", "lock:*"))
		srv.OK("POST", "/v1/locks/a", `{"ttl": 60}`, servertest.Bearer("old")...)
		time.AfterFunc(500*time.Millisecond, func() { srv.PutToken(servertest.NewToken("app", "new", "lock:*")) })
		poll := `{"wait": 60, "poll": 1, "key": "` + servertest.Key(1) + `"}`
		srv.Want(202, "*", "POST", "/v1/locks/a", poll, servertest.Bearer("old")...)
		srv.Want(401, "*", "POST", "/v1/locks/a", poll, servertest.Bearer("old")...)
		srv.Want(202, "*", "POST", "/v1/locks/a", poll, servertest.Bearer("new")...)
	})
}
