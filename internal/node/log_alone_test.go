package node

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// hashOf is what a table has in it, whatever the time.
func hashOf(n *Node) (hash [32]byte) {
	n.fsm.view(func(t *locktable.Table) { hash = t.Hash() })
	return hash
}

// A single server takes snapshots and cuts its log, and finds everything again, once.
func TestSingleServerKeepsItsLog(t *testing.T) {
	c := Config{Dir: t.TempDir(), Fatal: func(err error) { t.Errorf("fatal: %v", err) }, Simulation: &Simulation{TrailingLogs: 4}}
	reopen := func() *Node {
		n, err := Open(t.Context(), c)
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	n := reopen()
	for round := range 3 {
		for i := range 10 {
			name := fmt.Sprintf("%dx%d", round, i)
			mustAcquire(t, n, longAcquire(name, name), locktable.Granted)
			mustRelease(t, n, name, name)
		}
		mustAcquire(t, n, longAcquire(fmt.Sprint("in the snapshot", round), fmt.Sprint("s", round)), locktable.Granted)
		if err := n.takeSnapshot(); err != nil {
			t.Fatal(err)
		}
		first, _ := n.store.Log().FirstIndex()
		if last, _ := n.store.Log().LastIndex(); last-first >= 10 {
			t.Errorf("round %d: the log has entries %d to %d after a snapshot", round, first, last)
		}
		mustAcquire(t, n, longAcquire(fmt.Sprint("in the log", round), fmt.Sprint("l", round)), locktable.Granted)
		before := hashOf(n)
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}
		image, err := ReadDir(c.Dir, nil, "")
		if err != nil {
			t.Fatal(err)
		}
		if image.table.Hash() != before {
			t.Errorf("round %d: the directory has another state than the server had", round)
		}
		n = reopen()
	}
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}
}

// Should raft write to the log that the node writes, the process must end: one of the two would be lost.
func TestRaftDoesNotWriteBesideASingleServer(t *testing.T) {
	fatal := make(chan error, 10)
	n, err := Open(t.Context(), Config{Dir: t.TempDir(), Fatal: func(err error) {
		select {
		case fatal <- err:
		default:
		}
	}})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = n.Close() }()
	mustAcquire(t, n, acquireCmd("db", "a", 0), locktable.Granted)
	if err := n.raft.Barrier(0).Error(); err == nil {
		t.Error("raft has written")
	}
	if err := receive(t, fatal); !errors.Is(err, errTwoWriters) {
		t.Errorf("fatal error %v", err)
	}
}

// Deadlines that come while the proposer sleeps wake it, however short they are.
func TestShortLeasesEndInTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := open(t, "")
		time.Sleep(time.Second + time.Millisecond) // virtual; the proposer has just looked
		synctest.Wait()
		a := acquireCmd("db", "a", 0)
		a.Ttl = int64(5 * time.Millisecond)
		mustAcquire(t, n, a, locktable.Granted)
		start := time.Now()
		mustAcquire(t, n, acquireCmd("db", "b", time.Minute), locktable.Granted)
		if took := time.Since(start); took != 5*time.Millisecond {
			t.Errorf("the hold of 5 ms ended after %v", took)
		}
	})
}

// Commands of many clients of a volatile server are applied one after the other, and none twice.
func TestVolatileServerWithManyClients(t *testing.T) {
	n := open(t, "")
	const clients, times = 8, 200
	tokens := make([][]uint64, clients)
	var all sync.WaitGroup
	for i := range clients {
		all.Go(func() {
			for range times {
				key := NewKey()
				o, err := n.Acquire(t.Context(), &command.Acquire{Name: "db", Key: key, Ttl: int64(time.Minute), Wait: -1}, Policy{})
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
	n := open(t, "")
	here := n.unlogged() // as Propose sees it in its last moment
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}
	c := command.FromRelease(&command.Release{Name: "db", Key: NewKey()})
	one := []Proposal{{Command: c}}
	if n.applyHere(here, one, nil); !errors.Is(one[0].Err, ErrStopping) {
		t.Errorf("error %v", one[0].Err)
	}
}
