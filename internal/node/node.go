package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/storage"
)

// Config says how a node runs.
type Config struct {
	// Dir is the data directory. Empty: volatile, everything is kept in memory and gone with the process.
	Dir string
	// Settings are the limits that the cluster shall enforce; they are proposed when they differ from the replicated
	// ones. nil keeps those.
	Settings *command.Settings
	// Logger gets what an operator should know. Default: discard.
	Logger *slog.Logger
	// Observer is told what was applied and committed. Default: nobody.
	Observer Observer
	// Fatal is called when the process must not go on: a write to disk failed or hangs, or a log entry cannot be
	// understood. It should not return. Default: panic.
	Fatal func(error)
	// HangTimeout is how long a write to disk may take before it counts as hanging. 0: the storage's default.
	HangTimeout time.Duration
	// MinFree is the number of free bytes on the disk below which new locks are refused. 0: the storage's default.
	MinFree int64
	// Cluster says how the node belongs to a cluster. nil: it is a single server.
	Cluster *Cluster
	// Version of the program, for people who look at the cluster.
	Version string
	// SnapshotBytes is the size of the log since the last snapshot that brings the next one. 0: 64 MiB.
	SnapshotBytes int64
	// Crowd is how many clients wait with a goroutine each before the requests of others are postponed; see Policy. 0: 100; negative: none.
	Crowd int
	// Simulation is for tests that run the node on disks and clocks of their own. nil: the real ones.
	Simulation *Simulation

	// What this server knows of commands. Tests make up other versions.
	schema *command.Schema
}

// Observer is told what happens, to count it. Its methods must not block.
type Observer interface {
	// Applied is called for each applied entry, one at a time, with slices that are valid during the call. Entries that
	// are replayed at the start are not told.
	Applied(cmds []*command.Command, out []locktable.Outcome, events []locktable.Event)
	// Committed is called by the leader when an entry with that many commands (0: a tick) was committed and applied,
	// with the time since it was proposed.
	Committed(commands int, latency time.Duration)
}

type nobody struct{}

func (nobody) Applied([]*command.Command, []locktable.Outcome, []locktable.Event) {}
func (nobody) Committed(int, time.Duration)                                       {}

const (
	defaultSnapshotBytes = 64 << 20
	snapshotCheck        = time.Second
	snapshotRetry        = 15 * time.Second // after one has failed, as on a full disk: it writes all it can each time
	fullDiskHurry        = 16
	minSnapshotEntries   = 20_000
	maxSnapshotEntries   = 200_000
	// How often a node that does not lead looks whether it has been elected (the signal of hashicorp/raft may get lost).
	electedCheck = 100 * time.Millisecond
)

func (c Config) withDefaults() Config {
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.Observer == nil {
		c.Observer = nobody{}
	}
	if c.Fatal == nil {
		c.Fatal = func(err error) { panic(err) }
	}
	if c.SnapshotBytes == 0 {
		c.SnapshotBytes = defaultSnapshotBytes
	}
	if c.schema == nil {
		c.schema = command.Current
	}
	return c
}

// Node is a running member.
type Node struct {
	config Config
	schema *command.Schema
	store  *storage.Store
	raft   *raft.Raft
	fsm    *fsm
	// raft again, for those who may ask before it is there.
	raftRef     atomic.Pointer[raft.Raft]
	entered     atomic.Bool // it belongs to a cluster
	open        atomic.Bool // it answers clients; before, most of what is below may not be there
	transport   Transport   // nil: a single server
	clock       clock
	queue       *queue
	waiters     *waiters
	uncollected uncollected
	results     *remoteResults
	topics      sync.Map // of messages between doors: func(message []byte) bool, by name
	stall       *stall
	tally       tally
	age         *dataAge

	groups groupPool
	direct atomic.Pointer[proposer] // of a single server in service
	asking raftCalls                // those who wait for an answer of raft
	behind atomic.Pointer[[]string] // why the level is not raised, for people

	acknowledged acknowledged

	ended      chan struct{}           // has a value when a connection with the leader has ended
	missed     atomic.Pointer[absence] // the leader that this node misses, or has missed
	places     places
	waiting    atomic.Bool // for a cluster that adds this node
	adoptions  chan adoption
	confirming confirmRounds
	log        *parallelLog
	ownLog     *ownLog // nil: it has others
	guard      *raftGuard
	lateHeirs  sync.Map    // when a hand-over to a raft.ServerID failed last
	membership turn        // held while the members change and while the level is raised
	snapshots  turn        // held while one is taken, and while one of the leader is installed
	backingUp  atomic.Bool // a backup is being read

	requestIDs atomic.Uint64 // the last one given out
	stopping   chan struct{} // closed: parked clients go
	stop       chan struct{} // closed: the goroutines end
	stopOnce   sync.Once
	closeOnce  sync.Once
	closeErr   error
	done       sync.WaitGroup
}

// Open returns a node that serves; see Node.Open.
func Open(ctx context.Context, c Config) (*Node, error) {
	n := New(c)
	if err := n.Open(ctx, func(*locktable.AccessTokens) error { return nil }); err != nil {
		return nil, err
	}
	return n, nil
}

// New returns a node that has yet to be opened. Until then its clients are told that it is unavailable.
func New(c Config) *Node {
	c = c.withDefaults()
	q := newQueue()
	n := &Node{
		config: c, schema: c.schema, queue: q, waiters: newWaiters(), results: newRemoteResults(), stall: newStall(q), adoptions: make(chan adoption),
		ended:      make(chan struct{}, 1),
		membership: make(turn, 1), snapshots: make(turn, 1), confirming: confirmRounds{turn: make(turn, 1)},
		stopping: make(chan struct{}), stop: make(chan struct{}), age: newDataAge(),
	}
	n.requestIDs.Store(rand.Uint64())
	n.results.begin = n.tellResults
	n.Answer(accessTopic, n.hearAccess)
	n.fsm = newFSM(c, n.waiters, n.results, n.stop)
	n.clock.elapsed = c.simulation().Elapsed
	return n
}

// Open starts the node and returns when it can serve: it leads or knows a leader, and has applied all that was committed
// before. In a new cluster that takes until the others are there. The error says in one sentence what an operator can do about it, where it
// comes from the data directory or from the other nodes. Before the first client is answered, mayServe is asked, which learns who is let in.
// If ctx is cancelled first, the error is context.Canceled, joined with what went wrong on the way down.
func (n *Node) Open(ctx context.Context, mayServe func(*locktable.AccessTokens) error) error {
	if err := n.openStore(); err != nil {
		return err
	}
	err := n.start(ctx)
	if stopped := ctx.Err(); errors.Is(stopped, context.Canceled) && errors.Is(err, stopped) {
		err = stopped // what the node was waiting for is no failure then
	}
	if err == nil {
		err = mayServe(n.fsm.access.Load())
	}
	if err != nil {
		return errors.Join(err, n.Close())
	}
	n.open.Store(true)
	return nil
}

// start brings the node from an open store to service.
func (n *Node) start(ctx context.Context) error {
	if err := n.openTransport(); err != nil {
		return err
	}
	past, err := n.hasPast()
	if err != nil {
		return err
	}
	var first *raft.Configuration
	if !past {
		if first, err = n.enter(ctx); err != nil {
			return err
		}
	}
	n.entered.Store(true)
	if err := n.startRaft(first); err != nil {
		return err
	}
	if err := n.checkChannel(); err != nil {
		return err
	}
	n.done.Go(n.work)
	n.done.Go(n.keepPlaces)
	n.done.Go(func() { n.stall.watch(n.stop) })
	n.done.Go(n.takeSnapshots)
	n.done.Go(n.countElections)
	n.done.Go(n.watchAge)
	if n.clustered() {
		n.done.Go(n.watchMembership)
		n.done.Go(n.watchLeader)
		n.done.Go(n.tellCutOff)
	}
	if err := n.awaitService(ctx); err != nil {
		return err
	}
	if err := n.configure(ctx); err != nil {
		return err
	}
	if n.clustered() {
		n.tryRaise()
		n.done.Go(n.steward)
		return nil
	}
	return n.raise(ctx)
}

// checkChannel refuses to look for other members without a channel to them.
func (n *Node) checkChannel() error {
	others := slices.DeleteFunc(slices.Clone(n.configured()), func(s raft.Server) bool { return s.Suffrage != raft.Voter || s.ID == n.selfID() })
	if n.clustered() || len(others) == 0 {
		return nil
	}
	return fmt.Errorf("the data directory is that of a member of a cluster, to which node %s belongs as well; start the server with --cluster-listen",
		nameOf(others[0].ID))
}

func (n *Node) openTransport() (err error) {
	if n.config.Cluster == nil {
		return nil
	}
	n.transport, err = n.config.Cluster.Listen(Hooks{Self: n.self, Admit: n.admit, Handle: n.handle, Ended: n.noteEnded})
	return err
}

// awaitService returns when a linearizable read succeeds, and then lets the clients and the metrics have the news.
func (n *Node) awaitService(ctx context.Context) error {
	for {
		err := n.read(ctx, func(*locktable.Table, locktable.Time) {})
		if err == nil {
			n.checkAge(ctx)
			n.fsm.live.Store(true)
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("no leader was found (%w): %w", err, ctx.Err())
		case <-time.After(leaderCheck):
		}
	}
}

func (n *Node) openStore() (err error) {
	o := storage.Options{
		Dir: n.config.Dir, Logger: n.config.Logger, Fatal: n.config.Fatal,
		HangTimeout: n.config.HangTimeout, MinFree: n.config.MinFree, Name: n.name(),
	}
	if open := n.config.simulation().Open; open != nil {
		n.store, err = open(o)
		return err
	}
	if n.volatile() {
		n.store = storage.OpenVolatile(o)
		return nil
	}
	n.store, err = storage.Open(o)
	return err
}

// name is the name that is wanted for this node, if any.
func (n *Node) name() string {
	if n.config.Cluster == nil {
		return ""
	}
	return n.config.Cluster.Name
}

func (n *Node) volatile() bool { return n.config.Dir == "" }

// configure proposes the wanted settings if the replicated ones differ. The first entry of a new cluster does it in any
// case, so that the settings never depend on the defaults of the binary that replays the log.
func (n *Node) configure(ctx context.Context) error {
	want := n.config.Settings
	var have *command.Settings
	fresh := false
	n.fsm.view(func(t *locktable.Table) { have, fresh = t.Settings(), t.Now() == 0 && t.Stats().LastToken == 0 })
	if want == nil {
		want = have
	}
	want = proto.CloneOf(want)
	n.schema.Trim(want, n.fsm.level.Load())
	if !fresh && locktable.SameSettings(want, have) {
		return nil
	}
	if !fresh {
		n.config.Logger.Info("the limits of this node's flags replace the ones in force; give all nodes the same", "changed", changed(have, want))
	}
	o, err := n.propose(ctx, command.FromConfigure(&command.Configure{Settings: want}))
	if err != nil {
		return fmt.Errorf("set the limits: %w", err)
	}
	if o.Code != locktable.Done {
		return fmt.Errorf("set the limits: %s", o.Detail)
	}
	return nil
}

// changed names the limits that differ.
func changed(have, want *command.Settings) string {
	var names []string
	a, b := have.ProtoReflect(), want.ProtoReflect()
	for i := range a.Descriptor().Fields().Len() {
		f := a.Descriptor().Fields().Get(i)
		if !a.Get(f).Equal(b.Get(f)) {
			names = append(names, string(f.Name()))
		}
	}
	return strings.Join(names, ", ")
}

// work proposes while the node leads, and passes commands on while it does not.
func (n *Node) work() {
	p := &proposer{
		schema: n.schema, raft: n.raft, fsm: n.fsm, clock: &n.clock, queue: n.queue, stall: n.stall, obs: n.config.Observer, parks: n.waiters,
		own: n.ownLog, noLog: n.needsNoLog(),
	}
	p.wall.now = n.config.simulation().Wall
	refused := refusal{}
	for {
		if n.raft.State() != raft.Leader {
			if n.forward() {
				break
			}
			continue
		}
		if !n.becomeLeader() {
			// Leadership is being handed over: until that has ended the node can neither lead nor forward.
			refused.again(n)
			if n.sleep(leaderCheck) {
				break
			}
			continue
		}
		refused = refusal{} // a later hand-over in the same term is another one
		if !n.clustered() {
			n.direct.Store(p)
		}
		stopped := p.run(n.stop)
		n.direct.Store(nil)
		n.clock.stop()
		n.results.clear()
		if stopped {
			break
		}
		n.config.Logger.Warn("lost leadership")
	}
	n.queue.fail(ErrStopping)
}

// sleep waits for d, or until the node stops (true).
func (n *Node) sleep(d time.Duration) (stopped bool) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return false
	case <-n.stop:
		return true
	}
}

// becomeLeader waits until everything committed before is applied and starts the clock from there.
func (n *Node) becomeLeader() bool {
	term := n.raft.CurrentTerm()
	if err := n.raft.Barrier(0).Error(); err != nil {
		return false
	}
	base := n.fsm.now()
	if n.raft.CurrentTerm() != term || n.raft.State() != raft.Leader {
		return false
	}
	n.acknowledged.raise(n.fsm.access.Load().Seen()) // it may not have been asked when the last change was acknowledged
	if n.ownLog != nil && !n.needsNoLog() {
		if err := n.ownLog.takeOver(); err != nil {
			return false
		}
	}
	n.clock.start(term, base)
	if n.clustered() {
		n.config.Logger.Info("this node leads", "term", term)
	}
	return true
}

func (n *Node) isStopping() bool {
	select {
	case <-n.stop:
		return true
	default:
		return false
	}
}

// takeSnapshots lets raft snapshot the table, and cut the log, whenever the log has grown enough. When the disk is
// nearly full, less is enough: a snapshot frees the room that the log takes. (If it finds no room itself, nothing is
// lost.)
func (n *Node) takeSnapshots() {
	t := time.NewTicker(snapshotCheck)
	defer t.Stop()
	for {
		select {
		case <-n.stop:
			return
		case <-t.C:
			if n.wantsSnapshot() && !n.snapshot() {
				t.Reset(snapshotRetry)
			} else {
				t.Reset(snapshotCheck)
			}
		}
	}
}

// wantsSnapshot tells whether the log since the last snapshot has grown enough, in bytes or, because each entry takes
// its time at the next start, in entries. The more there is to write, the more entries it takes to be worth it.
func (n *Node) wantsSnapshot() bool {
	var state int
	n.fsm.view(func(t *locktable.Table) {
		s := t.Stats()
		state = s.Holders + s.Waiters + s.Spent
	})
	bytes, entries := n.config.SnapshotBytes, min(minSnapshotEntries+int64(state)/4, maxSnapshotEntries)
	if few := n.config.simulation().SnapshotEntries; few != 0 {
		entries = few
	}
	if n.store.Full() {
		bytes, entries = bytes/fullDiskHurry, entries/fullDiskHurry
	}
	return n.fsm.logBytes.Load() >= bytes || n.fsm.logEntries.Load() >= entries
}

// snapshot returns false if it failed.
func (n *Node) snapshot() bool {
	n.snapshots.Lock() // see raftGuard
	defer n.snapshots.Unlock()
	start := time.Now()
	err := n.takeSnapshot()
	switch {
	case err == nil:
		n.config.Logger.Debug("snapshot taken", "duration", time.Since(start))
	case errors.Is(err, raft.ErrNothingNewToSnapshot), errors.Is(err, raft.ErrRaftShutdown), n.isStopping():
	default:
		n.config.Logger.Error("snapshot failed", "error", err)
		return false
	}
	return true
}

// takeSnapshot leaves nothing to raft on a single server: raft does not know which entries the node has applied itself.
func (n *Node) takeSnapshot() error {
	if n.ownLog == nil || n.needsNoLog() {
		return n.raft.Snapshot().Error()
	}
	if p := n.direct.Load(); p != nil {
		return n.snapshotAlone(p)
	}
	return raft.ErrNothingNewToSnapshot // it is not in service yet
}

// StopWaiting sends away all clients that wait, and those that come to wait, with ErrStopping. Their places are kept
// for the grace from now on, so that they still have them when the server is back.
func (n *Node) StopWaiting() {
	n.stopOnce.Do(func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		n.pollPlaces(ctx)
		close(n.stopping)
		n.waiters.wakeAll()
	})
}

// Close finishes what is in flight, and closes the log. It is harmless to call it again.
func (n *Node) Close() error {
	n.closeOnce.Do(func() {
		n.StopWaiting()
		n.flush()
		n.handOver()
		n.queue.close()
		close(n.stop)
		n.done.Wait()
		n.asking.close()
		var errs []error
		if n.raft != nil {
			down := n.raft.Shutdown()
			_ = n.guard.Close() // raft waits for answers of other nodes, and one that stands still gives none
			errs = append(errs, down.Error())
			_ = n.log.settle() // the store tells of its failures itself
		}
		if n.transport != nil {
			errs = append(errs, n.transport.Close())
		}
		n.closeErr = errors.Join(append(errs, n.store.Close())...)
	})
	return n.closeErr
}

// flush waits a moment for the log to take what is on its way to it. The last of that gives back the places and grants of clients that were sent
// away: a node that stops does not look for another leader for it, and nobody else would give them back.
func (n *Node) flush() {
	if !n.open.Load() || n.queue.isIdle() && !n.stall.isBusy() {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_, _ = n.propose(ctx, command.FromPoll(&command.Poll{})) // which comes after all that, and does nothing
}

// handOver lets another member lead before this one goes, so that nobody has to miss it first.
func (n *Node) handOver() {
	if !n.clustered() || !n.isLeader() {
		return
	}
	if err := n.abdicate(); err != nil {
		n.config.Logger.Info("leadership was not handed over", "error", err)
	}
}
