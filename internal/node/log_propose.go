package node

import (
	"context"
	"errors"
	"fmt"
	"time"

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

func (n *Node) propose(ctx context.Context, c *command.Command) (out locktable.Outcome, err error) {
	if p := n.unlogged(); p != nil {
		err = n.applyHere(p, c, &out, nil)
		return out, err
	}
	p, err := n.enqueue(c)
	if err != nil {
		return out, err
	}
	return n.await(ctx, p)
}

// await returns what comes of p.
func (n *Node) await(ctx context.Context, p *proposal) (locktable.Outcome, error) {
	end := ctx.Done()
	if end == nil { // most are so; to wait for one thing costs half of what it costs to wait for one of two
		<-p.done
		return n.result(p)
	}
	select {
	case <-p.done:
		return n.result(p)
	case <-end:
		// Whoever finishes p later finds room in its channel; nobody recycles it.
		return locktable.Outcome{}, fmt.Errorf("%w: %w", ErrUnknown, ctx.Err())
	}
}

// result is called once p.done was received from.
func (n *Node) result(p *proposal) (locktable.Outcome, error) {
	if p.gaveUp {
		return locktable.Outcome{}, fmt.Errorf("%w: %w", ErrUnknown, errStalled)
	}
	out, err := p.out, p.err
	n.proposals.put(p)
	return out, err
}

// check refuses what cannot be written down, or not every member knows.
func (n *Node) check(c *command.Command) error {
	if err := command.Check(c); err != nil {
		return fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	return n.checkLevel(c)
}

// enqueue puts c into the queue of the log, unless it is a new burden that cannot be taken on now.
func (n *Node) enqueue(c *command.Command) (*proposal, error) { return n.enqueueIn(0, c) }

// enqueueIn is enqueue for a command that is void in every other term, unless that is 0.
func (n *Node) enqueueIn(term uint64, c *command.Command) (*proposal, error) {
	if err := n.check(c); err != nil {
		return nil, err
	}
	most := 2 * maxPending
	if n.isBurden(c) {
		if err := n.refuseBurden(); err != nil {
			return nil, err
		}
		most = maxPending
	}
	p := n.proposals.get(c)
	p.term, p.access = term, n.fsm.access.Load().Seen()
	if err := n.queue.put(p, most); err != nil {
		n.proposals.put(p)
		return nil, err
	}
	return p, nil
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
		return false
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
	return res.GetReadIndex(), nil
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
