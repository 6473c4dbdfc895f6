package node_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
)

func TestNoRequestIsServedBeforeOpen(t *testing.T) {
	refused := errors.New("access denied")
	for _, decision := range []error{nil, refused} {
		n := node.New(node.Config{})
		asked := false
		err := n.Open(t.Context(), func(known *locktable.AccessTokens) error {
			asked = true
			if known == nil {
				t.Error("mayServe got no access tokens")
			}
			checkClosed(t, n)
			return decision
		})
		if !asked || !errors.Is(err, decision) {
			t.Errorf("mayServe called: %v; Open returned %v, want %v", asked, err, decision)
		}
		if decision != nil {
			checkClosed(t, n)
			continue
		}
		if _, err := n.Propose(t.Context(), command.FromPoll(&command.Poll{})); err != nil || n.AccessTokens() == nil || !n.Status().Ready {
			t.Errorf("once it is open: %v, %+v", err, n.Status())
		}
		if err := n.Close(); err != nil {
			t.Error(err)
		}
	}
}

func TestRefusedStartKeepsTheClusterVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disks := DirsInMemory()
		levelWhileHeld := func() (level uint32) {
			held := node.New(node.Config{Dir: "data", Simulation: disks, MaxLevel: command.PreviousVersion})
			if err := held.Open(t.Context(), func(*locktable.AccessTokens) error { return nil }); err != nil {
				t.Fatal(err)
			}
			read := held.Read(t.Context(), func(table *locktable.Table, _ locktable.Time) { level = table.Level() })
			if err := errors.Join(read, held.Close()); err != nil {
				t.Fatal(err)
			}
			return level
		}
		levelWhileHeld() // creates the data

		refused := errors.New("no API key")
		err := node.New(node.Config{Dir: "data", Simulation: disks}).Open(t.Context(), func(*locktable.AccessTokens) error { return refused })
		if !errors.Is(err, refused) {
			t.Fatalf("Open returned %v, want %v", err, refused)
		}

		if got := levelWhileHeld(); got != command.PreviousVersion {
			t.Errorf("the data has cluster version %d, which the previous release cannot open", got)
		}
	})
}

// checkClosed checks that n rejects every kind of request.
func checkClosed(t *testing.T, n *node.Node) {
	t.Helper()
	_, proposed := n.Propose(t.Context(), command.FromPoll(&command.Poll{}))
	_, acquired := n.Acquire(t.Context(), AcquireCmd("db", "a", time.Minute), node.Policy{})
	read := n.Read(t.Context(), func(*locktable.Table, locktable.Time) { t.Error("the table was read") })
	n.ReadStale(func(*locktable.Table, uint64, time.Duration) { t.Error("the table was read") })
	_, events := n.Events(t.Context(), nil, nil)
	_, backup := n.Backup(t.Context(), "")
	for i, err := range []error{proposed, acquired, read, events, backup, n.Add("n2", "host2:7334")} {
		if !errors.Is(err, node.ErrUnavailable) && !errors.Is(err, node.ErrStopping) {
			t.Errorf("request %d ended with %v", i, err)
		}
	}
	if n.AccessTokens() != nil || n.Members(t.Context()) != nil || n.Status().Ready {
		t.Errorf("the node exposes access tokens or members, or is ready: %+v", n.Status())
	}
}

// Whatever Open is waiting for when it is cancelled, it returns only context.Canceled. Callers
// treat anything more as a failure.
func TestCancelledOpenReturnsOnlyCanceled(t *testing.T) {
	slow := (&Disks{LogLatency: 5 * time.Millisecond, VoteLatency: 100 * time.Millisecond}).Simulation()
	for name, cluster := range map[string]func() *node.Cluster{
		"alone": func() *node.Cluster { return nil },
		"joins": func() *node.Cluster {
			return &node.Cluster{Name: "n1", Join: "addr2", Listen: NewNetwork().Listen("addr1")}
		},
	} {
		// covers the election and the first entries
		for after := time.Duration(0); after < 600*time.Millisecond; after += time.Millisecond {
			synctest.Test(t, func(t *testing.T) {
				ctx, stop := context.WithCancel(t.Context())
				defer stop()
				time.AfterFunc(after, stop)
				n, err := TryOpen(ctx, node.Config{Simulation: slow, Cluster: cluster()})
				if err == nil {
					_ = n.Close()
				} else if err.Error() != context.Canceled.Error() {
					t.Errorf("%s, stopped after %v: %v", name, after, err)
				}
			})
		}
	}
}
