package membership_test

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/node/membership"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
	"github.com/doubledutch-lock/doubledutch/internal/node/raftutil"
)

func TestLeadershipIsHandedOver(t *testing.T) { handOver(t, false) }

// In a new cluster the others may not have applied anything yet.
func TestLeadershipIsHandedOverToLateNodes(t *testing.T) { handOver(t, true) }

func handOver(t *testing.T, late bool) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		name, old := c.Leader()
		f := c.Followers()
		MustAcquire(t, old, AcquireCmd("db", "a", 0), locktable.Granted)
		if late {
			until := time.Now().Add(100 * time.Millisecond)
			c.Intercept(func(resp *command.PeerResponse) error {
				if g := resp.GetHello(); g != nil && time.Now().Before(until) {
					g.AppliedIndex = 0
				}
				return nil
			})
		}
		start := time.Now()
		if err := old.Close(); err != nil {
			t.Fatal(err)
		}
		delete(c.Nodes, name)
		MustAcquire(t, f[0], AcquireCmd("db", "b", 0), locktable.Held)
		if took := time.Since(start); took > 500*time.Millisecond {
			t.Errorf("the cluster was without a leader for %v", took)
		}
	})
}

// A leader hands over to a node that answers, also if another one is named, and a stopping one ends soon.
func TestHeirStandsStill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		for range 2 {
			name, leader := c.Leader()
			MustAcquire(t, leader, AcquireCmd("db", "a", 0), locktable.Granted)
			time.Sleep(time.Second) // virtual, until both followers have it
			still := ""
			for _, s := range leader.Engine.Servers() {
				if s.ID != leader.Cluster.ID() { // the one that raft would take
					still = raftutil.NodeName(s.ID)
					c.Pause(string(s.Address), true)
					defer c.Pause(string(s.Address), false)
					break
				}
			}
			var refused *node.RefusedError
			if err := leader.Transfer(still); !errors.As(err, &refused) || !leader.Leads() {
				t.Errorf("a node that stands still shall lead: %v", err)
			}
			begin := time.Now()
			if err := leader.Transfer(""); err != nil {
				t.Fatal(err)
			}
			next, n := c.Leader()
			MustAcquire(t, n, AcquireCmd("db", "a", 0), locktable.Granted)
			if took := time.Since(begin); next == name || took > node.LAN.Election/2 {
				t.Errorf("%s leads after %s, %v later", next, name, took)
			}
			for _, s := range leader.Engine.Servers() {
				c.Pause(string(s.Address), false)
			}
			time.Sleep(time.Second) // virtual
		}
	})
}

// Raft could get stuck if it were asked soon again to hand over to a node that did not take over.
func TestHeirThatFailedRests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		_, leader := c.Leader()
		heir, _ := leader.Cluster.Member(c.Followers()[0].Store.Name())
		c.Pause(string(heir.Address), true)
		if err := leader.Membership.TransferTo(heir); !errors.Is(err, node.ErrUnknown) {
			t.Errorf("a node that stands still took over: %v", err)
		}
		c.Pause(string(heir.Address), false)
		time.Sleep(time.Second) // virtual
		var refused *node.RefusedError
		if err := leader.Transfer(raftutil.NodeName(heir.ID)); !errors.As(err, &refused) || !strings.Contains(err.Error(), "try again") {
			t.Errorf("asked at once: %v", err)
		}
		time.Sleep(membership.TransferCooldown) // virtual
		if err := leader.Transfer(raftutil.NodeName(heir.ID)); err != nil {
			t.Errorf("asked later: %v", err)
		}
		if name, _ := c.Leader(); name != raftutil.NodeName(heir.ID) {
			t.Errorf("%s leads", name)
		}
	})
}
