package node_test

import (
	"context"
	"fmt"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
	"github.com/doubledutch-lock/doubledutch/internal/peer"
	"github.com/doubledutch-lock/doubledutch/test/support/delay"
	"github.com/doubledutch-lock/doubledutch/test/support/memnet"
)

const roundTrip = 40 * time.Millisecond

// distantNetwork is a peer.Network in memory, whose connections all have roundTrip.
type distantNetwork struct{ memnet.Network }

func (d *distantNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	far, err := d.DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	near, relay := net.Pipe()
	delay.Join(relay, far, roundTrip)
	return near, nil
}

// openDistantTrio opens three nodes that use the real transport, with mutual TLS, over a distantNetwork.
func openDistantTrio(t *testing.T) []*Node {
	certs := t.TempDir()
	if err := peer.MakeCA(certs); err != nil {
		t.Fatal(err)
	}
	members := map[string]string{"n1": "127.0.0.1:7001", "n2": "127.0.0.1:7002", "n3": "127.0.0.1:7003"}
	network, disks := &distantNetwork{}, &Disks{LogLatency: time.Millisecond}

	nodes := make([]*Node, len(members))
	var opening sync.WaitGroup
	for i := range nodes {
		name := fmt.Sprint("n", i+1)
		files, err := peer.MakeNode(certs, name, nil)
		if err != nil {
			t.Fatal(err)
		}
		listen := node.ListenPeer(peer.Config{Listen: members[name], TLS: &files, Network: network})
		opening.Go(func() {
			nodes[i] = OpenConfig(t, node.Config{
				Dir: name, Simulation: disks.Simulation(),
				Cluster: &node.Cluster{Name: name, Members: members, Listen: listen},
			})
		})
	}
	opening.Wait()
	if t.Failed() {
		t.FailNow()
	}
	return nodes
}

// Unlike the other tests at a distance, this one has the real connections, encoding and merging. With the
// race detector, it also checks the goroutines that share a connection.
func TestBusyDistantClusterOverTLS(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) }) // after the nodes have closed, until their connections have
		nodes := openDistantTrio(t)
		time.Sleep(2 * time.Second) // until the distances are measured
		for i, n := range nodes {
			MustPropose(t, n, TryLockCmd(fmt.Sprint("first", i, "x")), locktable.Granted)
		}

		var writes sync.WaitGroup
		for i := range 200 {
			n := nodes[i%len(nodes)]
			limit := roundTrip * 225 / 100
			if n.Leads() {
				limit = roundTrip * 115 / 100
			}
			writes.Go(func() {
				start := time.Now()
				outcome, err := n.Propose(t.Context(), TryLockCmd(fmt.Sprint("lock", i, "x")))
				if took := time.Since(start); outcome.Code != locktable.Granted || took > limit {
					t.Errorf("write %d got code %d, error %v after %v; want a grant within %v", i, outcome.Code, err, took, limit)
				}
			})
			time.Sleep(time.Millisecond)
		}
		writes.Wait()

		time.Sleep(3 * roundTrip) // until the followers know the commit index
		for _, n := range nodes[1:] {
			if n.Hash() != nodes[0].Hash() {
				t.Errorf("the lock table of %s differs from n1's", n.Store.Name())
			}
		}
	})
}
