package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
	"google.golang.org/protobuf/proto"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

const (
	// How long commands wait for a leader. It covers an election, and is what a client waits for at most when there is no
	// quorum.
	leaderPatience = 4 * time.Second
	// How often a node without a leader looks for one, and a forwarder tries again.
	leaderCheck = 20 * time.Millisecond
	// After so long without an answer, who asked the leader looks whether that still leads.
	answerDue = 100 * time.Millisecond
	// How long a leader that was replaced may take to say what came of a change.
	lastWords = time.Second
)

// forward passes the commands of this node's clients on to the leader, one batch at a time, until this node is elected
// (false) or stops (true).
func (n *Node) forward() (stopped bool) {
	t := time.NewTicker(electedCheck)
	defer t.Stop()
	g := newGatherer(n.queue)
	defer g.stop()
	var batch []*proposal
	for n.raft.State() != raft.Leader {
		g.gather()
		if batch = n.queue.take(batch[:0]); len(batch) > 0 {
			senders, sent := countSenders(batch), time.Now()
			n.forwardBatch(dropVoid(batch, 0))
			g.done(senders, sent)
			clear(batch)
			continue
		}
		select {
		case <-n.raft.LeaderCh():
		case <-t.C:
		case <-n.queue.wake:
		case <-n.stop:
			return true
		}
	}
	return false
}

// forwardBatch brings the commands to the leader, whoever that becomes, and answers them. When a request may have been
// received although no answer came, those commands are sent again that have no second effect; the others are answered
// with ErrUnknown.
func (n *Node) forwardBatch(batch []*proposal) {
	if len(batch) == 0 {
		return
	}
	oldest := batch[0].at
	defer n.stall.end()
	for ; len(batch) > 0; time.Sleep(leaderCheck) {
		var err error
		if batch, err = n.forwardOnce(oldest, batch); err == nil {
			return
		}
		if errors.Is(err, ErrUnknown) {
			batch = repeatable(batch, err)
		}
		switch {
		case n.raft.State() == raft.Leader:
			n.queue.putBack(batch) // this node decides now
			return
		case n.isStopping():
			failAll(batch, err)
			return
		}
		batch = n.failImpatient(batch, err)
	}
}

// forwardOnce sends the commands to the present leader and answers them. It returns those that are not answered, and why: if that is no
// ErrUnknown, nothing will come of them there.
func (n *Node) forwardOnce(oldest time.Duration, batch []*proposal) ([]*proposal, error) {
	request := &command.Forward{Access: oldestAccess(batch)}
	for _, p := range batch {
		request.Commands = append(request.Commands, p.cmd)
	}
	n.stall.start(oldest, batch)
	res, err := n.ask(context.Background(), &command.PeerRequest{Op: &command.PeerRequest_Forward{Forward: request}})
	n.stall.landed()
	if err != nil {
		return batch, err
	}
	n.tally.sent.Add(uint64(len(batch)))
	outcomes := res.GetForwarded().GetOutcomes()
	if len(outcomes) != len(batch) {
		return batch, fmt.Errorf("%w: the leader answered something else", ErrUnknown)
	}
	var again []*proposal
	outdated := request.GetAccess() != 0 && request.GetAccess() < n.fsm.access.Load().Seen() // see refuseOutdated
	for i, o := range outcomes {
		if o.GetFailure() == command.WireOutcome_UNAVAILABLE && !outdated { // it lost leadership before it came to this one
			again, err = append(again, batch[i]), fromFailure(o)
			continue
		}
		batch[i].out = fromWire(o)
		batch[i].finish(fromFailure(o))
	}
	return again, err
}

// repeatable answers the commands of the batch that must not be sent twice, and returns the others, which may have been
// received. When a key came over several connections, the newest has its place: a second copy of an older request would take that back.
func repeatable(batch []*proposal, err error) []*proposal {
	newest := map[string]*proposal{}
	for _, p := range batch {
		if a := asQueued(p.cmd); a != nil {
			newest[a.GetKey()] = p
		}
	}
	var rest []*proposal
	for _, p := range batch {
		a := asQueued(p.cmd)
		if isRepeatable(p.cmd) && (a == nil || newest[a.GetKey()] == p) {
			p.unsure = true
			rest = append(rest, p)
		} else {
			p.finish(err)
		}
	}
	return rest
}

// isRepeatable reports whether sending c twice has the same effect and outcome as sending it once.
// A second Release would find nothing to release, or end a later lease if it compares by value,
// unless a sequence number identifies it as a duplicate. Commands that are not listed are never
// resent.
func isRepeatable(c *command.Command) bool {
	switch op := c.GetOp().(type) {
	case *command.Command_Release:
		return op.Release.GetRequest() != 0
	case *command.Command_HandOver:
		return op.HandOver.GetRequest() != 0
	case *command.Command_Conditional:
		return op.Conditional.GetTtl() != 0 // a second release could end a later lease with the same value
	case *command.Command_Txn:
		return op.Txn.Idempotent()
	case *command.Command_Acquire, *command.Command_Renew, *command.Command_Abandon, *command.Command_Poll,
		*command.Command_OpenSession, *command.Command_RenewSession, *command.Command_Ask,
		*command.Command_ClaimTask, *command.Command_FinishTask, *command.Command_RenewTask,
		*command.Command_Configure, *command.Command_Raise, *command.Command_Calendar,
		*command.Command_PutAccessToken, *command.Command_PutLimit, *command.Command_RemoveLimit:
		return true
	}
	return false
}

// failImpatient answers the commands that have waited for a leader for long enough, and returns the others.
func (n *Node) failImpatient(batch []*proposal, err error) []*proposal {
	var rest []*proposal
	for _, p := range batch {
		if n.queue.now()-p.at > leaderPatience {
			p.finish(err)
		} else {
			rest = append(rest, p)
		}
	}
	return rest
}

func failAll(batch []*proposal, err error) {
	for _, p := range batch {
		p.finish(err)
	}
}

// ask sends a request to the leader. The error wraps ErrUnavailable if nothing will come of it, and ErrUnknown otherwise.
func (n *Node) ask(ctx context.Context, r *command.PeerRequest) (*command.PeerResponse, error) {
	if !n.clustered() {
		return nil, ErrUnavailable
	}
	addr := n.leaderAddr()
	if addr == "" {
		return nil, ErrUnavailable
	}
	ctx, giveUp := context.WithCancelCause(ctx)
	defer giveUp(nil)
	end := time.Now().Add(stallAfter)
	replaced := func() { giveUp(errMute) }
	if r.GetChange() != nil { // which may replace the leader, and then that says so
		replaced = func() { time.AfterFunc(lastWords, func() { giveUp(errMute) }) }
	}
	defer time.AfterFunc(answerDue, func() { n.awaitAnswer(ctx, addr, end, replaced) }).Stop()
	return n.askAt(ctx, addr, r)
}

var errMute = errors.New("the leader does not answer")

// awaitAnswer calls giveUp when another leader than the one at addr is known, and at the end. A process that stands still keeps its
// connections, so that nothing else tells that its answer will not come.
func (n *Node) awaitAnswer(ctx context.Context, addr string, end time.Time, giveUp func()) {
	now := n.leaderAddr()
	switch {
	case ctx.Err() != nil:
	case now != "" && now != addr, !time.Now().Before(end):
		giveUp()
	default:
		time.AfterFunc(leaderCheck, func() { n.awaitAnswer(ctx, addr, end, giveUp) })
	}
}

func (n *Node) askAt(ctx context.Context, addr string, r *command.PeerRequest) (*command.PeerResponse, error) {
	if !n.clustered() { // a single server may still have a member that has never voted
		return nil, ErrUnavailable
	}
	return n.askBy(ctx, n.transport.Call, addr, r)
}

// askBy sends a request by call.
func (n *Node) askBy(ctx context.Context, call func(context.Context, string, []byte) ([]byte, error), addr string,
	r *command.PeerRequest,
) (*command.PeerResponse, error) {
	data, err := command.EncodeRequest(r)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrMalformed, err)
	}
	answer, err := call(ctx, addr, data)
	switch {
	case errors.Is(err, ErrNotDelivered), errors.Is(err, ErrRefusedByPeer):
		return nil, fmt.Errorf("%w: %w", ErrUnavailable, err)
	case err != nil:
		return nil, fmt.Errorf("%w: %w", ErrUnknown, err)
	}
	var res command.PeerResponse
	if err := proto.Unmarshal(answer, &res); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnknown, err)
	}
	switch e := res.GetError(); e.GetCode() {
	case command.PeerError_UNSPECIFIED:
		return &res, nil
	case command.PeerError_NOT_LEADER:
		return nil, fmt.Errorf("%w: %w", ErrUnavailable, errNotLeader)
	case command.PeerError_REFUSED:
		return nil, fmt.Errorf("%w: %w", ErrUnavailable, &RefusedError{e.GetDetail()})
	default:
		return nil, fmt.Errorf("%w: %s", ErrUnknown, e.GetDetail())
	}
}

var errNotLeader = errors.New("the node asked does not lead")

// RefusedError is a refusal of another node that a person should read.
type RefusedError struct{ Sentence string }

func (e *RefusedError) Error() string { return e.Sentence }

// The failures of a command, as they travel between nodes.
var failures = map[command.WireOutcome_Failure]error{
	command.WireOutcome_STOPPING:          ErrStopping,
	command.WireOutcome_UNAVAILABLE:       ErrUnavailable,
	command.WireOutcome_OUTCOME_UNKNOWN:   ErrUnknown,
	command.WireOutcome_DISK_FULL:         ErrDiskFull,
	command.WireOutcome_OVERLOADED:        ErrOverloaded,
	command.WireOutcome_MALFORMED:         ErrMalformed,
	command.WireOutcome_NOT_YET_SUPPORTED: ErrNotYetSupported,
}

func fromFailure(o *command.WireOutcome) error {
	if o.GetFailure() == command.WireOutcome_NONE {
		return nil
	}
	if err, ok := failures[o.GetFailure()]; ok {
		return fmt.Errorf("%w (at the leader)", err)
	}
	return fmt.Errorf("%w: an unknown failure at the leader", ErrUnknown)
}

func toFailure(err error) command.WireOutcome_Failure {
	if errors.Is(err, ErrUnknown) {
		return command.WireOutcome_OUTCOME_UNKNOWN // whatever else it says
	}
	for f, e := range failures {
		if errors.Is(err, e) {
			return f
		}
	}
	return command.WireOutcome_OUTCOME_UNKNOWN
}
