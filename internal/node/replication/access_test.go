package replication_test

import (
	"crypto/sha1"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
	"github.com/doubledutch-lock/doubledutch/internal/node/replication"
)

// letIn changes who is let in, through n, and returns when the change may be acknowledged.
func letIn(t *testing.T, n *Node, name string) {
	t.Helper()
	a := &command.AccessToken{Name: name, Rights: []string{"admin"}, Sha256: make([]byte, sha256.Size), Sha1Twice: make([]byte, sha1.Size)}
	out, err := n.Propose(t.Context(), command.FromPutAccessToken(&command.PutAccessToken{AccessToken: a}))
	for errors.Is(err, node.ErrNotYetSupported) { // the nodes have just begun, and do not know yet what the others know
		time.Sleep(time.Second) // virtual
		out, err = n.Propose(t.Context(), command.FromPutAccessToken(&command.PutAccessToken{AccessToken: a}))
	}
	if err != nil || out.Code != locktable.Done {
		t.Fatal(out, err)
	}
	n.SettleAccess(t.Context())
}

// TestAccessCountsOnAllNodes from the moment on at which the change is acknowledged.
func TestAccessCountsOnAllNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		letIn(t, c.Followers()[0], "0")
		for i, through := range append(c.Followers(), c.Followers()[0]) {
			start := time.Now()
			letIn(t, through, string(rune('a'+i)))
			for name, n := range c.Nodes {
				if known := len(n.AccessToken().All); known != i+2 {
					t.Errorf("%s knows %d of %d", name, known, i+2)
				}
			}
			if took := time.Since(start); took >= replication.AccessTimeout {
				t.Errorf("it took %v", took)
			}
		}
	})
}

// TestAccessChangesUnderLoad: nobody whose rights stay notices.
func TestAccessChangesUnderLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		name, leader := c.Leader()
		letIn(t, leader, "ann")
		var clients sync.WaitGroup
		var over atomic.Bool
		for through, n := range c.Nodes {
			for i := range 5 {
				clients.Go(func() {
					for !over.Load() {
						key := node.NewKey()
						a := &command.Acquire{Name: key, Key: key, Ttl: int64(time.Minute)}
						if out, err := n.Acquire(t.Context(), a, node.Policy{}); err != nil || out.Code != locktable.Granted {
							t.Errorf("through %s (%s leads): code %d, error %v", through, name, out.Code, err)
							return
						}
						time.Sleep(time.Duration(i+1) * time.Millisecond) // virtual; without it, no time would pass
					}
				})
			}
		}
		for i, n := range slices.Repeat(slices.Collect(maps.Values(c.Nodes)), 5) {
			letIn(t, n, fmt.Sprintf("n%d", i))
		}
		over.Store(true)
		clients.Wait()
	})
}

// TestOutdatedNode: what a node has allowed by an old list is refused when it comes back, and only that.
func TestOutdatedNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		_, leader := c.Leader()
		f := c.Followers()[0]
		letIn(t, f, "bob")
		MustAcquire(t, f, AcquireCmd("before", "a", 0), locktable.Granted)
		addr := f.Addr()
		c.Isolate(addr, true)
		start := time.Now()
		letIn(t, leader, "ann")
		if took := time.Since(start); took > replication.AccessTimeout {
			t.Errorf("it took %v", took)
		}
		if len(f.AccessToken().All) != 1 {
			t.Fatal("the node knows what nobody has told it")
		}
		got := StartWaiter(t.Context(), f, "b")
		synctest.Wait()
		c.Isolate(addr, false)
		if a := Receive(t, got); !errors.Is(a.Err, node.ErrUnavailable) {
			t.Errorf("code %d, error %v", a.Out.Code, a.Err)
		}
		if len(f.AccessToken().All) != 2 {
			t.Error("the node does not know yet why")
		}
		MustAcquire(t, f, AcquireCmd("db", "c", 0), locktable.Granted)
	})
}
