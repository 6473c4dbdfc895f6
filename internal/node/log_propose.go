package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// How long a read may take: an election, and a bit.
const readPatience = leaderPatience + time.Second

// errNotOpen is for clients of a node of a cluster, whose door opens first: it may look for the others for any time.
var errNotOpen = fmt.Errorf("%w: %s", ErrUnavailable, notOpen)

const notOpen = "this node is still looking for the others"

// checkOpen returns errNotOpen until the node can answer clients.
func (n *Node) checkOpen() error {
	if n.open.Load() {
		return nil
	}
	return errNotOpen
}

// Propose brings c into the log and returns its outcome. When ctx ends first, or the log does not answer for about 5 s,
// the error wraps ErrUnknown: the command may still take effect. The node may read c until then.
func (n *Node) Propose(ctx context.Context, c *command.Command) (out locktable.Outcome, err error) {
	if err := n.checkOpen(); err != nil {
		return out, err
	}
	return n.propose(ctx, c)
}

// Proposal is one command of a call to ProposeAll, and its result.
type Proposal struct {
	Command *command.Command
	Outcome locktable.Outcome // valid if Err is nil
	Err     error             // as from Propose. If it is set beforehand, the command is skipped.
}

// ProposeAll applies the commands in order, but not atomically, and sets Outcome or Err of each.
// They are queued together, so they usually share a log entry, and the caller is woken only once.
//
// Acquires must not wait, and must have lock keys that the client does not know yet. ProposeAll
// sets their request IDs, and abandons them if their outcome is unknown.
func (n *Node) ProposeAll(ctx context.Context, batch []Proposal) {
	closed := n.checkOpen()
	for i := range batch {
		if batch[i].Err = cmp.Or(batch[i].Err, closed); batch[i].Err != nil {
			continue
		}
		for _, a := range acquiresIn(batch[i].Command) {
			a.RequestId = n.newRequestID()
		}
	}
	n.proposeAll(ctx, batch)
	for i := range batch {
		if errors.Is(batch[i].Err, ErrUnknown) {
			for _, a := range acquiresIn(batch[i].Command) {
				n.Abandon(a, Policy{NewKey: true})
			}
		}
	}
}

// acquiresIn returns the acquires that c contains.
func acquiresIn(c *command.Command) []*command.Acquire {
	if a := c.GetAcquire(); a != nil {
		return []*command.Acquire{a}
	}
	if a := c.GetConditional().GetIfFree(); a != nil {
		return []*command.Acquire{a}
	}
	return c.GetTxn().Acquires()
}

func (n *Node) propose(ctx context.Context, c *command.Command) (locktable.Outcome, error) {
	one := [1]Proposal{{Command: c}}
	n.proposeAll(ctx, one[:])
	return one[0].Outcome, one[0].Err
}

// proposeAll validates and commits a batch.
func (n *Node) proposeAll(ctx context.Context, batch []Proposal) {
	n.checkAll(batch)
	if p := n.unlogged(); p != nil {
		n.applyHere(p, batch, nil)
	} else {
		n.commit(ctx, 0, batch)
	}
}

func (n *Node) checkAll(batch []Proposal) {
	for i := range batch {
		if b := &batch[i]; b.Err == nil {
			b.Err = n.check(b.Command)
		}
	}
}

// commit queues the commands of batch that have no error yet, and waits for their results. If term
// is not 0, they fail unless this node proposes them as the leader of that term.
func (n *Node) commit(ctx context.Context, term uint64, batch []Proposal) {
	size, noGrowth := 0, n.refuseBurden()
	for i := range batch {
		b := &batch[i]
		if b.Err == nil && noGrowth != nil && n.isBurden(b.Command) {
			b.Err = noGrowth
		}
		if b.Err == nil {
			size++
		}
	}
	if size == 0 {
		return
	}
	g, access := n.groups.get(size), n.fsm.access.Load().Seen()
	rest := g.proposals
	for i := range batch {
		if b := &batch[i]; b.Err == nil {
			p := &rest[0]
			p.cmd, p.term, p.access, p.limit = b.Command, term, access, 2*maxPending
			if n.isBurden(b.Command) {
				p.limit = maxPending
			}
			rest = rest[1:]
		}
	}
	n.queue.putGroup(g)
	if g.collect(batch, g.wait(ctx)) {
		n.groups.put(g)
	}
}

// wait blocks until all proposals are settled, giving them up if ctx ends first. It returns the
// reason to report for those that were given up.
func (g *group) wait(ctx context.Context) (reason error) {
	end := ctx.Done()
	if end == nil { // the common case; a plain receive costs half as much as a select
		<-g.done
		return errStalled
	}
	select {
	case <-g.done:
		return errStalled
	case <-end:
	}
	for i := range g.proposals {
		g.proposals[i].giveUp()
	}
	<-g.done
	return ctx.Err()
}

// collect copies the results into batch, and reports whether all proposals have finished.
func (g *group) collect(batch []Proposal, reason error) (finished bool) {
	finished = true
	rest := g.proposals
	for i := range batch {
		b := &batch[i]
		if b.Err != nil {
			continue
		}
		if p := &rest[0]; p.gaveUp {
			b.Err, finished = fmt.Errorf("%w: %w", ErrUnknown, reason), false
		} else {
			b.Outcome, b.Err = p.out, p.err
		}
		rest = rest[1:]
	}
	return finished
}

// check refuses what cannot be written down, or not every member knows.
func (n *Node) check(c *command.Command) error {
	if err := command.Check(c); err != nil {
		return fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	return n.checkLevel(c)
}

// refuseBurden returns why nothing new can be taken on, or nil.
func (n *Node) refuseBurden() error {
	if n.store.Full() {
		return ErrDiskFull
	}
	if n.stall.stalled.Load() {
		return fmt.Errorf("%w: %w", ErrUnavailable, errStalled)
	}
	return nil
}

// isBurden tells whether c asks for something that is not there yet. An acquire with a known key is a repetition.
func (n *Node) isBurden(c *command.Command) bool {
	if c.GetOpenSession() != nil {
		return true
	}
	a := asQueued(c)
	if a == nil {
		return len(acquiresIn(c)) > 0
	}
	if !n.store.Full() {
		return true
	}
	known := false
	if key, ok := locktable.ParseKey(a.GetKey()); ok {
		n.fsm.view(func(t *locktable.Table) { _, known = t.Key(key) })
	}
	return !known
}

// Read calls f with the table and the present cluster time. What was acknowledged before the call, by whichever node, is
// seen. f must be brief, since nothing is applied meanwhile, and must keep no reference to the table.
func (n *Node) Read(ctx context.Context, f func(t *locktable.Table, now locktable.Time)) error {
	if err := n.checkOpen(); err != nil {
		return err
	}
	return n.read(ctx, f)
}

func (n *Node) read(ctx context.Context, f func(t *locktable.Table, now locktable.Time)) error {
	patient, cancel := context.WithTimeout(ctx, readPatience)
	defer cancel()
	at, err := n.awaitReadAt(patient)
	if err == nil {
		err = n.fsm.awaitApplied(patient, at.GetIndex())
	}
	switch {
	case err != nil && patient.Err() != nil && ctx.Err() == nil:
		return fmt.Errorf("%w: it took too long to find out what has been acknowledged, or to learn of it", ErrUnavailable)
	case err != nil:
		return err
	}
	n.fsm.view(func(t *locktable.Table) { f(t, max(locktable.Time(at.GetNow()), t.Now())) })
	return nil
}

// awaitReadAt finds out how far to apply the log for a read, and bears an election.
func (n *Node) awaitReadAt(ctx context.Context) (at *command.ReadIndexAt, err error) {
	err = n.bearElection(ctx, func() error {
		at, err = n.readAt(ctx)
		return err
	})
	return at, err
}

// bearElection does f again while it fails for want of a leader, for as long as proposing bears that. A refusal is final.
func (n *Node) bearElection(ctx context.Context, f func() error) error {
	for start := time.Now(); ; time.Sleep(leaderCheck) {
		err := f()
		refused := (*RefusedError)(nil)
		if err == nil || !n.clustered() || !errors.Is(err, ErrUnavailable) || errors.As(err, &refused) ||
			time.Since(start) > leaderPatience || ctx.Err() != nil || n.isStopping() {
			return err
		}
	}
}

// readAt finds out how far the log has to be applied for a read. The only voter has applied whatever it acknowledged.
func (n *Node) readAt(ctx context.Context) (*command.ReadIndexAt, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if now, _, ok := n.clock.read(); ok && !n.clustered() {
		return &command.ReadIndexAt{Now: int64(now)}, nil
	}
	if n.isLeader() {
		return n.readIndex()
	}
	if !n.clustered() {
		return nil, ErrUnavailable
	}
	res, err := n.ask(ctx, &command.PeerRequest{Op: &command.PeerRequest_ReadIndex{ReadIndex: &command.ReadIndex{}}})
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	at := res.GetReadIndex()
	if at.GetIndex() > n.fsm.applied.Load() {
		n.guard.hintCommit(commitHint{
			Index: at.GetIndex(), Term: at.GetTerm(),
			LeaderID: raft.ServerID(at.GetLeaderId()), LeaderAddress: raft.ServerAddress(at.GetLeaderAddress()),
		})
	}
	return at, nil
}

// ReadStale calls f with the table as this node has it, which may lag behind: everything is in it that was acknowledged age ago or
// earlier, by whichever node. index is the newest applied entry. Before the node is open, f is not called.
func (n *Node) ReadStale(f func(t *locktable.Table, index uint64, age time.Duration)) {
	if !n.open.Load() {
		return
	}
	leads := n.isLeader()
	n.fsm.view(func(t *locktable.Table) {
		var age time.Duration
		if !leads {
			age = n.age.read()
		}
		f(t, n.fsm.applied.Load(), age)
	})
}

// AccessToken returns who is let in, as of the newest entry that was applied here, or nil before the node is open.
func (n *Node) AccessToken() *locktable.AccessTokens {
	if !n.open.Load() {
		return nil
	}
	return n.fsm.access.Load()
}

// Status tells how the node is.
type Status struct {
	Ready    bool
	Reason   string // why it is not ready
	Volatile bool
	DiskFull bool
	// How long the oldest write to disk has been running; 0 if none is.
	DiskStall time.Duration
	// The newest applied log entry.
	AppliedIndex uint64
	// Commands that wait for the log.
	Pending   int
	ClusterID string
	NodeID    string
	Name      string // of the node
	// The version up to which commands are used.
	Level uint32
}

// A disk that has not answered for so long makes the node unready, long before the watchdog ends it.
const stallUnready = 2 * time.Second

// Status returns the present state. It does not wait for anything.
func (n *Node) Status() Status {
	if !n.open.Load() {
		return Status{Reason: notOpen}
	}
	s := Status{
		Volatile: n.volatile(), DiskFull: n.store.Full(), DiskStall: n.store.Stalled(), AppliedIndex: max(n.raft.AppliedIndex(), n.fsm.applied.Load()),
		Pending: n.queue.len(), ClusterID: n.store.ClusterID(), NodeID: n.store.NodeID(), Name: n.store.Name(), Level: n.fsm.level.Load(),
	}
	leads := n.isLeader() || n.leaderAddr() != "" && n.clustered()
	select {
	case <-n.stopping:
		s.Reason = ErrStopping.Error()
	default:
		switch {
		case !leads:
			s.Reason = ErrUnavailable.Error()
		case s.DiskStall > stallUnready:
			s.Reason = "the disk does not answer"
		}
	}
	s.Ready = s.Reason == ""
	return s
}
