package client

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"
)

// renewer keeps a lease, a session or a task claim alive, and decides whether it is still valid.
// Its invariants are:
//
//   - Validity ends before the server can grant the lock to another client. The deadline counts
//     from when a request was sent, not from when its response arrived, less a drift allowance and
//     the margin.
//   - Once validity has ended, it never resumes, even if a late renewal succeeds.
//   - validate reads the clock itself, so a late timer cannot make an expired lease look valid.
//
// The goroutine that renews starts only when the first renewal is due, so a short lease costs a
// single timer.
type renewer struct {
	client *Client
	what   fmt.Stringer // names the lease in log messages
	ttl    time.Duration
	margin time.Duration
	// maxHold, unless it is 0, ends validity that long after start.
	maxHold time.Duration
	started instant
	// renew sends a renewal, retrying until the given instant, and passes the response to use.
	renew func(ctx context.Context, until instant, use func(instant, *granted)) result
	// parent is the renewer of the session that this lease belongs to, or nil.
	parent *renewer

	values context.Context //nolint:containedctx // supplies the values of ctx
	// a handover is in progress, so a renewal that finds the lease gone is no loss
	handingOver atomic.Bool

	mu      sync.Mutex // guards the fields below
	until   instant    // the deadline, when validity ends
	renewed instant    // when the last acknowledged request was sent
	err     error      // why validity has ended; nil while valid
	failure error      // why the last renewal failed
	ask     Ask        // the last release request that was delivered
	// confirmed means that a renewal has shown the server that the client received the grant.
	confirmed bool
	first     *time.Timer // starts run; nil if parent does the renewing
	timer     *time.Timer // fires at the deadline, once run has started
	// children are the leases of a session. They are renewed with it and end with it.
	children map[*renewer]struct{}

	// The fields below are created on first use, because most leases never need them.
	ctx    context.Context         //nolint:containedctx // the result of context
	cancel context.CancelCauseFunc // cancels ctx
	lost   chan struct{}
	asked  chan Ask      // capacity 1; holds the newest release request
	woken  chan struct{} // capacity 1; makes run renew now
	over   chan struct{} // closed when validity ends, to stop run
	done   chan struct{} // closed when run has returned
}

// driftDivisor shortens each TTL by 1%, because the clocks of client and server may run at
// different rates.
const driftDivisor = 100

// newRenewer returns a renewer that is not yet started. Its context inherits the values of ctx, but
// not its cancellation.
func (c *Client) newRenewer(ctx context.Context, what fmt.Stringer) *renewer {
	return &renewer{client: c, what: what, values: ctx}
}

// context returns a context that is cancelled when validity ends.
func (r *renewer) context() context.Context {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ctx == nil {
		r.ctx, r.cancel = context.WithCancelCause(context.WithoutCancel(r.values))
		if r.err != nil {
			r.cancel(r.err)
		}
	}
	return r.ctx
}

// loss returns a channel that is closed when validity ends for any reason other than a release.
func (r *renewer) loss() <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.lost == nil {
		r.lost = make(chan struct{})
		if r.err != nil && !errors.Is(r.err, ErrReleased) {
			close(r.lost)
		}
	}
	return r.lost
}

// asks returns the channel of release requests.
func (r *renewer) asks() <-chan Ask {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.asksLocked()
}

func (r *renewer) asksLocked() chan Ask {
	if r.asked == nil {
		r.asked = make(chan Ask, 1)
	}
	return r.asked
}

// marginOf returns the safety margin for a TTL.
func (c *Client) marginOf(ttl time.Duration) time.Duration {
	if c.config.margin >= 0 {
		return c.config.margin
	}
	return min(ttl/20, 500*time.Millisecond)
}

// deadline returns until when g is valid. g is the response to a request sent at the given instant.
func (r *renewer) deadline(sent instant, g *granted) instant {
	left := g.ExpiresIn.duration()
	return sent.add(left - left/driftDivisor - r.margin)
}

// acknowledge adopts the TTL and deadline of a response. It must be called before start.
func (r *renewer) acknowledge(sent instant, g *granted) {
	r.ttl = g.TTL.duration()
	r.margin = r.client.marginOf(r.ttl)
	r.until, r.renewed = r.deadline(sent, g), sent
}

// start schedules the first renewal. It returns false if the deadline has passed or the client is
// closed.
func (r *renewer) start() bool {
	r.started = r.client.clock.now()
	r.until = r.limited(r.until)
	left := r.until.sub(r.started)
	if left <= 0 || !r.client.register(r) {
		return false
	}
	r.client.running.add() // until run returns, or finish stops the timer
	pause := r.untilRenewal()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.err != nil { // the client was closed just now
		r.client.running.done()
		return true
	}
	r.first = time.AfterFunc(min(pause, left), r.run)
	return true
}

// limited returns the deadline, or the end of the maximum holding time if that is earlier.
func (r *renewer) limited(deadline instant) instant {
	if r.maxHold > 0 && deadline.sub(r.started) > r.maxHold {
		return r.started.add(r.maxHold)
	}
	return deadline
}

// startUnder makes r a child of parent. It returns false if parent is no longer valid.
func (r *renewer) startUnder(parent *renewer) bool {
	r.parent = parent
	parent.mu.Lock()
	defer parent.mu.Unlock()
	if parent.err != nil {
		return false
	}
	if parent.children == nil {
		parent.children = map[*renewer]struct{}{}
	}
	parent.children[r] = struct{}{}
	return true
}

// expire ends validity if the deadline has passed.
func (r *renewer) expire() {
	r.mu.Lock()
	left := r.until.sub(r.client.clock.now())
	if r.err == nil && left > 0 {
		if r.timer != nil {
			r.timer.Reset(left)
		}
		r.mu.Unlock()
		return
	}
	why := both(errNotRenewed, r.failure)
	if r.maxHold > 0 && r.until.sub(r.started) == r.maxHold {
		why = fmt.Errorf("%w of %v", errMaxHold, r.maxHold)
	}
	r.mu.Unlock()
	r.finish(both(ErrLost, why))
}

var (
	errNotRenewed = errors.New("no renewal succeeded before the deadline")
	errMaxHold    = errors.New("it has reached its maximum holding time (MaxHold)")
)

// validate returns nil if r is valid right now. It reads the clock, because timers can fire late.
func (r *renewer) validate() error {
	if r.parent != nil {
		// Finishing the parent also finishes r, but another goroutine may be halfway through that.
		if err := r.parent.validate(); err != nil {
			r.finish(err)
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		return r.err
	}
	r.mu.Lock()
	err, late := r.err, r.client.clock.now() >= r.until
	r.mu.Unlock()
	if err != nil || !late {
		return err
	}
	r.expire()
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.err
}

// remaining returns the time until the deadline, or 0 if r is no longer valid.
func (r *renewer) remaining() time.Duration {
	if r.validate() != nil {
		return 0
	}
	if r.parent != nil {
		return r.parent.remaining()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return max(r.until.sub(r.client.clock.now()), 0)
}

// finish ends validity permanently. Only the first call has an effect and returns true.
func (r *renewer) finish(why error) bool {
	r.mu.Lock()
	if r.err != nil {
		r.mu.Unlock()
		return false
	}
	r.err = why
	if r.timer != nil {
		r.timer.Stop()
	}
	if r.first != nil && r.first.Stop() {
		r.client.running.done()
	}
	if r.over != nil {
		close(r.over)
	}
	lost := !errors.Is(why, ErrReleased)
	if lost && r.lost != nil {
		close(r.lost)
	}
	children, cancel := r.children, r.cancel
	r.children = nil
	r.mu.Unlock()
	for child := range children {
		child.finish(why)
	}
	if r.parent != nil {
		r.parent.mu.Lock()
		delete(r.parent.children, r)
		r.parent.mu.Unlock()
	} else {
		r.client.unregister(r)
	}
	if cancel != nil {
		cancel(why)
	}
	if errors.Is(why, ErrLost) {
		r.client.log.Warn("doubledutch client: lease lost", "lease", r.what.String(), "error", why)
	}
	return true
}

// wake makes r check its deadline and renew immediately.
func (r *renewer) wake() {
	_ = r.validate()
	r.mu.Lock()
	begins, woken := r.first != nil && r.first.Stop(), r.woken
	r.mu.Unlock()
	if begins {
		go r.run()
		return
	}
	select {
	case woken <- struct{}{}:
	default:
	}
}

// wait blocks until run has returned. It must be called after finish.
func (r *renewer) wait() {
	r.mu.Lock()
	done := r.done
	r.mu.Unlock()
	if done != nil {
		<-done
	}
}

// isRunning reports whether run has started.
func (r *renewer) isRunning() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.done != nil
}

// run renews immediately, and then periodically until validity ends.
func (r *renewer) run() {
	defer r.client.running.done()
	if !r.beginRun() {
		return
	}
	defer close(r.done)
	ctx, cancel := context.WithCancel(r.client.ctx)
	defer cancel()
	stop := context.AfterFunc(r.context(), cancel)
	defer stop()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-r.over:
			return
		case <-timer.C:
		case <-r.woken:
		}
		r.renewOnce(ctx)
		timer.Reset(r.untilRenewal())
	}
}

// beginRun creates the channels and the timer for run. It returns false if validity has ended.
func (r *renewer) beginRun() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.err != nil {
		return false
	}
	r.woken, r.over, r.done = make(chan struct{}, 1), make(chan struct{}), make(chan struct{})
	r.timer = time.AfterFunc(r.until.sub(r.client.clock.now()), r.expire)
	return true
}

// firstRenewal is the latest time for a lease's first renewal. Servers below cluster version 8 may
// revoke a grant whose lock key is not used again within 15 s, and a third of a long TTL would be
// too late for them.
const firstRenewal = 10 * time.Second

// untilRenewal returns the delay until the next renewal, which is due a third of the TTL after the
// last one was sent. Up to 10% of jitter is subtracted, so that leases that were acquired together
// drift apart.
func (r *renewer) untilRenewal() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	pause := r.ttl / 3
	if !r.confirmed {
		pause = min(pause, firstRenewal)
	}
	pause -= time.Duration(rand.Int64N(int64(pause)/10 + 1))
	now := r.client.clock.now()
	next := r.renewed.add(pause).sub(now)
	if r.failure != nil {
		// The last renewal failed before the deadline, so there is time for another try.
		next = max(r.until.sub(now)/8, minPause)
	}
	return max(next, minPause)
}

// renewOnce renews through any endpoint. It ends validity if the server says that the lease is
// gone.
func (r *renewer) renewOnce(ctx context.Context) {
	if r.validate() != nil {
		return
	}
	r.mu.Lock()
	until := r.until
	r.mu.Unlock()
	res := r.renew(ctx, until, r.extend)
	switch {
	case res.response != nil: // extend has handled the response
	case res.err == nil && res.problem.Is(ErrLost) && !r.handingOver.Load():
		r.finish(both(ErrLost, res.problem))
	default:
		r.mu.Lock()
		r.failure = res.asError()
		r.mu.Unlock()
	}
}

// extend applies the response to a renewal. An older response never moves the deadline back, and no
// response revives an expired lease.
func (r *renewer) extend(sent instant, g *granted) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.err != nil || r.client.clock.now() >= r.until {
		return
	}
	r.failure, r.confirmed = nil, true
	r.until = max(r.until, r.limited(r.deadline(sent, g)))
	r.renewed = max(r.renewed, sent)
	if r.timer != nil {
		r.timer.Reset(r.until.sub(r.client.clock.now()))
	}
	r.deliverAskLocked(g.Asked)
}

// deliverAsk passes a release request to the application. asked may be nil.
func (r *renewer) deliverAsk(asked *askJSON) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.deliverAskLocked(asked)
}

// deliverAskLocked delivers each distinct release request once.
func (r *renewer) deliverAskLocked(asked *askJSON) {
	if asked == nil {
		return
	}
	a := asked.ask()
	if a.Since.Equal(r.ask.Since) && a.Owner == r.ask.Owner && a.Reason == r.ask.Reason {
		return
	}
	r.ask = a
	asks := r.asksLocked()
	select {
	case <-asks: // drop an unread request in favour of the newer one
	default:
	}
	asks <- a
}

// A new lease has at least 1/minLeftDivisor of its TTL left when the caller gets it. If it has
// less, it is renewed first, up to maxRefreshes times.
const (
	minLeftDivisor = 2
	maxRefreshes   = 3
)

var errTooSlow = errors.New("the servers respond too slowly for this TTL; use a longer TTL")

// refresh renews a new grant until enough of its TTL is left. The TTL counts from when the request
// was sent, which may be long ago. The caller has not seen the grant yet, so it is safe to renew it
// even after its deadline.
func (r *renewer) refresh(ctx context.Context) error {
	for range maxRefreshes {
		now := r.client.clock.now()
		if r.until.sub(now) >= r.ttl/minLeftDivisor {
			return nil
		}
		if res := r.renew(ctx, now.add(r.ttl), r.acknowledge); res.response == nil {
			return res.asError()
		}
	}
	if r.until.sub(r.client.clock.now()) >= r.ttl/minLeftDivisor {
		return nil
	}
	return both(ErrUnavailable, errTooSlow)
}

// begin refreshes and starts r. If it fails, the caller must release the grant.
func (r *renewer) begin(ctx context.Context) error {
	if r.margin*3 > r.ttl { // a new lease must have more than half of its TTL left
		return reject("the margin of %v is more than a third of the TTL of %v; lower the margin or raise the TTL", r.margin, r.ttl)
	}
	if err := r.refresh(ctx); err != nil {
		return err
	}
	if r.start() {
		return nil
	}
	if r.client.closing.Err() != nil {
		return ErrClosed
	}
	return both(ErrUnavailable, errTooSlow)
}
