package node_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
	"github.com/doubledutch-lock/doubledutch/internal/peer"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

// retry calls try until it succeeds, at most 20 times. Instead of sleeping between the calls, it reads
// through n, which waits until there is a leader and n has caught up with it.
func retry(t *testing.T, n *Node, try func() error) {
	t.Helper()
	var err error
	for range 20 {
		if err = try(); err == nil {
			return
		}
		err = errors.Join(err, n.Read(t.Context(), func(*locktable.Table, locktable.Time) {}))
	}
	t.Fatal(err)
}

// Three durable nodes over TCP with mutual TLS form a cluster, forward commands, lose their leader,
// and restart it from its disk.
func TestClusterOverTLS(t *testing.T) {
	certs := t.TempDir()
	if err := peer.MakeCA(certs); err != nil {
		t.Fatal(err)
	}
	at := harness.FreeAddresses(3)
	members := map[string]string{"n1": at[0], "n2": at[1], "n3": at[2]}
	dirs := map[string]string{"n1": t.TempDir(), "n2": t.TempDir(), "n3": t.TempDir()}
	files := map[string]*peer.TLSFiles{}
	for name := range members {
		f, err := peer.MakeNode(certs, name, nil)
		if err != nil {
			t.Fatal(err)
		}
		files[name] = &f
	}
	start := func(name string) *Node {
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		n, err := TryOpen(ctx, node.Config{
			Dir: dirs[name], Fatal: func(err error) { t.Errorf("%s: fatal: %v", name, err) },
			Cluster: &node.Cluster{
				Name: name, Members: members,
				Listen: node.ListenPeer(peer.Config{Listen: members[name], TLS: files[name]}),
			},
		})
		if err != nil {
			t.Error(err)
			return nil
		}
		return n
	}
	nodes := map[string]*Node{}
	var wg sync.WaitGroup
	var mu sync.Mutex // guards nodes
	for name := range members {
		wg.Go(func() {
			n := start(name)
			mu.Lock()
			defer mu.Unlock()
			nodes[name] = n
		})
	}
	wg.Wait()
	if t.Failed() {
		t.FailNow()
	}
	defer func() {
		for _, n := range nodes {
			_ = n.Close()
		}
	}()

	var leader string
	retry(t, nodes["n1"], func() error {
		for leader = range nodes {
			if nodes[leader].Leads() {
				return nil
			}
		}
		return errors.New("no node leads")
	})
	follower := "n1"
	if leader == "n1" {
		follower = "n2"
	}
	held := MustAcquire(t, nodes[follower], AcquireCmd("db", "a", 0), locktable.Granted)
	if err := nodes[leader].Close(); err != nil {
		t.Fatal(err)
	}
	delete(nodes, leader)
	if again := MustAcquire(t, nodes[follower], AcquireCmd("db", "a", 0), locktable.Granted); again.Token != held.Token {
		t.Errorf("got token %d, was %d", again.Token, held.Token)
	}
	nodes[leader] = start(leader)
	if t.Failed() {
		t.FailNow()
	}
	if again := MustAcquire(t, nodes[leader], AcquireCmd("db", "a", 0), locktable.Granted); again.Token != held.Token {
		t.Errorf("got token %d after the restart, was %d", again.Token, held.Token)
	}
}

// A single server grows into a cluster of three and keeps its locks, lock keys and fencing tokens.
func TestSingleServerGrows(t *testing.T) {
	dir := t.TempDir()
	n := Open(t, dir)
	held := MustAcquire(t, n, AcquireCmd("db", "a", 0), locktable.Granted)
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}
	addr := harness.FreeAddresses(1)[0]
	start := func(c node.Config, addr, name, join string) *Node {
		t.Helper()
		c.Cluster = &node.Cluster{Name: name, Join: join, Listen: node.ListenPeer(peer.Config{Listen: addr})}
		c.Fatal = func(err error) { t.Errorf("%s: fatal: %v", name, err) }
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		n, err := TryOpen(ctx, c)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = n.Close() })
		return n
	}
	first := start(node.Config{Dir: dir}, addr, "", "")
	second := start(node.Config{Dir: t.TempDir()}, harness.FreeAddresses(1)[0], "n2", addr)
	third := start(node.Config{Dir: t.TempDir()}, harness.FreeAddresses(1)[0], "n3", addr)
	for _, n := range []*Node{first, second, third} {
		if again := MustAcquire(t, n, AcquireCmd("db", "a", 0), locktable.Granted); again.Token != held.Token {
			t.Errorf("got token %d, was %d", again.Token, held.Token)
		}
	}
	if got := len(third.Members(t.Context())); got != 3 {
		t.Errorf("got %d members", got)
	}
	MustRelease(t, third, "db", "a")
	if next := MustAcquire(t, second, AcquireCmd("db", "b", 0), locktable.Granted); next.Token <= held.Token {
		t.Errorf("got token %d after %d", next.Token, held.Token)
	}
}
