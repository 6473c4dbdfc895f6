package membership_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	"github.com/doubledutch-lock/doubledutch/internal/node/cluster"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
	"github.com/doubledutch-lock/doubledutch/internal/peer"
)

func mustClose(t *testing.T, n *Node) {
	t.Helper()
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}
}

// takeSnapshot makes the next start of n read its members from a snapshot instead of the log.
func takeSnapshot(t *testing.T, n *Node) {
	t.Helper()
	MustPropose(t, n, TryLockCmd("other"), locktable.Granted)
	if err := n.Replicator.Snapshot(); err != nil {
		t.Fatal(err)
	}
}

func TestFirstNodeStopsAfterRollbackToBeforeItsClusterGrew(t *testing.T) {
	for name, hasSnapshot := range map[string]bool{"log": false, "snapshot": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, addr, dir, old := newSite(t), siteAddress("n1"), t.TempDir(), filepath.Join(t.TempDir(), "old")
				n1 := s.mustStartOn(dir, addr, addr)
				if hasSnapshot {
					takeSnapshot(t, n1)
				}
				mustClose(t, n1)
				if err := os.CopyFS(old, os.DirFS(dir)); err != nil {
					t.Fatal(err)
				}
				n1 = s.mustStartOn(dir, addr, addr)
				n2, n3 := s.start("n2", node.Cluster{Join: addr}), s.start("n3", node.Cluster{Join: addr})
				time.Sleep(3 * time.Second)
				MustAcquire(t, n2, AcquireCmd("db", "a", 0), locktable.Granted)
				mustClose(t, n1)

				s.firstUnreachable.Store(true) // until n1 has elected itself
				n1 = s.mustStartOn(old, addr, addr)
				s.firstUnreachable.Store(false)
				time.Sleep(2 * time.Second)
				if out, err := n1.Acquire(t.Context(), AcquireCmd("db", "b", 0), node.Policy{}); err == nil || n1.Status().Ready {
					t.Errorf("n1 still serves: got code %d and error %v", out.Code, err)
				}
				MustAcquire(t, n2, AcquireCmd("db", "b", 0), locktable.Held)

				// Without a leader, n2 asks the others whether it was removed. Its exit would fail the test.
				mustClose(t, n3)
				time.Sleep(10 * time.Second)
				mustClose(t, n2)
				mustClose(t, n1)
				if _, err := s.startOn(old, addr, addr); err == nil || !strings.Contains(err.Error(), "is an old copy") {
					t.Errorf("a restart got error %v", err)
				}
			})
		})
	}
}

// A snapshot of a virtual machine rolls back the process too, so there is no restart.
func TestRunningFirstNodeStopsAfterRollback(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := OpenCluster(t, nil).Nodes["n1"]

		err := n.Hooks.Admit(cluster.Peer{ClusterID: n.Store.ClusterID(), Name: "n2", Instance: "0123abcd"}, false)
		if err == nil || !strings.Contains(err.Error(), "is from before its cluster grew") {
			t.Errorf("the forgotten member got error %v", err)
		}
		synctest.Wait()
		if out, err := n.Acquire(t.Context(), AcquireCmd("db", "a", 0), node.Policy{}); err == nil {
			t.Errorf("n1 still serves: got code %d", out.Code)
		}
	})
}

// The first node is provisional and alone again, and the caller has its cluster ID.
func TestRemovedMemberDoesNotStopFirstNode(t *testing.T) {
	for _, restart := range []string{"none", "from the log", "from a snapshot"} {
		t.Run(restart, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, addr, dir := newSite(t), siteAddress("n1"), t.TempDir()
				n1 := s.mustStartOn(dir, addr, addr)
				n2 := s.start("n2", node.Cluster{Join: addr})
				mustClose(t, n2) // before it becomes a voter, so that n1 keeps its quorum
				if err := n1.Remove("n2"); err != nil {
					t.Fatal(err)
				}
				if restart == "from a snapshot" {
					takeSnapshot(t, n1)
				}
				if restart != "none" {
					mustClose(t, n1)
					n1 = s.mustStartOn(dir, addr, addr)
				}
				s.call("n1", n1.Store.ClusterID(), s.certs["n9"], func(p *peer.Peer, addr string) error {
					err := dialCall(p, addr)
					if !errors.Is(err, peer.ErrRefused) || !strings.Contains(err.Error(), "it was removed") {
						t.Errorf("the caller got %v", err)
					}
					return err
				})
				MustAcquire(t, n1, AcquireCmd("db", "a", 0), locktable.Granted)
			})
		})
	}
}

// A node calls itself if its --join is a name that leads to any member.
func TestFirstNodeIsNotStoppedByItsOwnCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newSite(t).start("n1", node.Cluster{})
		if _, err := n.Cluster.Hello(context.Background(), n.Addr()); err != nil {
			t.Error(err)
		}
		time.Sleep(2 * time.Second)
		MustAcquire(t, n, AcquireCmd("db", "a", 0), locktable.Granted)
	})
}

// A node that stops while it copies the log may have only the entries from before the cluster grew.
// That is no rollback, so the leader's call must not stop it.
func TestJoinedNodeResumesWithOnlyTheStartOfTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, dir, joining := newSite(t), t.TempDir(), node.Cluster{Join: siteAddress("n1")}
		s.dirs = map[string]string{"n2": dir}
		s.start("n1", node.Cluster{})
		n2 := s.start("n2", joining)
		mustClose(t, n2) // before it becomes a voter, so that n1 keeps its quorum

		store := OpenStore(t, dir)
		last, err := store.Log().LastIndex()
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(store.Log().DeleteRange(2, last), store.Close()); err != nil {
			t.Fatal(err)
		}

		n2 = s.start("n2", joining)
		MustAcquire(t, n2, AcquireCmd("db", "a", 0), locktable.Granted)
	})
}
