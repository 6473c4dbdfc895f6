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

// Deadlines that come while the proposer sleeps wake it, however short they are.
func TestShortLeasesEndInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := Open(t, "")
		time.Sleep(time.Second + time.Millisecond) // virtual; the proposer has just looked
		synctest.Wait()
		a := AcquireCmd("db", "a", 0)
		a.Ttl = int64(5 * time.Millisecond)
		MustAcquire(t, n, a, locktable.Granted)
		start := time.Now()
		MustAcquire(t, n, AcquireCmd("db", "b", time.Minute), locktable.Granted)
		if took := time.Since(start); took != 5*time.Millisecond {
			t.Errorf("the hold of 5 ms ended after %v", took)
		}
	})
}

// Commands of many clients of a volatile server are applied one after the other, and none twice.
func TestVolatileServerWithManyClients(t *testing.T) {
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
					t.Errorf("code %d, error %v", o.Code, err)
					return
				}
				tokens[i] = append(tokens[i], o.Token)
				o, err = n.Propose(t.Context(), command.FromRelease(&command.Release{Name: "db", Key: key}))
				if err != nil || o.Code != locktable.Released {
					t.Errorf("code %d, error %v", o.Code, err)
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
		t.Errorf("%d tokens of %d grants", len(seen), clients*times)
	}
}

// A command that comes while a volatile server stops hears that, and not that there is no leader, for which it would wait.
func TestVolatileServerSaysThatItStops(t *testing.T) {
	n := Open(t, "")
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}
	c := command.FromRelease(&command.Release{Name: "db", Key: node.NewKey()})
	one := []node.Proposal{{Command: c}}
	if n.Replicator.ApplyDirect(one); !errors.Is(one[0].Err, node.ErrStopping) {
		t.Errorf("error %v", one[0].Err)
	}
}
