package replication_test

import (
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
)

// A deadline before the leader's planned wake-up must wake it earlier.
func TestShortLeasesExpireOnTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := Open(t, "")
		synctest.Sleep(time.Second + time.Millisecond) // the leader has just gone to sleep
		a := AcquireCmd("db", "a", 0)
		a.Ttl = int64(5 * time.Millisecond)
		MustAcquire(t, n, a, locktable.Granted)
		start := time.Now()
		MustAcquire(t, n, AcquireCmd("db", "b", time.Minute), locktable.Granted)
		if took := time.Since(start); took != 5*time.Millisecond {
			t.Errorf("the lease of 5 ms ended after %v", took)
		}
	})
}

// Concurrent commands are applied one at a time, each exactly once.
func TestInMemoryServerSerializesCommands(t *testing.T) {
	n := Open(t, "")
	const clients, times = 8, 200
	tokens := make([][]uint64, clients)
	var all sync.WaitGroup
	for i := range clients {
		all.Go(func() {
			for range times {
				key := node.NewKey()
				o, err := n.Acquire(t.Context(), &command.Acquire{Name: "db", Key: key, Ttl: int64(time.Minute), Wait: -1}, node.Policy{})
				if err != nil || o.Code != locktable.Granted {
					t.Errorf("got code %d, error %v", o.Code, err)
					return
				}
				tokens[i] = append(tokens[i], o.Token)
				o, err = n.Propose(t.Context(), command.FromRelease(&command.Release{Name: "db", Key: key}))
				if err != nil || o.Code != locktable.Released {
					t.Errorf("got code %d, error %v", o.Code, err)
				}
			}
		})
	}
	all.Wait()
	seen := map[uint64]bool{}
	for _, mine := range tokens {
		for _, token := range mine {
			seen[token] = true
		}
	}
	if len(seen) != clients*times {
		t.Errorf("got %d tokens of %d grants", len(seen), clients*times)
	}
}

// A command that races with shutdown fails with ErrStopping, not with "no leader".
func TestInMemoryServerReportsShutdown(t *testing.T) {
	n := Open(t, "")
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}
	c := command.FromRelease(&command.Release{Name: "db", Key: node.NewKey()})
	one := []node.Proposal{{Command: c}}
	if n.Replicator.ApplyDirect(one); !errors.Is(one[0].Err, node.ErrStopping) {
		t.Errorf("got error %v", one[0].Err)
	}
}
