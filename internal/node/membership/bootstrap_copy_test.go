package membership_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
	"github.com/doubledutch-lock/doubledutch/internal/peer"
)

// startOn starts n1, as the only voter, on the data directory dir.
func (s *site) startOn(dir, listen, advertise string) (*Node, error) {
	c := node.Cluster{Name: "n1", Listen: node.ListenPeer(peer.Config{Listen: listen, Advertise: advertise, TLS: s.certs["n1"], Network: s})}
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()
	n, err := TryOpen(ctx, node.Config{Dir: dir, Cluster: &c, Fatal: func(err error) { s.t.Errorf("fatal: %v", err) }})
	if err == nil {
		s.t.Cleanup(func() { _ = n.Close() })
	}
	return n, err
}

func (s *site) mustStartOn(dir, listen, advertise string) *Node {
	s.t.Helper()
	n, err := s.startOn(dir, listen, advertise)
	if err != nil {
		s.t.Fatal(err)
	}
	return n
}

func TestCopyOfRunningMemberDoesNotStart(t *testing.T) {
	const original, elsewhere = "host1:7001", "host4:7004"
	for name, advertised := range map[string]string{"its own address": elsewhere, "the original's address": original} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, dir, clone := newSite(t), t.TempDir(), filepath.Join(t.TempDir(), "copy")
				if err := s.mustStartOn(dir, original, original).Close(); err != nil {
					t.Fatal(err)
				}
				if err := os.CopyFS(clone, os.DirFS(dir)); err != nil {
					t.Fatal(err)
				}
				n := s.mustStartOn(dir, original, original)
				if _, err := s.startOn(clone, elsewhere, advertised); err == nil || !strings.Contains(err.Error(), "is a copy") {
					t.Errorf("got error %v", err)
				}
				MustAcquire(t, n, AcquireCmd("db", "a", 0), locktable.Granted)
			})
		})
	}
}

func TestNodeIsNoCopyWhereverElseItsAddressLeads(t *testing.T) {
	const listen, advertised = "host1:7001", "host2:7002"
	for name, occupy := range map[string]func(*site){
		"nowhere": func(*site) {},
		"to a silent port": func(s *site) {
			l, err := s.Listen(advertised)
			if err != nil {
				s.t.Fatal(err)
			}
			s.t.Cleanup(func() { _ = l.Close() })
		},
		"to a node of another cluster": func(s *site) { s.start("n2", node.Cluster{}) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, dir := newSite(t), t.TempDir()
				occupy(s)
				for _, lock := range []string{"first", "second"} {
					n := s.mustStartOn(dir, listen, advertised)
					MustAcquire(t, n, AcquireCmd(lock, lock, 0), locktable.Granted)
					if err := n.Close(); err != nil {
						t.Fatal(err)
					}
				}
			})
		})
	}
}
