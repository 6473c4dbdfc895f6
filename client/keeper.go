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
type keeper struct {
	client *Client
	what   fmt.Stringer // names the lease in log messages
	ttl    time.Duration
	margin time.Duration
	// renew sends a renewal, retrying until the given instant, and passes the response to use.
	renew func(ctx context.Context, until instant, use func(instant, *granted)) result
	// parent is the renewer of the session that this lease belongs to, or nil.
	parent *keeper

	values context.Context //nolint:containedctx // which ctx will have
	// a handover is in progress, so a renewal that finds the lease gone is no loss
	leaves atomic.Bool

	mu      sync.Mutex // guards the fields below
	until   instant    // the deadline, when validity ends
	renewed instant    // when the last acknowledged request was sent
	err     error      // why validity has ended; nil while valid
	trouble error      // why the last renewal failed
	ask     Ask        // the last release request that was delivered
	// confirmed means that a renewal has shown the server that the client received the grant.
	confirmed bool
	first     *time.Timer // starts run; nil if parent does the renewing
	timer     *time.Timer // fires at the deadline, once run has started
	// children are the leases of a session. They are renewed with it and end with it.
	children map[*keeper]struct{}

	// The fields below are created on first use, because most leases never need them.
	ctx    context.Context         //nolint:containedctx // what context returns
	cancel context.CancelCauseFunc // cancels ctx
	lost   chan struct{}
	asked  chan Ask      // capacity 1; holds the newest release request
	woken  chan struct{} // capacity 1; makes run renew now
	over   chan struct{} // closed when validity ends, to stop run
	done   chan struct{} // closed when run has returned
}

// driftDivisor shortens each TTL by 1%, because the clocks of client and server may run at
// different rates.
const driftPart = 100

// newRenewer returns a renewer that is not yet started. Its context inherits the values of ctx, but
// not its cancellation.
func (c *Client) newKeeper(ctx context.Context, what fmt.Stringer) *keeper {
	return &keeper{client: c, what: what, values: ctx}
}

// context returns a context that is cancelled when validity ends.
func (k *keeper) context() context.Context {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.ctx == nil {
		k.ctx, k.cancel = context.WithCancelCause(context.WithoutCancel(k.values))
		if k.err != nil {
			k.cancel(k.err)
		}
	}
	return k.ctx
}

// loss returns a channel that is closed when validity ends for any reason other than a release.
func (k *keeper) loss() <-chan struct{} {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.lost == nil {
		k.lost = make(chan struct{})
		if k.err != nil && !errors.Is(k.err, ErrReleased) {
			close(k.lost)
		}
	}
	return k.lost
}

// asks returns the channel of release requests.
func (k *keeper) asks() <-chan Ask {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.asksLocked()
}

func (k *keeper) asksLocked() chan Ask {
	if k.asked == nil {
		k.asked = make(chan Ask, 1)
	}
	return k.asked
}

// marginOf returns the safety margin for a TTL.
func (c *Client) marginOf(ttl time.Duration) time.Duration {
	if c.config.margin >= 0 {
		return c.config.margin
	}
	return min(ttl/20, 500*time.Millisecond)
}

// deadline returns until when g is valid. g is the response to a request sent at the given instant.
func (k *keeper) bound(sent instant, g *granted) instant {
	left := g.ExpiresIn.duration()
	return sent.add(left - left/driftPart - k.margin)
}

// acknowledge adopts the TTL and deadline of a response. It must be called before start.
func (k *keeper) acknowledge(sent instant, g *granted) {
	k.ttl = g.TTL.duration()
	k.margin = k.client.marginOf(k.ttl)
	k.until, k.renewed = k.bound(sent, g), sent
}

// start schedules the first renewal. It returns false if the deadline has passed or the client is
// closed.
func (k *keeper) start() bool {
	left := k.until.sub(k.client.clock.now())
	if left <= 0 || !k.client.hold(k) {
		return false
	}
	k.client.running.add() // until run returns, or finish stops the timer
	pause := k.untilRenewal()
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.err != nil { // the client was closed just now
		k.client.running.done()
		return true
	}
	k.first = time.AfterFunc(min(pause, left), k.run)
	return true
}

// startUnder makes k a child of parent. It returns false if parent is no longer valid.
func (k *keeper) startUnder(parent *keeper) bool {
	k.parent = parent
	parent.mu.Lock()
	defer parent.mu.Unlock()
	if parent.err != nil {
		return false
	}
	if parent.children == nil {
		parent.children = map[*keeper]struct{}{}
	}
	parent.children[k] = struct{}{}
	return true
}

// expire ends validity if the deadline has passed.
func (k *keeper) expire() {
	k.mu.Lock()
	left := k.until.sub(k.client.clock.now())
	if k.err == nil && left > 0 {
		if k.timer != nil {
			k.timer.Reset(left)
		}
		k.mu.Unlock()
		return
	}
	trouble := k.trouble
	k.mu.Unlock()
	k.finish(both(ErrLost, both(errNotRenewed, trouble)))
}

var errNotRenewed = errors.New("no renewal succeeded before the deadline")

// validate returns nil if k is valid right now. It reads the clock, because timers can fire late.
func (k *keeper) believed() error {
	if k.parent != nil {
		// Finishing the parent also finishes k, but another goroutine may be halfway through that.
		if err := k.parent.believed(); err != nil {
			k.finish(err)
		}
		k.mu.Lock()
		defer k.mu.Unlock()
		return k.err
	}
	k.mu.Lock()
	err, late := k.err, k.client.clock.now() >= k.until
	k.mu.Unlock()
	if err != nil || !late {
		return err
	}
	k.expire()
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.err
}

// remaining returns the time until the deadline, or 0 if k is no longer valid.
func (k *keeper) remaining() time.Duration {
	if k.believed() != nil {
		return 0
	}
	if k.parent != nil {
		return k.parent.remaining()
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	return max(k.until.sub(k.client.clock.now()), 0)
}

// finish ends validity permanently. Only the first call has an effect and returns true.
func (k *keeper) finish(why error) bool {
	k.mu.Lock()
	if k.err != nil {
		k.mu.Unlock()
		return false
	}
	k.err = why
	if k.timer != nil {
		k.timer.Stop()
	}
	if k.first != nil && k.first.Stop() {
		k.client.running.done()
	}
	if k.over != nil {
		close(k.over)
	}
	lost := !errors.Is(why, ErrReleased)
	if lost && k.lost != nil {
		close(k.lost)
	}
	children, cancel := k.children, k.cancel
	k.children = nil
	k.mu.Unlock()
	for child := range children {
		child.finish(why)
	}
	if k.parent != nil {
		k.parent.mu.Lock()
		delete(k.parent.children, k)
		k.parent.mu.Unlock()
	} else {
		k.client.letGo(k)
	}
	if cancel != nil {
		cancel(why)
	}
	if errors.Is(why, ErrLost) {
		k.client.log.Warn("doubledutch client: lease lost", "lease", k.what.String(), "error", why)
	}
	return true
}

// wake makes k check its deadline and renew immediately.
func (k *keeper) wake() {
	_ = k.believed()
	k.mu.Lock()
	begins, woken := k.first != nil && k.first.Stop(), k.woken
	k.mu.Unlock()
	if begins {
		go k.run()
		return
	}
	select {
	case woken <- struct{}{}:
	default:
	}
}

// wait blocks until run has returned. It must be called after finish.
func (k *keeper) wait() {
	k.mu.Lock()
	done := k.done
	k.mu.Unlock()
	if done != nil {
		<-done
	}
}

// isRunning reports whether run has started.
func (k *keeper) isRenewed() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.done != nil
}

// run renews immediately, and then periodically until validity ends.
func (k *keeper) run() {
	defer k.client.running.done()
	if !k.beginRun() {
		return
	}
	defer close(k.done)
	ctx, cancel := context.WithCancel(k.client.ctx)
	defer cancel()
	stop := context.AfterFunc(k.context(), cancel)
	defer stop()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-k.over:
			return
		case <-timer.C:
		case <-k.woken:
		}
		k.renewOnce(ctx)
		timer.Reset(k.untilRenewal())
	}
}

// beginRun creates the channels and the timer for run. It returns false if validity has ended.
func (k *keeper) beginRun() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.err != nil {
		return false
	}
	k.woken, k.over, k.done = make(chan struct{}, 1), make(chan struct{}), make(chan struct{})
	k.timer = time.AfterFunc(k.until.sub(k.client.clock.now()), k.expire)
	return true
}

// firstRenewal is the latest time for a lease's first renewal. A server that is unsure whether its
// grant was delivered revokes it after 15 s unless the lock key is used again, and a third of a
// long TTL would be too late for that.
const firstRenewal = 10 * time.Second

// untilRenewal returns the delay until the next renewal, which is due a third of the TTL after the
// last one was sent. Up to 10% of jitter is subtracted, so that leases that were acquired together
// drift apart.
func (k *keeper) untilRenewal() time.Duration {
	k.mu.Lock()
	defer k.mu.Unlock()
	pause := k.ttl / 3
	if !k.confirmed {
		pause = min(pause, firstRenewal)
	}
	pause -= time.Duration(rand.Int64N(int64(pause)/10 + 1))
	now := k.client.clock.now()
	next := k.renewed.add(pause).sub(now)
	if k.trouble != nil {
		// The last renewal failed before the deadline, so there is time for another try.
		next = max(k.until.sub(now)/8, minPause)
	}
	return max(next, minPause)
}

// renewOnce renews through any endpoint. It ends validity if the server says that the lease is
// gone.
func (k *keeper) renewOnce(ctx context.Context) {
	k.mu.Lock()
	until := k.until
	k.mu.Unlock()
	res := k.renew(ctx, until, k.extend)
	switch {
	case res.answer != nil: // extend has handled the response
	case res.err == nil && res.problem.Is(ErrLost) && !k.leaves.Load():
		k.finish(both(ErrLost, res.problem))
	default:
		k.mu.Lock()
		k.trouble = res.fault()
		k.mu.Unlock()
	}
}

// extend applies the response to a renewal. An older response never moves the deadline back, and no
// response revives an expired lease.
func (k *keeper) extend(sent instant, g *granted) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.err != nil || k.client.clock.now() >= k.until {
		return
	}
	k.trouble, k.confirmed = nil, true
	k.until = max(k.until, k.bound(sent, g))
	k.renewed = max(k.renewed, sent)
	if k.timer != nil {
		k.timer.Reset(k.until.sub(k.client.clock.now()))
	}
	k.passOnLocked(g.Asked)
}

// deliverAsk passes a release request to the application. asked may be nil.
func (k *keeper) passOn(asked *askedFor) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.passOnLocked(asked)
}

// deliverAskLocked delivers each distinct release request once.
func (k *keeper) passOnLocked(asked *askedFor) {
	if asked == nil {
		return
	}
	a := asked.ask()
	if a.Since.Equal(k.ask.Since) && a.Owner == k.ask.Owner && a.Reason == k.ask.Reason {
		return
	}
	k.ask = a
	asks := k.asksLocked()
	select {
	case <-asks: // drop an unread request in favour of the newer one
	default:
	}
	asks <- a
}

// A new lease has at least 1/minLeftDivisor of its TTL left when the caller gets it. If it has
// less, it is renewed first, up to maxRefreshes times.
const (
	freshPart   = 2
	freshenings = 3
)

var errTooSlow = errors.New("the servers respond too slowly for this TTL; use a longer TTL")

// refresh renews a new grant until enough of its TTL is left. The TTL counts from when the request
// was sent, which may be long ago. The caller has not seen the grant yet, so it is safe to renew it
// even after its deadline.
func (k *keeper) freshen(ctx context.Context) error {
	for range freshenings {
		now := k.client.clock.now()
		if k.until.sub(now) >= k.ttl/freshPart {
			return nil
		}
		if res := k.renew(ctx, now.add(k.ttl), k.acknowledge); res.answer == nil {
			return res.fault()
		}
	}
	if k.until.sub(k.client.clock.now()) >= k.ttl/freshPart {
		return nil
	}
	return both(ErrUnavailable, errTooSlow)
}

// begin refreshes and starts k. If it fails, the caller must release the grant.
func (k *keeper) begin(ctx context.Context) error {
	if k.margin*3 > k.ttl { // a new lease must have more than half of its TTL left
		return reject("the margin of %v is more than a third of the TTL of %v; lower the margin or raise the TTL", k.margin, k.ttl)
	}
	if err := k.freshen(ctx); err != nil {
		return err
	}
	if k.start() {
		return nil
	}
	if k.client.ending.Err() != nil {
		return ErrClosed
	}
	return both(ErrUnavailable, errTooSlow)
}
