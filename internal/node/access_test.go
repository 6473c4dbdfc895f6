package node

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
)

// letIn changes who is let in, through n, and returns when the change may be acknowledged.
func letIn(t *testing.T, n *Node, name string) {
	t.Helper()
	a := &command.AccessToken{Name: name, Rights: []string{"admin"}, Sha256: make([]byte, sha256.Size), Sha1Twice: make([]byte, sha1.Size)}
	out, err := n.Propose(t.Context(), command.FromPutAccessToken(&command.PutAccessToken{AccessToken: a}))
	for errors.Is(err, ErrNotYetSupported) { // the nodes have just begun, and do not know yet what the others know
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
		c := openTrio(t)
		letIn(t, c.followers()[0], "0")
		for i, through := range append(c.followers(), c.followers()[0]) {
			start := time.Now()
			letIn(t, through, string(rune('a'+i)))
			for name, n := range c.nodes {
				if known := len(n.AccessToken().All); known != i+2 {
					t.Errorf("%s knows %d of %d", name, known, i+2)
				}
			}
			if took := time.Since(start); took >= accessPatience {
				t.Errorf("it took %v", took)
			}
		}
	})
}

// TestAccessChangesUnderLoad: nobody whose rights stay notices.
func TestAccessChangesUnderLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openTrio(t)
		name, leader := c.leader()
		letIn(t, leader, "ann")
		var clients sync.WaitGroup
		var over atomic.Bool
		for through, n := range c.nodes {
			for i := range 5 {
				clients.Go(func() {
					for !over.Load() {
						key := NewKey()
						a := &command.Acquire{Name: key, Key: key, Ttl: int64(time.Minute)}
						if out, err := n.Acquire(t.Context(), a, Policy{}); err != nil || out.Code != locktable.Granted {
							t.Errorf("through %s (%s leads): code %d, error %v", through, name, out.Code, err)
							return
						}
						time.Sleep(time.Duration(i+1) * time.Millisecond) // virtual; without it, no time would pass
					}
				})
			}
		}
		for i, n := range slices.Repeat(slices.Collect(maps.Values(c.nodes)), 5) {
			letIn(t, n, fmt.Sprintf("n%d", i))
		}
		over.Store(true)
		clients.Wait()
	})
}

// TestOutdatedNode: what a node has allowed by an old list is refused when it comes back, and only that.
func TestOutdatedNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openTrio(t)
		_, leader := c.leader()
		f := c.followers()[0]
		letIn(t, f, "bob")
		mustAcquire(t, f, acquireCmd("before", "a", 0), locktable.Granted)
		addr := string(f.address())
		c.isolate(addr, true)
		start := time.Now()
		letIn(t, leader, "ann")
		if took := time.Since(start); took > accessPatience {
			t.Errorf("it took %v", took)
		}
		if len(f.AccessToken().All) != 1 {
			t.Fatal("the node knows what nobody has told it")
		}
		got := acquireLater(t.Context(), f, "b")
		synctest.Wait()
		c.isolate(addr, false)
		if a := receive(t, got); !errors.Is(a.err, ErrUnavailable) {
			t.Errorf("code %d, error %v", a.out.Code, a.err)
		}
		if len(f.AccessToken().All) != 2 {
			t.Error("the node does not know yet why")
		}
		mustAcquire(t, f, acquireCmd("db", "c", 0), locktable.Granted)
	})
}
