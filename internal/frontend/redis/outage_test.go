package redis

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
	"github.com/doubledutch-lock/doubledutch/internal/service"
)

// serveNode returns a frontend on a member of a cluster.
func serveNode(t *testing.T, n *nodetest.Node) *testServer {
	s := &testServer{Node: n.Node, t: t, frontend: New(slog.New(slog.DiscardHandler))}
	s.svc = service.New(s, func() {})
	return s
}

func TestOutageClosesEarlierConnectionsAtTheirNextCommand(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := nodetest.OpenTrio(t)
		follower := cluster.Followers()[0]
		s := serveNode(t, follower)
		fast, general, idle, blocked := s.connect(), s.connect(), s.connect(), s.connect()
		fast.expect("+OK", setNXCommand("lock:a", "mine")...)
		blocked.send([]string{"BLPOP", "lock-signal:a", "0"})
		time.Sleep(time.Second)

		cluster.Isolate(follower.Addr(), true)
		time.Sleep(8 * time.Second)
		fast.expect("connection failed", "SET", "lock:a", "mine", "IFEQ", "mine", "PX", "60000")
		general.expect("connection failed", "GET", "lock:a")
		later := s.connect()
		for range 3 {
			later.expect("-LOADING", "PING")
			time.Sleep(4 * time.Second)
		}

		cluster.Isolate(follower.Addr(), false)
		time.Sleep(15 * time.Second)
		idle.expect(":1", "DEL", "lock:a")
		blocked.expectReply("[lock-signal:a 1]")
	})
}

// A library with a fixed number of retries would otherwise use them up early in the outage.
func TestCommandsWaitForALeaderThroughoutAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := nodetest.OpenTrio(t)
		follower := cluster.Followers()[0]
		s := serveNode(t, follower)
		s.connect().expect("+OK", setNXCommand("a", "mine")...)
		cluster.Isolate(follower.Addr(), true)
		time.Sleep(8 * time.Second)
		c := s.connect()
		for _, args := range [][]string{{"SET", "a", "mine", "IFEQ", "mine", "PX", "60000"}, {"GET", "a"}} {
			start := time.Now()
			c.send(args)
			time.Sleep(time.Second)
			if _, err := follower.Propose(t.Context(), nodetest.TryLockCmd("b")); err == nil || time.Since(start) > 2*time.Second {
				t.Errorf("another protocol's request got %v after %v, want it to fail at once", err, time.Since(start))
			}
			c.expectReply("-LOADING")
			if took := time.Since(start); took < 4*time.Second {
				t.Errorf("%s failed after %v, want it to wait 4 s for a leader", args[0], took)
			}
		}
	})
}

func TestElectionClosesNoConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cluster := nodetest.OpenTrio(t)
		_, leader := cluster.Leader()
		c := serveNode(t, cluster.Followers()[0]).connect()
		c.expect("+OK", setNXCommand("a", "mine")...)
		cluster.Isolate(leader.Addr(), true)
		for range 100 {
			c.expect("+OK", "SET", "a", "mine", "IFEQ", "mine", "PX", "60000")
			time.Sleep(100 * time.Millisecond)
		}
	})
}
