package server_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// This table says, for each protocol other than the native API, what frees a stopping lease (S16).

// A protocolHolder is a client that holds the lock "a" with a TTL of 30 seconds.
type protocolHolder struct {
	srv  *servertest.Server
	port *portClient // of a Redis or MySQL client
	key  string      // of a client that knows its lock key
}

const terraformRun = `{"ID":"b88bf315-d7c0-abf6-fafb-4a26626fd026","Who":"jane@ci-7"}`

func holdThrough(srv *servertest.Server, protocol string) *protocolHolder {
	holder := &protocolHolder{srv: srv}
	switch protocol {
	case "redis", "mysql":
		holder.port = connect(srv, protocol, nil, "")
		holder.port.expect(tryLock("a"), succeeded)
	case "terraform":
		srv.Want(200, "*", "LOCK", "/terraform/a?ttl=30", terraformRun)
	case "text":
		holder.key = srv.Want(200, "*", "GET", "/getLock/a/30", "").Body
	}
	return holder
}

func sends(r request, want string) func(*protocolHolder) {
	return func(h *protocolHolder) { h.port.expect(r, want) }
}

func doesNothing(*protocolHolder) {}

func TestWhatFreesAStoppingLease(t *testing.T) {
	const (
		atOnce  = 0
		expires = 30 * time.Second
	)
	for name, test := range map[string]struct {
		protocol   string
		endsAll    bool // the operator ends the sessions, instead of force-releasing the lock
		then       func(*protocolHolder)
		freedAfter time.Duration
	}{
		"text API, dead holder": {protocol: "text", then: doesNothing, freedAfter: expires},
		"text API, release": {protocol: "text", freedAfter: atOnce, then: func(h *protocolHolder) {
			h.srv.Want(200, "false", "GET", "/releaseLock/a/"+h.key, "")
		}},

		"Terraform, dead run": {protocol: "terraform", then: doesNothing, freedAfter: expires},
		"Terraform, retried LOCK": {protocol: "terraform", freedAfter: expires, then: func(h *protocolHolder) {
			h.srv.Want(409, "*", "LOCK", "/terraform/a?ttl=30", terraformRun)
		}},
		"Terraform, UNLOCK": {protocol: "terraform", freedAfter: atOnce, then: func(h *protocolHolder) {
			h.srv.Want(409, "*", "UNLOCK", "/terraform/a", terraformRun)
		}},
		"Terraform, force-unlock without an ID": {protocol: "terraform", freedAfter: atOnce, then: func(h *protocolHolder) {
			h.srv.Want(200, "*", "UNLOCK", "/terraform/a?force=true", "")
		}},
		"Terraform, force-unlock with the public ID": {protocol: "terraform", freedAfter: atOnce, then: func(h *protocolHolder) {
			held := h.srv.Want(409, "*", "LOCK", "/terraform/a", `{"ID":"another run"}`)
			h.srv.Want(200, "*", "UNLOCK", "/terraform/a", held.Body)
		}},

		"Redis, dead holder": {protocol: "redis", then: doesNothing, freedAfter: expires},
		"Redis, renewal":     {protocol: "redis", then: sends(request{redis: "SET a mine IFEQ mine EX 60"}, refused), freedAfter: expires},
		"Redis, release":     {protocol: "redis", then: sends(request{redis: "DELIFEQ a mine"}, refused), freedAfter: expires},

		// The server renews the session once more after 10 seconds, and then closes the connection.
		"MySQL, silent holder":  {protocol: "mysql", then: doesNothing, freedAfter: 10*time.Second + expires},
		"MySQL, ended sessions": {protocol: "mysql", endsAll: true, then: doesNothing, freedAfter: expires},
		"MySQL, reentry":        {protocol: "mysql", then: sends(tryLock("a"), refused), freedAfter: 10*time.Second + expires},
		"MySQL, check of its own lock": {
			protocol:   "mysql",
			then:       sends(request{mysql: "SELECT IS_USED_LOCK('a') = CONNECTION_ID()"}, refused),
			freedAfter: 10*time.Second + expires,
		},
		"MySQL, release":    {protocol: "mysql", then: sends(unlock("a"), "force-released"), freedAfter: atOnce},
		"MySQL, disconnect": {protocol: "mysql", then: func(h *protocolHolder) { _ = h.port.Close() }, freedAfter: atOnce},
		"MySQL, KILL": {protocol: "mysql", freedAfter: atOnce, then: func(h *protocolHolder) {
			operator := connect(h.srv, "mysql", nil, "")
			operator.expect(request{mysql: fmt.Sprint("SELECT IS_USED_LOCK('a') = ", h.port.id)}, succeeded)
			operator.expect(request{mysql: fmt.Sprint("KILL ", h.port.id)}, succeeded)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				srv := servertest.Start(t, withRedisAndMySQL)
				holder := holdThrough(srv, test.protocol)
				cmd := command.FromBreak(&command.Break{Name: "a", UpToToken: 1 << 60, Reason: "it hangs", Stop: true})
				if test.endsAll {
					cmd = command.FromEndSessions(&command.EndSessions{})
				}
				if outcome, err := srv.Backend.Propose(t.Context(), cmd); err != nil || outcome.Deadline == 0 {
					t.Fatalf("got the outcome %d and the error %v, want a stopping lease", outcome.Code, err)
				}

				start := time.Now()
				test.then(holder)
				srv.Want(200, "*", "GET", "/getLock/a?timeout=60", "")
				if waited := time.Since(start).Round(time.Second); waited != test.freedAfter {
					t.Errorf("the next client got the lock after %v, want %v", waited, test.freedAfter)
				}
				srv.Await("a force-released lease in the history", func(table *locktable.Table) bool {
					past := table.History("a", 1)
					return len(past) == 1 && past[0].How == locktable.EventBroken
				})
			})
		})
	}
}
