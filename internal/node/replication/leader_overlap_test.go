package replication_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node/cluster"
	"github.com/doubledutch-lock/doubledutch/internal/node/fsm"
	. "github.com/doubledutch-lock/doubledutch/internal/node/nodetest"
	"github.com/doubledutch-lock/doubledutch/internal/node/replication"
)

const (
	quorumRoundTrip = 64 * time.Millisecond
	entryGap        = quorumRoundTrip / 16 // between two overlapping entries
	// The most that a write at a distant leader may take.
	oneRoundTrip = quorumRoundTrip * 115 / 100
)

// distantLeader is the leader of three nodes that are quorumRoundTrip apart.
type distantLeader struct {
	*Node
	t             *testing.T
	net           *Cluster
	disks         *Disks
	beforePropose *hook
	wallAhead     *atomic.Int64 // nanoseconds that are added to all wall clocks
}

// withDistantLeader runs test in a bubble.
func withDistantLeader(t *testing.T, test func(t *testing.T, l distantLeader)) {
	synctest.Test(t, func(t *testing.T) {
		l := distantLeader{t: t, disks: &Disks{}, beforePropose: &hook{}, wallAhead: &atomic.Int64{}}
		sim := l.disks.Simulation()
		sim.BeforePropose = l.beforePropose.call
		sim.Wall = func() time.Time { return time.Now().Add(time.Duration(l.wallAhead.Load())) }
		l.net = OpenDistantCluster(t, quorumRoundTrip, sim, sim, sim)
		_, l.Node = l.net.Leader()
		test(t, l)
	})
}

// entriesInFlight returns how many entries in the log of n are not applied yet.
func entriesInFlight(n *Node) int { return int(n.Raft().LastIndex() - n.Raft().AppliedIndex()) }

// overlap starts each command in its own entry, and returns while all of them are in flight.
func (l distantLeader) overlap(cmds ...*command.Command) (results []<-chan Result) {
	l.t.Helper()
	for _, cmd := range cmds {
		results = append(results, startProposal(l.t, l.Node, cmd))
		time.Sleep(entryGap)
	}
	if got := entriesInFlight(l.Node); got != len(cmds) {
		l.t.Fatalf("%d entries are in flight, want %d", got, len(cmds))
	}
	return results
}

// entriesAfter decodes the entries in the leader's log after index.
func (l distantLeader) entriesAfter(index uint64) (entries []*command.Entry) {
	l.t.Helper()
	for index++; index <= l.Raft().LastIndex(); index++ {
		var stored raft.Log
		if err := l.Store.Log().GetLog(index, &stored); err != nil {
			l.t.Fatal(err)
		}
		entry, err := command.Current.Decode(stored.Data)
		if err != nil {
			l.t.Fatal(err)
		}
		entries = append(entries, entry)
	}
	return entries
}

// silenceFollowers lets only heartbeats through, until the returned function is called.
func (l distantLeader) silenceFollowers() (resume func()) {
	resumed := make(chan struct{})
	l.net.InterceptAppends(func(_ string, req *raft.AppendEntriesRequest, _ *raft.AppendEntriesResponse, deliver func() error) error {
		if req.PrevLogEntry != 0 {
			<-resumed
		}
		return deliver()
	})
	return func() { close(resumed) }
}

// uselessRelease returns a command that changes nothing, and that a node accepts with a full disk.
func uselessRelease() *command.Command {
	return command.FromRelease(&command.Release{Name: "free", Key: Key("x")})
}

// writeSteadily starts a write at n every 3 ms for the given time, and waits for all of them. It returns
// the most entries that were in flight, and the longest time that a write has taken.
func writeSteadily(t *testing.T, n *Node, duration time.Duration) (mostInFlight int, slowest time.Duration) {
	const interval = 3 * time.Millisecond
	took := make([]time.Duration, duration/interval)
	var writes sync.WaitGroup
	for i := range took {
		writes.Go(func() {
			start := time.Now()
			if outcome, err := n.Propose(t.Context(), uselessRelease()); err != nil || outcome.Code != locktable.NotHeld {
				t.Errorf("a write got code %d, error %v", outcome.Code, err)
			}
			took[i] = time.Since(start)
		})
		synctest.Sleep(interval)
		mostInFlight = max(mostInFlight, entriesInFlight(n))
	}
	writes.Wait()
	return mostInFlight, slices.Max(took)
}

func assertResult(t *testing.T, results <-chan Result, want locktable.Code) {
	t.Helper()
	if got := Receive(t, results); got.Err != nil || got.Out.Code != want {
		t.Errorf("got code %d, error %v; want code %d", got.Out.Code, got.Err, want)
	}
}

func TestBusyDistantLeaderNeedsOneRoundTrip(t *testing.T) {
	withDistantLeader(t, func(t *testing.T, l distantLeader) {
		before := l.Raft().LastIndex()
		inFlight, slowest := writeSteadily(t, l.Node, 4*quorumRoundTrip)
		if slowest > oneRoundTrip || inFlight > 17 {
			t.Errorf("the slowest write took %v, with up to %d entries in flight; want at most %v and 17", slowest, inFlight, oneRoundTrip)
		}

		var previous int64
		for _, entry := range l.entriesAfter(before) {
			if entry.GetTime() <= previous {
				t.Errorf("an entry has the cluster time %d, after one with %d", entry.GetTime(), previous)
			}
			previous = entry.GetTime()
		}
	})
}

// Nodes that are short of CPU respond as late as distant ones, and more entries would add to their load.
func TestStarvedLANKeepsOneEntryInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		_, leader := c.Leader()
		c.SetDistance(13 * time.Millisecond)
		time.Sleep(15 * time.Second)

		if inFlight, _ := writeSteadily(t, leader, 100*time.Millisecond); inFlight != 1 {
			t.Errorf("up to %d entries were in flight, want 1", inFlight)
		}
	})
}

// A starved leader is the most likely to be replaced. Its successor has sent no heartbeat before, and
// must know the other follower from quieter times.
func TestStarvedLANKeepsOneEntryInFlightAfterFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := OpenTrio(t)
		time.Sleep(5 * time.Second) // until the nodes have compared their checksums
		_, failed := c.Leader()
		c.SetDistance(13 * time.Millisecond)
		c.Isolate(failed.Addr(), true)
		_, successor := c.Leader()
		time.Sleep(2 * time.Second)

		if inFlight, _ := writeSteadily(t, successor, 100*time.Millisecond); inFlight != 1 {
			t.Errorf("up to %d entries were in flight, want 1", inFlight)
		}
	})
}

func TestNothingOverlapsOnFullDisk(t *testing.T) {
	withDistantLeader(t, func(t *testing.T, l distantLeader) {
		for name := range l.net.Nodes { // all of them, or the leader would step down
			l.disks.Log(name).Full.Store(true)
		}
		if inFlight, _ := writeSteadily(t, l.Node, 2*quorumRoundTrip); inFlight != 1 {
			t.Errorf("up to %d entries were in flight, want 1", inFlight)
		}
	})
}

// Raft rejects the acquire during a transfer, which has failed by the time that the Abandon is due. If the
// Abandon overtook the acquire, the waiter would stay in the queue without a client.
func TestRejectedEntryIsNotOvertaken(t *testing.T) {
	withDistantLeader(t, func(t *testing.T, l distantLeader) {
		holder := l.overlap(setValue("db", "a"))[0]
		acquire := AcquireCmd("db", "b", time.Minute)
		acquire.RequestId = 7

		atomic.StoreInt32(transferFlag(l.Node), 1)
		acquired := startProposal(t, l.Node, command.FromAcquire(acquire))
		time.Sleep(entryGap)
		atomic.StoreInt32(transferFlag(l.Node), 0)
		abandoned := startProposal(t, l.Node, command.FromAbandon(&command.Abandon{Key: Key("b"), RequestId: 7}))

		assertResult(t, holder, locktable.Granted)
		assertResult(t, acquired, locktable.Waiting)
		Receive(t, abandoned)
		if waiters := QueueLen(t, l.Node, "db"); waiters != 0 {
			t.Errorf("the lock has %d waiters, want none", waiters)
		}
	})
}

// If it retried the entry in a loop, it would never notice a stuck transfer, nor forward after a
// successful one.
func TestRejectedEntrySuspendsLeadingAtADistance(t *testing.T) {
	withDistantLeader(t, func(t *testing.T, l distantLeader) {
		// A second attempt takes time, because a busy loop would stop the bubble's clock.
		l.beforePropose.once(func() { l.beforePropose.once(func() { time.Sleep(time.Second) }) })
		imitateTransfer(l.Node)

		acquired := startProposal(t, l.Node, setValue("db", "a"))

		if l.Leads() {
			t.Error("the node still acts as the leader")
		}
		assertResult(t, acquired, locktable.Granted)
	})
}

// The leader's loop is idle, and has not noticed the election when the command arrives.
func TestDeposedDistantLeaderForwardsItsNextCommand(t *testing.T) {
	withDistantLeader(t, func(t *testing.T, l distantLeader) {
		l.net.Followers()[0].Engine.StartElection(l.Engine.Term())
		for l.Leads() {
			time.Sleep(time.Millisecond)
		}

		MustPropose(t, l.Node, setValue("db", "a"), locktable.Granted)
	})
}

// The leader's goroutine is not scheduled while two entries are applied.
func TestOverlappingEntriesKeepTheirOutcomes(t *testing.T) {
	withDistantLeader(t, func(t *testing.T, l distantLeader) {
		results := l.overlap(setValue("db", "a"), setValue("db", "b"))
		l.beforePropose.once(func() { time.Sleep(2 * quorumRoundTrip) })
		last := startProposal(t, l.Node, uselessRelease())

		assertResult(t, results[0], locktable.Granted)
		assertResult(t, results[1], locktable.Held)
		assertResult(t, last, locktable.NotHeld)
	})
}

// acquireBriefly takes a lock, and returns when its TTL has just passed.
func (l distantLeader) acquireBriefly() (lastIndex uint64) {
	l.t.Helper()
	const ttl = 300 * time.Millisecond
	acquire := AcquireCmd("db", "a", 0)
	acquire.Ttl = int64(ttl)
	start := time.Now()
	MustPropose(l.t, l.Node, command.FromAcquire(acquire), locktable.Granted)
	lastIndex = l.Raft().LastIndex()
	time.Sleep(ttl + entryGap - time.Since(start))
	return lastIndex
}

// The lock table shows the deadline as due for as long as the tick is in flight.
func TestOneDeadlineCausesOneTickAtADistance(t *testing.T) {
	withDistantLeader(t, func(t *testing.T, l distantLeader) {
		before := l.acquireBriefly()
		time.Sleep(2 * quorumRoundTrip)
		if ticks := l.Raft().LastIndex() - before; ticks != 1 {
			t.Errorf("got %d ticks, want 1", ticks)
		}
	})
}

func TestCommandDoesNotWaitForTickInFlight(t *testing.T) {
	withDistantLeader(t, func(t *testing.T, l distantLeader) {
		l.acquireBriefly()
		if got := entriesInFlight(l.Node); got != 1 {
			t.Fatalf("%d entries are in flight, want the tick", got)
		}
		start := time.Now()
		MustPropose(t, l.Node, setValue("db", "b"), locktable.Granted)
		if took := time.Since(start); took > oneRoundTrip {
			t.Errorf("the write took %v, want at most %v", took, oneRoundTrip)
		}
	})
}

// The lock table shows the old wall clock for as long as the reading is in flight.
func TestOneClockStepCausesOneReadingAtADistance(t *testing.T) {
	withDistantLeader(t, func(t *testing.T, l distantLeader) {
		before := l.Raft().LastIndex()
		l.wallAhead.Store(int64(time.Hour))
		writeSteadily(t, l.Node, replication.WallClockInterval+3*quorumRoundTrip)

		readings := 0
		for _, entry := range l.entriesAfter(before) {
			if cmds := entry.GetCommands(); len(cmds) > 0 && cmds[0].GetCalendar() != nil {
				readings++
			}
		}
		if readings != 1 {
			t.Errorf("got %d readings of the wall clock, want 1", readings)
		}
	})
}

// A follower that has lost a response would otherwise report the outcome of the reading.
func TestOverlappingEntryLabelsCommandsBehindAReading(t *testing.T) {
	withDistantLeader(t, func(t *testing.T, l distantLeader) {
		const interval = quorumRoundTrip / 4 // some entry is always in flight, so there is no tick
		const parts = int((replication.WallClockInterval + 3*quorumRoundTrip) / interval)
		watch := l.net.Followers()[0].FSM.StartWatch(fsm.Batch{Sender: 7, Sequence: 1})
		before := l.Raft().LastIndex()
		l.wallAhead.Store(int64(time.Hour))

		for position := range uint64(parts) {
			part := &command.Forward{Sender: 7, Sequence: 1, Position: position, Commands: []*command.Command{uselessRelease()}}
			go l.Replicator.HandleForward(t.Context(), l.Engine.Term(), part)
			time.Sleep(interval)
		}
		time.Sleep(4 * quorumRoundTrip) // until the follower has applied all of them

		sharesReading := func(entry *command.Entry) bool {
			cmds := entry.GetCommands()
			return len(cmds) > 1 && cmds[0].GetCalendar() != nil
		}
		if !slices.ContainsFunc(l.entriesAfter(before), sharesReading) {
			t.Fatal("no command is in the same entry as the reading")
		}
		for position := range parts {
			if outcome, applied := watch.Outcome(position); outcome.Code != locktable.NotHeld {
				t.Errorf("position %d has code %d; applied: %v", position, outcome.Code, applied)
			}
		}
	})
}

func TestSilentFollowersLimitWhatIsInFlight(t *testing.T) {
	large := AcquireCmd("db", "a", 0)
	large.Metadata = strings.Repeat("x", 1000)
	for name, tt := range map[string]struct {
		cmd         *command.Command
		perEntry    int
		wantEntries int
	}{
		"two round trips": {cmd: uselessRelease(), perEntry: 1, wantEntries: 32},
		"512 commands":    {cmd: uselessRelease(), perEntry: 128, wantEntries: 4},
		"256 KiB":         {cmd: command.FromAcquire(large), perEntry: 128, wantEntries: 2},
	} {
		t.Run(name, func(t *testing.T) {
			withDistantLeader(t, func(t *testing.T, l distantLeader) {
				resume := l.silenceFollowers()
				var senders sync.WaitGroup
				for range tt.wantEntries + 2 {
					senders.Go(func() { proposeAll(t, l.Node, slices.Repeat([]*command.Command{tt.cmd}, tt.perEntry)...) })
					synctest.Sleep(entryGap)
				}
				time.Sleep(quorumRoundTrip)

				if got := entriesInFlight(l.Node); got != tt.wantEntries {
					t.Errorf("%d entries are in flight, want %d", got, tt.wantEntries)
				}
				resume()
				senders.Wait()
			})
		})
	}
}

// The leader's goroutine hangs, so only the stall detector can release the senders (L1).
func TestStallReleasesTheSendersOfAllEntriesInFlight(t *testing.T) {
	withDistantLeader(t, func(t *testing.T, l distantLeader) {
		first := l.overlap(TryLockCmd("a"))[0]
		time.Sleep(quorumRoundTrip - 3*entryGap)
		var stalled []<-chan Result
		for _, name := range []string{"b", "c"} {
			stalled = append(stalled, startProposal(t, l.Node, TryLockCmd(name)))
			time.Sleep(entryGap)
		}
		assertResult(t, first, locktable.Granted)

		resumed := make(chan struct{})
		defer close(resumed)
		l.beforePropose.once(func() { <-resumed })
		stalled = append(stalled, startProposal(t, l.Node, TryLockCmd("d")))

		for _, results := range stalled {
			assertUnknown(t, ReceiveWithin(t, cluster.RequestTimeout+2*replication.StallCheckInterval, results).Err)
		}
	})
}

func TestShutdownCommitsAllEntriesInFlight(t *testing.T) {
	withDistantLeader(t, func(t *testing.T, l distantLeader) {
		results := l.overlap(TryLockCmd("a"), TryLockCmd("b"), TryLockCmd("c"))
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		for _, result := range results {
			assertResult(t, result, locktable.Granted)
		}
	})
}

// The entries in flight may yet be committed. The commands in the queue have not left the node.
func TestDeposedLeaderFailsAllEntriesInFlight(t *testing.T) {
	withDistantLeader(t, func(t *testing.T, l distantLeader) {
		l.net.Isolate(l.Addr(), true)
		inFlight := l.overlap(TryLockCmd("a"), TryLockCmd("b"), TryLockCmd("c"))
		time.Sleep(2 * quorumRoundTrip)
		acquire := startProposal(t, l.Node, setValue("db", "d"))
		release := startProposal(t, l.Node, releaseValue("db"))

		for _, results := range inFlight {
			assertUnknown(t, Receive(t, results).Err)
		}
		l.net.Isolate(l.Addr(), false)
		assertResult(t, acquire, locktable.Granted)
		assertResult(t, release, locktable.Released)
	})
}

// Raft ends a transfer at the first error of its pipeline, and waits for the entries in flight.
func TestTransferSucceedsWithEntriesInFlight(t *testing.T) {
	withDistantLeader(t, func(t *testing.T, l distantLeader) {
		successor := l.net.Followers()[0]
		transferred := make(chan error, 1)
		time.AfterFunc(quorumRoundTrip, func() { transferred <- l.Transfer(successor.Store.Name()) })

		writeSteadily(t, l.Node, 3*quorumRoundTrip)

		if err := Receive(t, transferred); err != nil {
			t.Fatal(err)
		}
		if _, leader := l.net.Leader(); leader != successor {
			t.Errorf("%s leads, want %s", leader.Store.Name(), successor.Store.Name())
		}
	})
}

// Each write is followed by a read on every node, while later entries are in flight.
func TestReadSeesWriteWithEntriesInFlight(t *testing.T) {
	withDistantLeader(t, func(t *testing.T, l distantLeader) {
		readBack := func(n *Node, name string) error {
			var found bool
			err := n.Read(t.Context(), func(table *locktable.Table, _ locktable.Time) { _, found = table.Lock(name, 0) })
			if err == nil && !found {
				err = errors.New("the lock is missing")
			}
			return err
		}

		var clients sync.WaitGroup
		for i := range 30 {
			name := fmt.Sprint("lock", i, "x")
			written := startProposal(t, l.Node, TryLockCmd(name))
			clients.Go(func() {
				assertResult(t, written, locktable.Granted)
				for _, n := range l.net.Nodes {
					clients.Go(func() {
						if err := readBack(n, name); err != nil {
							t.Errorf("read %s on %s: %v", name, n.Store.Name(), err)
						}
					})
				}
			})
			time.Sleep(entryGap)
		}
		clients.Wait()
	})
}
