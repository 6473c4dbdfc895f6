package server_test

import (
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// stageNamedFindings leaves a stuck lock and a failed task. Their gauges have no series otherwise.
func stageNamedFindings(srv *servertest.Server) {
	srv.T.Helper()
	srv.Hold("stuck", 1, `"ttl":3600`)
	srv.Advance(time.Minute)
	waiter := &command.Acquire{Name: "stuck", Key: servertest.Key(2), Ttl: int64(time.Minute), Wait: -1}
	if _, err := srv.Backend.Backend.Propose(srv.T.Context(), command.FromAcquire(waiter)); err != nil {
		srv.T.Fatal(err)
	}
	srv.OK("POST", "/v1/tasks/failed", `{"max_attempts":1,"key":"`+servertest.Key(3)+`"}`)
	srv.OK("POST", "/v1/tasks/failed/fail", `{"key":"`+servertest.Key(3)+`"}`)
}
