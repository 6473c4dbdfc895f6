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

// A client can learn of its grant in many ways, so the lease lasts whether it asks or not.
func TestUncollectedGrantLastsForItsTTL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := startWithUncollectedGrant(t)
		time.Sleep(49 * time.Second)
		if got := srv.OK("GET", "/v1/holds", "", "Lock-Key", key(2)); got["held"] != true {
			t.Errorf("within the TTL: got %v", got)
		}
		time.Sleep(2 * time.Second)
		if got := srv.OK("GET", "/v1/locks/q", ""); got["held"] != false {
			t.Errorf("the read has extended the lease: %v", got)
		}
	})
}

func TestReadWithLockKeyMakesAClaimCount(t *testing.T) {
	for _, read := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			srv := servertest.Start(t)
			srv.OK("POST", "/v1/tasks/t", `{"key":"`+key(1)+`"}`)
			srv.OK("POST", "/v1/tasks/t", `{"key":"`+key(2)+`","ttl":10,"at_most_once":true,`+shortPoll+`}`)
			srv.OK("POST", "/v1/tasks/t/fail", `{"key":"`+key(1)+`"}`)
			if read {
				srv.OK("GET", "/v1/holds", "", "Lock-Key", key(2))
			}
			time.Sleep(11 * time.Second)
			if got := srv.OK("GET", "/v1/tasks/t", ""); (got["status"] == "unknown") != read {
				t.Errorf("read %v: got %v", read, got)
			}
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

// The claim expires between the read and the command that makes it count.
func TestReadFailsIfTheClaimEndsMeanwhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		srv.OK("POST", "/v1/tasks/t", `{"key":"`+key(1)+`"}`)
		srv.OK("POST", "/v1/tasks/t", `{"key":"`+key(2)+`","ttl":10,`+shortPoll+`}`)
		srv.OK("POST", "/v1/tasks/t/fail", `{"key":"`+key(1)+`"}`)
		srv.UseBackend(beforePropose{srv.Backend, func() { time.Sleep(11 * time.Second) }})

		srv.Problem(503, apierr.CodeUnavailable, "GET", "/v1/holds", "", "Lock-Key", key(2))
	})
}
