package cluster_test

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/node/cluster"
	"github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
	"github.com/doubledutch-lock/doubledutch/internal/node/raftutil"
	"github.com/doubledutch-lock/doubledutch/internal/peer"
	"github.com/doubledutch-lock/doubledutch/test/support/memnet"
)

func TestWhichConnectionsAreMisdirected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := nodetest.OpenTrio(t)
		_, leader := c.Leader()
		followers := c.Followers()
		self, other := followers[0], followers[1]
		check := func(what, addr string, reached cluster.Peer, want bool) {
			t.Helper()
			if got := self.Hooks.Misdirected(addr, reached); got != want {
				t.Errorf("%s: got %v, want %v", what, got, want)
			}
		}
		move := func(n *nodetest.Node, to string) {
			s, _ := self.Cluster.Member(n.Store.Name())
			self.Engine.OverrideAddress(s, raftutil.Address(to))
		}
		replaced := other.Cluster.Self()
		replaced.Instance = "an earlier disk"

		check("a member at its address", other.Addr(), other.Cluster.Self(), false)
		check("the leader at a follower's address", other.Addr(), leader.Cluster.Self(), true)
		check("a follower at the leader's address", leader.Addr(), other.Cluster.Self(), true)
		check("this node at another's address", other.Addr(), self.Cluster.Self(), true)
		check("a removed node at the address of its replacement", other.Addr(), replaced, true)
		check("a member behind the address in --join", "any-member", other.Cluster.Self(), false)
		check("a node that has just joined", "addr4", cluster.Peer{Name: "n4", Instance: "new"}, false)
		move(other, leader.Addr())
		check("a member that has moved to another's address", leader.Addr(), other.Cluster.Self(), false)
		move(leader, "outdated")
		check("the leader at the address that it reports", leader.Addr(), leader.Cluster.Self(), false)
	})
}

// oneRecord is a network on which every name resolves to the same address.
type oneRecord struct {
	memnet.Network
	addr atomic.Value // a string
}

func (n *oneRecord) Dial(ctx context.Context, _ string) (net.Conn, error) {
	return n.DialContext(ctx, "tcp", n.addr.Load().(string))
}

func TestOnlyAMisdirectedConnectionIsRedialled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const addr = "member.test:7334"
		var dns oneRecord
		var owner atomic.Value // the name of the member that has addr
		listen := func(name string) cluster.Transport {
			transport, err := cluster.ListenTCP(peer.Config{Listen: "127.0.0.1:0", Network: &dns})(cluster.Hooks{
				Self:        func() cluster.Peer { return cluster.Peer{ClusterID: "c1", Name: name, Instance: name} },
				Admit:       func(cluster.Peer, bool) error { return nil },
				Handle:      func(context.Context, cluster.Peer, []byte) ([]byte, error) { return []byte(name), nil },
				Ended:       func(cluster.Peer) {},
				Misdirected: func(at string, reached cluster.Peer) bool { return at != addr || reached.Name != owner.Load() },
			})
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { _ = transport.Close() })
			return transport
		}
		n1, n2, n3 := listen("n1"), listen("n2"), listen("n3")
		reaches := func(want string, after time.Duration) {
			t.Helper()
			synctest.Sleep(after)
			if got, err := n1.Call(t.Context(), addr, nil); string(got) != want {
				t.Fatalf("reached %q with the error %v, want %s", got, err, want)
			}
		}

		owner.Store("n2")
		dns.addr.Store(n3.Addr())
		reaches("n3", 0)
		dns.addr.Store(n2.Addr())
		reaches("n3", time.Second/2) // a probe has time to learn who is there
		reaches("n2", time.Second/2)

		dns.addr.Store(n3.Addr())
		n1.Recheck()
		n2.Recheck()
		reaches("n2", 10*time.Second) // neither end closes the right connection

		owner.Store("n3") // n1 learns of a membership change long after it has dialled
		n1.Recheck()
		reaches("n3", time.Second)
	})
}
