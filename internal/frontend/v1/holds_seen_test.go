package v1_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/server"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// startWithUncollectedGrant returns a server that has granted "q" to key(2) between two polls.
func startWithUncollectedGrant(t *testing.T) *servertest.Server {
	srv := servertest.Start(t)
	srv.Hold("q", 1, `"ttl":50`)
	srv.Want(202, "*", "POST", "/v1/locks/q", `{"key":"`+key(2)+`","ttl":50,`+shortPoll+`}`)
	srv.OK("DELETE", "/v1/locks/q", "", "Lock-Key", key(1))
	return srv
}

func TestReadWithLockKeyConfirmsTheGrant(t *testing.T) {
	for path, wantHeld := range map[string]bool{
		"/v1/holds":                     true,
		"/v1/locks/q":                   true,
		"/v1/locks/q?consistency=stale": false,
		"/v1/locks/other":               false,
	} {
		t.Run(path, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				srv := startWithUncollectedGrant(t)
				time.Sleep(10 * time.Second)
				srv.OK("GET", path, "", "Lock-Key", key(2))
				time.Sleep(35 * time.Second)
				if got := srv.OK("GET", "/v1/locks/q", ""); got["held"] != wantHeld {
					t.Errorf("after the grace period: got %v, want held = %v", got, wantHeld)
				}
				time.Sleep(6 * time.Second)
				if got := srv.OK("GET", "/v1/locks/q", ""); got["held"] != false {
					t.Errorf("the read has extended the lease: %v", got)
				}
			})
		})
	}
}

// beforePropose is a backend that calls a function before it proposes a command.
type beforePropose struct {
	server.Backend
	f func()
}

func (b beforePropose) Propose(ctx context.Context, c *command.Command) (locktable.Outcome, error) {
	b.f()
	return b.Backend.Propose(ctx, c)
}

func TestReadDoesNotShowAGrantThatIsRevokedMeanwhile(t *testing.T) {
	start := func(t *testing.T) *servertest.Server {
		srv := startWithUncollectedGrant(t)
		revoke := command.FromAbandon(&command.Abandon{Key: key(2), RequestId: srv.Backend.LastAcquire().GetRequestId()})
		srv.UseBackend(beforePropose{srv.Backend, func() { srv.Apply(revoke) }})
		return srv
	}
	synctest.Test(t, func(t *testing.T) {
		start(t).Problem(404, apierr.CodeNotHeld, "GET", "/v1/holds", "", "Lock-Key", key(2))
	})
	synctest.Test(t, func(t *testing.T) {
		if got := start(t).OK("GET", "/v1/locks/q", "", "Lock-Key", key(2)); got["held"] != false || got["hold"] != nil {
			t.Errorf("got %v, want a free lock", got)
		}
	})
}
