package v1_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
)

// The frontend's clock is five hours ahead of the cluster's, as on a follower with a wrong clock.
func TestTaskReportIgnoresTheNodesClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rightTime := func() time.Time { return time.Now().Add(-5 * time.Hour) }
		cluster := nodetest.OpenConfig(t, node.Config{Simulation: &node.Simulation{Wall: rightTime}})
		srv := servertest.Start(t)
		srv.UseBackend(cluster.Node)
		defer srv.UseBackend(srv.Backend) // the fixture's last check knows only its own cluster ID

		srv.OK("POST", "/v1/tasks/hourly", `{"every":3600,"key":"`+key(1)+`"}`)
		srv.OK("POST", "/v1/tasks/hourly/complete", `{"key":"`+key(1)+`"}`)

		if runs := parts(t, srv.OK("GET", "/v1/tasks/hourly/history", ""), "runs"); len(runs) != 1 {
			t.Errorf("got the runs %v, want only the one that has succeeded", runs)
		}
		if report := srv.OK("GET", "/v1/tasks/hourly", ""); report["attention"] != nil {
			t.Errorf("the job needs attention: %v", report["attention"])
		}
	})
}

// The cron host's clock is a second ahead, and its call reaches a leader that has just taken over.
func TestEarlyClaimDuringAFailoverGetsTheNextRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := nodetest.OpenTrio(t)
		_, leader := cluster.Leader()
		next := cluster.Followers()[0]
		srv := servertest.Start(t)
		srv.UseBackend(next.Node)
		defer srv.UseBackend(srv.Backend)

		srv.OK("POST", "/v1/tasks/minutely", `{"every":60,"key":"`+key(1)+`"}`)
		srv.OK("POST", "/v1/tasks/minutely/complete", `{"key":"`+key(1)+`"}`)
		cluster.SetDistance(40 * time.Millisecond)
		time.Sleep(time.Until(time.Now().Truncate(time.Minute).Add(58500 * time.Millisecond)))

		transferred := make(chan error, 1)
		go func() { transferred <- leader.Transfer(next.Store.Name()) }()
		for !next.Leads() {
			time.Sleep(time.Millisecond)
		}

		wantFields(t, srv.OK("POST", "/v1/tasks/minutely", `{"every":60,"key":"`+key(2)+`"}`), "status=claimed")
		if err := <-transferred; err != nil {
			t.Fatal(err)
		}
	})
}
