package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

const (
	// How often a node looks whether it still hears from a leader, as long as clients wait.
	contactCheck = time.Second
	// A wait in cluster time may last so much longer on this node's clock: a fiftieth, twice what clocks may differ.
	clockAllowance = 50
)

// Queued is a command that may get a place in a queue: a *command.Acquire or a *command.ClaimTask.
type Queued interface {
	GetKey() string
	GetWait() int64
	GetRequestId() uint64
}

// asQueued returns what c says of waiting, or nil if it can get no place.
func asQueued(c *command.Command) Queued {
	switch op := c.GetOp().(type) {
	case *command.Command_Acquire:
		return op.Acquire
	case *command.Command_ClaimTask:
		return op.ClaimTask
	}
	return nil
}

// Acquire proposes a and, when it gets a place in the queue, waits until the place turns into a grant or is lost. The
// outcome's code is Granted, Held (also when the wait ran out; then Waited says how long it was), Cancelled (also when
// the key came again over another connection, which has the place now), or another refusal; of a claim on a task that is over, or did not
// fall free in time, it is NotClaimable. When ctx ends first, the error wraps ctx.Err(), and the place, or the grant that came too late, is
// given back as p says. Acquire changes a, which the node may read until the outcome is known.
func (n *Node) Acquire(ctx context.Context, a Queued, p Policy) (out locktable.Outcome, err error) {
	parked, err := n.acquire(ctx, a, &p, p.Parks, &out)
	if parked != nil {
		return out, parked
	}
	return out, err
}

// AcquireOrPark is like Acquire, but if many requests are waiting already, it returns a non-nil
// *Parked instead of blocking. The caller then gets the outcome from [Parked.End].
func (n *Node) AcquireOrPark(ctx context.Context, a Queued, p Policy) (out locktable.Outcome, parked *Parked, err error) {
	parked, err = n.acquire(ctx, a, &p, true, &out)
	return out, parked, err
}

func (n *Node) acquire(ctx context.Context, a Queued, p *Policy, mayPark bool, out *locktable.Outcome) (*Parked, error) {
	if err := n.checkOpen(); err != nil {
		return nil, err
	}
	var c *command.Command
	var ttl *int64
	switch a := a.(type) {
	case *command.Acquire:
		a.RequestId, c, ttl = n.newRequestID(), command.FromAcquire(a), &a.Ttl
	case *command.ClaimTask:
		a.RequestId, c, ttl = n.newRequestID(), command.FromClaimTask(a), &a.Ttl
	}
	if a.GetWait() != 0 {
		p.ttl, *ttl = time.Duration(*ttl), min(*ttl, int64(unheardTTL))
	}
	return n.wait(ctx, c, a, p, mayPark, out)
}

// wait proposes c, of which a is the content, and waits if it gets a place. The frames of a goroutine that waits decide how much memory its client
// takes: from here on an outcome is handed down by its address, and not up by copies.
func (n *Node) wait(ctx context.Context, c *command.Command, a Queued, how *Policy, mayPark bool, out *locktable.Outcome) (*Parked, error) {
	if a.GetWait() == 0 {
		return nil, n.try(ctx, c, a, how, out)
	}
	key, ok := locktable.ParseKey(a.GetKey())
	if !ok {
		return nil, n.try(ctx, c, a, how, out) // and be refused as every other malformed key
	}
	if err := n.sendsAway(); err != nil {
		return nil, err
	}
	p, err := n.place(ctx, c, a, how, key, out)
	if p == nil {
		return nil, n.heard(ctx, a, how, out, err)
	}
	if how.Wait != nil {
		ctx = how.Wait()
	}
	if how.Placed != nil {
		how.Placed()
	}
	n.waiters.queued(p, p.placed.Now, n.fsm.view)
	if mayPark && n.isCrowded() {
		return &Parked{node: n, ctx: ctx, request: p}, nil
	}
	return nil, n.endWait(ctx, p, out)
}

// sendsAway returns ErrStopping if clients cannot wait here any more.
func (n *Node) sendsAway() error {
	select {
	case <-n.stopping:
		return ErrStopping
	default:
		return nil
	}
}

// endWait waits until p has an outcome, or has to go.
func (n *Node) endWait(ctx context.Context, p *waiter, out *locktable.Outcome) error {
	defer n.waiters.leave(p)
	err := n.awaitEnd(ctx, p, out)
	if ctx.Err() != nil {
		err = ctx.Err()
	}
	switch {
	case ctx.Err() != nil, err != nil && p.policy.NewKey:
		n.Abandon(p.a, p.policy)
	case p.policy.Poll > 0 && (err != nil || out.Code == locktable.Waiting):
		n.abandonLater(p.a, false)
	}
	return n.heard(ctx, p.a, &p.policy, out, err)
}

// place proposes c, and returns the request as it is parked if it has to wait; nil: it has not.
func (n *Node) place(ctx context.Context, c *command.Command, a Queued, how *Policy, key locktable.Key, out *locktable.Outcome) (p *waiter, err error) {
	asked := time.Now()
	park := func() {
		p = &waiter{key: key, requestID: a.GetRequestId(), task: c.GetClaimTask().GetName(), a: a, policy: *how, asked: asked, kept: asked}
		p.polled = p.stay() < 0 || p.stay() > n.grace()/2
		n.waiters.park(p)
	}
	if here := n.unlogged(); here != nil {
		one := [1]Proposal{{Command: c, Err: n.check(c)}}
		n.applyHere(here, one[:], func() { // nothing can pass it by before it is parked
			if one[0].Outcome.Code == locktable.Waiting {
				park()
			}
		})
		*out, err = one[0].Outcome, one[0].Err
	} else {
		park()
		if err = n.try(ctx, c, a, how, out); err != nil || out.Code != locktable.Waiting {
			n.waiters.leave(p)
			return nil, err
		}
	}
	if p != nil {
		p.placed = *out
	}
	return p, err
}

// awaitEnd waits for the end of the wait of p, or of its slice. A node to which the log does not come cannot learn of it, and sends the
// client away to one that can; its place stays for the grace, so that it finds it there.
func (n *Node) awaitEnd(ctx context.Context, p *waiter, out *locktable.Outcome) error {
	stay, sliced := p.stay(), p.isSliced()
	latest := stay
	if !sliced && stay > 0 { // cluster time ends the wait, but may go slower than this clock, and stands still as long as nobody leads
		latest += stay/clockAllowance + leaderPatience
	}
	over := p.hasStayed(latest)
	for {
		select {
		case o := <-p.ended:
			if o == nil {
				return cmp.Or(n.sendsAway(), errCutOff)
			}
			if !n.isSuperseded(p, o) {
				*out = *o
				return nil
			}
			soon := time.Since(p.asked) + supersededStay
			if stay >= 0 {
				soon = min(soon, stay)
			}
			stay, sliced, over = soon, true, p.hasStayed(soon)
		case <-over:
			if !sliced {
				return errCutOff
			}
			n.endSlice(p, out)
			return nil
		case <-n.stopping:
			return ErrStopping
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// errCutOff is told to a client that waits: its place may be there.
var errCutOff = fmt.Errorf("%w: this node has not heard what became of the wait", ErrUnknown)

// isCutOff tells whether nothing was applied for longer than an election takes. While somebody waits, a leader writes the clock every
// second; so a leader without a majority does not count as one, nor do repeated elections.
func (n *Node) isCutOff() bool {
	return n.clustered() && n.fsm.sinceApplied() > leaderPatience
}

func (n *Node) newRequestID() uint64 {
	for {
		if a := n.requestIDs.Add(1); a != 0 {
			return a
		}
	}
}

// grace is how long a place outlives its last request or poll.
func (n *Node) grace() time.Duration { return time.Duration(n.fsm.grace.Load()) }

// try proposes c. Whatever comes of it after the caller was told that it is unknown is taken back: the Abandon follows
// it in the log, and does nothing if the client has come back with its key before. A client that has announced to come back with
// its key gets the time for that.
func (n *Node) try(ctx context.Context, c *command.Command, a Queued, how *Policy, out *locktable.Outcome) (err error) {
	*out, err = n.propose(ctx, c)
	switch {
	case !errors.Is(err, ErrUnknown):
	case how.ComesBack():
		n.abandonLater(a, false)
	default:
		n.Abandon(a, *how)
	}
	return err
}

// keepPlaces polls for the parked clients, so that their places outlive the grace and nothing else does, and no grant does that is not
// fetched.
func (n *Node) keepPlaces() {
	for polled := time.Now(); ; {
		pause := n.grace() / 3
		timer := time.NewTimer(min(uncollectedPause, pause))
		select {
		case <-timer.C:
		case <-n.stop:
			timer.Stop()
			return
		}
		if now := time.Now(); now.Sub(polled) >= pause {
			ctx, cancel := context.WithTimeout(context.Background(), pause)
			n.pollPlaces(ctx)
			cancel()
			polled = now
		}
		n.abandonUncollected()
	}
}

func (n *Node) pollPlaces(ctx context.Context) {
	for _, c := range n.waiters.polls() {
		asked := time.Now()
		if _, err := n.propose(ctx, c); err != nil {
			n.config.Logger.Warn("places in queues were not polled", "error", err)
			return
		}
		n.waiters.keptSince(c.GetPoll().GetKeys(), asked)
	}
}
