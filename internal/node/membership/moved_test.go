//go:build !race

// When the address of a member changes, hashicorp/raft v1.7.3 replaces its record while another
// goroutine reads the unchanged ID in it. That is harmless, but the race detector reports it.

package membership_test

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
	"github.com/doubledutch-lock/doubledutch/internal/node/raftutil"
)

// A member that restarts with its data at another address is found there, even if it was the
// leader.
func TestMemberThatHasMoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, disks := NewNetwork(), DirsInMemory()
		at := map[string]string{"n1": "addr1", "n2": "addr2", "n3": "addr3"}
		nodes := map[string]*Node{}
		start := func(name string, members map[string]string) *Node {
			ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
			defer cancel()
			n, err := TryOpen(ctx, node.Config{
				Dir: name, Simulation: disks,
				Cluster: &node.Cluster{Name: name, Members: maps.Clone(members), Listen: w.Listen(at[name])},
				Fatal:   func(err error) { t.Errorf("%s: fatal: %v", name, err) },
			})
			if err != nil {
				t.Error(err)
			}
			return n
		}
		var mu sync.Mutex // guards nodes
		var wg sync.WaitGroup
		for name := range at {
			wg.Go(func() {
				n := start(name, at)
				mu.Lock()
				defer mu.Unlock()
				nodes[name] = n
			})
		}
		wg.Wait()
		defer func() {
			for _, n := range nodes {
				_ = n.Close()
			}
		}()
		if t.Failed() {
			return
		}
		for name := range at {
			if err := nodes[name].Close(); err != nil {
				t.Fatal(err)
			}
			at[name] += "-new"
			if nodes[name] = start(name, nil); t.Failed() {
				return
			}
			MustAcquire(t, nodes[name], AcquireCmd("lock of "+name, name, 0), locktable.Granted)
		}
		time.Sleep(10 * time.Second)
		for name, n := range nodes {
			for _, s := range n.Engine.Servers() {
				if want := raft.ServerAddress(at[raftutil.NodeName(s.ID)]); s.Address != want {
					t.Errorf("%s looks for %s at %s, not at %s", name, s.ID, s.Address, want)
				}
			}
		}
	})
}

// If all members restart at new addresses, there is no quorum to record them. The members find each
// other through their flags, even if they have swapped addresses.
func TestAllMembersHaveMoved(t *testing.T) {
	for name, next := range map[string]map[string]string{
		"to new addresses":             {"n1": "addr4", "n2": "addr5", "n3": "addr6"},
		"to the addresses of the next": {"n1": "addr2", "n2": "addr3", "n3": "addr1"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, disks := NewNetwork(), DirsInMemory()
				startAll := func(members map[string]string) map[string]*Node {
					var mu sync.Mutex // guards nodes
					var wg sync.WaitGroup
					nodes := map[string]*Node{}
					for name, addr := range members {
						wg.Go(func() {
							ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
							defer cancel()
							n, err := TryOpen(ctx, node.Config{
								Dir: name, Simulation: disks,
								Cluster: &node.Cluster{Name: name, Members: members, Listen: w.Listen(addr)},
								Fatal:   func(err error) { t.Errorf("%s: fatal: %v", name, err) },
							})
							if err != nil {
								t.Errorf("%s: %v", name, err)
								return
							}
							mu.Lock()
							defer mu.Unlock()
							nodes[name] = n
						})
					}
					wg.Wait()
					return nodes
				}
				closeAll := func(nodes map[string]*Node) {
					for _, n := range nodes {
						_ = n.Close()
					}
				}
				nodes := startAll(map[string]string{"n1": "addr1", "n2": "addr2", "n3": "addr3"})
				if !t.Failed() {
					MustAcquire(t, nodes["n1"], AcquireCmd("db", "a", 0), locktable.Granted)
				}
				closeAll(nodes)
				nodes = startAll(next)
				defer closeAll(nodes)
				if t.Failed() {
					return
				}
				time.Sleep(10 * time.Second)
				for name, n := range nodes {
					MustAcquire(t, n, AcquireCmd("db", "b", 0), locktable.Held)
					known := n.Engine.ConfiguredServers()
					if next["n1"] == "addr2" {
						// Raft does not record an address that another member has
						known = n.Engine.Servers()
					}
					for _, s := range known {
						if want := raft.ServerAddress(next[raftutil.NodeName(s.ID)]); s.Address != want && s.ID != n.Cluster.ID() {
							t.Errorf("%s looks for %s at %s, not at %s", name, s.ID, s.Address, want)
						}
					}
					for _, m := range n.Members(t.Context()) {
						if isRecorded := next["n1"] != "addr2"; isRecorded != (m.RecordedAddress == "") {
							t.Errorf("%s says that the log has %q for %s", name, m.RecordedAddress, m.Name)
						}
						if m.Address != next[m.Name] || !m.Reachable {
							t.Errorf("%s says that %s is at %s and is reachable: %v; want %s", name, m.Name, m.Address, m.Reachable, next[m.Name])
						}
					}
				}
			})
		})
	}
}

// Two members have swapped addresses, and one of them then takes a detour through a spare address.
func TestSwappedAddressesAreRecordedThroughASpareAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, disks := NewNetwork(), DirsInMemory()
		var nodes [3]*Node
		restart := func(addrs [3]string, which ...int) {
			members := map[string]string{"n1": addrs[0], "n2": addrs[1], "n3": addrs[2]}
			for _, i := range which {
				if nodes[i] != nil {
					_ = nodes[i].Close()
				}
			}
			var wg sync.WaitGroup
			for _, i := range which {
				wg.Go(func() {
					name := fmt.Sprint("n", i+1)
					ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
					defer cancel()
					n, err := TryOpen(ctx, node.Config{
						Dir: name, Simulation: disks,
						Cluster: &node.Cluster{Name: name, Members: members, Listen: w.Listen(addrs[i])},
						Fatal:   func(err error) { t.Errorf("%s: fatal: %v", name, err) },
					})
					if err != nil {
						t.Errorf("%s at %s: %v", name, addrs[i], err)
						return
					}
					nodes[i] = n
					t.Cleanup(func() { _ = n.Close() })
				})
			}
			if wg.Wait(); t.Failed() {
				t.FailNow()
			}
			time.Sleep(5 * time.Second)
		}
		expect := func(when string, want [3]string) {
			for _, n := range nodes {
				for i, m := range n.Members(t.Context()) {
					if m.RecordedAddress != want[i] || !m.Reachable {
						t.Errorf("%s, %s reports %+v, want the recorded address %q", when, n.Store.Name(), m, want[i])
					}
				}
			}
		}
		restart([3]string{"addr1", "addr2", "addr3"}, 0, 1, 2)
		restart([3]string{"addr1", "addr3", "addr2"}, 0, 1, 2)
		expect("after the swap", [3]string{"", "addr2", "addr3"})
		restart([3]string{"addr1", "spare", "addr2"}, 1)
		restart([3]string{"addr1", "addr3", "addr2"}, 1)
		expect("after the detour", [3]string{})

		// The others must have forgotten where they once found these two.
		restart([3]string{"addr1", "spare", "addr2"}, 1)
		restart([3]string{"addr1", "spare", "addr3"}, 2)
		restart([3]string{"addr1", "addr2", "addr3"}, 1)
		expect("after swapping back", [3]string{})
	})
}

// A node that advertises another name for its recorded address has not moved.
func TestAliasOfRecordedAddressIsNotReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, dir := newSite(t), t.TempDir()
		n1 := s.mustStartOn(dir, "host1:7001", "host1:7001")
		s.start("n2", node.Cluster{Join: "host1:7001"})
		s.start("n3", node.Cluster{Join: "host1:7001"})
		time.Sleep(3 * time.Second)
		mustClose(t, n1)
		n1 = s.mustStartOn(dir, "host1:7001", "alias:7001")
		if m := n1.Members(t.Context())[0]; m.RecordedAddress != "" || m.Address == string(n1.Engine.ConfiguredServers()[0].Address) {
			t.Errorf("got %+v, and %v in the log", m, n1.Engine.ConfiguredServers())
		}
	})
}

// A cluster of one is ready before it has recorded its address, as after a restore.
func TestAddressOfTheOnlyMemberIsNotReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, dir := newSite(t), t.TempDir()
		mustClose(t, s.mustStartOn(dir, "host1:7001", "host1:7001"))
		n := s.mustStartOn(dir, "host2:7002", "host2:7002")
		if m := n.Members(t.Context())[0]; m.RecordedAddress != "" || m.Address == string(n.Engine.ConfiguredServers()[0].Address) {
			t.Errorf("got %+v, and %v in the log", m, n.Engine.ConfiguredServers())
		}
	})
}

// The log keeps the old addresses of two members that have swapped them. One of the two is elected,
// because the third member reaches neither.
func TestStatusAfterTwoMembersHaveSwappedAddresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, disks := NewNetwork(), DirsInMemory()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		// Each node is sent when it has opened, or as nil if it never does.
		start := func(at, members map[string]string) <-chan *Node {
			opened := make(chan *Node, len(at))
			for name, addr := range at {
				go func() {
					n, _ := TryOpen(ctx, node.Config{
						Dir: name, Simulation: disks,
						Cluster: &node.Cluster{Name: name, Members: members, Listen: w.Listen(addr)},
						Fatal:   func(err error) { t.Errorf("%s: fatal: %v", name, err) },
					})
					opened <- n
				}()
			}
			return opened
		}
		before := map[string]string{"n1": "addr1", "n2": "addr2", "n3": "addr3"}
		opened := start(before, before)
		nodes := []*Node{<-opened, <-opened, <-opened}
		time.Sleep(time.Second)
		w.Isolate("addr1", true) // so that no log is newer than another
		w.Isolate("addr2", true)
		for _, n := range nodes {
			_ = n.Close()
		}
		w.Isolate("addr1", false)
		w.Isolate("addr2", false)

		after := map[string]string{"n1": "addr1", "n2": "addr3", "n3": "addr2"}
		opened = start(after, nil)
		nodes = []*Node{<-opened, <-opened}
		for _, n := range nodes {
			for _, m := range n.Members(ctx) {
				serves := m.Name == nodes[0].Store.Name() || m.Name == nodes[1].Store.Name()
				if m.Reachable != serves || serves && m.Address != after[m.Name] {
					t.Errorf("%s says that %s is at %s and is reachable: %v", n.Store.Name(), m.Name, m.Address, m.Reachable)
				}
			}
		}
		cancel()
		for _, n := range append(nodes, <-opened) {
			if n != nil {
				_ = n.Close()
			}
		}
	})
}
