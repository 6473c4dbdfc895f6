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

// keeper renews a hold, a session or a claim. As long as it believes in that, the program may rely on it. The belief ends before the server
// can give the lock to somebody else.
type keeper struct {
	client *Client
	what   fmt.Stringer // for the log
	ttl    time.Duration
	margin time.Duration
	// renew asks for a renewal, until the given moment at most, and passes the answer to use.
	renew func(ctx context.Context, until instant, use func(instant, *granted)) result
	// parent is the keeper of the session that this one lives by; nil if it has a lifetime of its own.
	parent *keeper

	values context.Context //nolint:containedctx // which ctx will have
	leaves atomic.Bool     // it is being handed over: if a renewal finds it gone, that is no loss

	mu      sync.Mutex // guards what follows
	until   instant    // the belief ends then
	renewed instant    // when the last acknowledged request was sent
	err     error      // why the belief has ended; nil before
	trouble error      // why the last renewal failed
	ask     Ask        // the last one that was passed on
	// confirmed: a renewal has shown the server that its grant has arrived.
	confirmed bool
	first     *time.Timer // begins run, which a short lease never needs; nil: parent renews
	timer     *time.Timer // ends the belief, once run has begun
	// children are renewed with this one, and end with it.
	children map[*keeper]struct{}

	// What most leases never need is nil until somebody asks for it.
	ctx    context.Context         //nolint:containedctx // what context returns
	cancel context.CancelCauseFunc // of ctx
	lost   chan struct{}
	asked  chan Ask      // capacity 1: the newest
	woken  chan struct{} // capacity 1: look at the clock
	over   chan struct{} // closed with the end of the belief, for run
	done   chan struct{} // closed when run has ended
}

// Each lifetime counts for one part in driftPart less, since the clocks of server and client may run at different rates.
const driftPart = 100

// newKeeper makes a keeper that is not started. Its context has the values of ctx, but does not end with it.
func (c *Client) newKeeper(ctx context.Context, what fmt.Stringer) *keeper {
	return &keeper{client: c, what: what, values: ctx}
}

// context returns a context that ends with the belief.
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

// loss returns a channel that is closed when the belief ends, unless the program has ended it.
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

// asks returns the channel with requests to the holder.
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

// marginOf is the margin for a lifetime.
func (c *Client) marginOf(ttl time.Duration) time.Duration {
	if c.config.margin >= 0 {
		return c.config.margin
	}
	return min(ttl/20, 500*time.Millisecond)
}

// bound returns until when the program may rely on g, the answer to a request that was sent at that moment.
func (k *keeper) bound(sent instant, g *granted) instant {
	left := g.ExpiresIn.duration()
	return sent.add(left - left/driftPart - k.margin)
}

// acknowledge takes over an answer of the server, before the keeper is started.
func (k *keeper) acknowledge(sent instant, g *granted) {
	k.ttl = g.TTL.duration()
	k.margin = k.client.marginOf(k.ttl)
	k.until, k.renewed = k.bound(sent, g), sent
}

// start begins to renew. It returns false if the lifetime is over already, or the client closed.
func (k *keeper) start() bool {
	left := k.until.sub(k.client.clock.now())
	if left <= 0 || !k.client.hold(k) {
		return false
	}
	k.client.running.add() // until run has ended
	pause := k.untilRenewal()
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.err != nil { // the client was closed in this moment
		k.client.running.done()
		return true
	}
	k.first = time.AfterFunc(min(pause, left), k.run)
	return true
}

// startUnder lets parent renew k, too. It returns false if parent has ended.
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

// expire ends the belief when its time is over.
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

var errNotRenewed = errors.New("it was not renewed in time")

// believed returns nil if the program can rely on k at this moment. It looks at the clock itself, since a timer can be late.
func (k *keeper) believed() error {
	if k.parent != nil {
		// The end of parent ends k, too, but another goroutine may still be on its way to do so.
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

// remaining is for how long the program can rely on k.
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

// finish ends the belief permanently. Only the first call counts, and it alone returns true.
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
		k.client.log.Warn("a lease is lost", "lease", k.what.String(), "error", why)
	}
	return true
}

// wake makes the keeper look at the clock, and renew.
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

// wait returns when run has ended. It is called after finish.
func (k *keeper) wait() {
	k.mu.Lock()
	done := k.done
	k.mu.Unlock()
	if done != nil {
		<-done
	}
}

// isRenewed reports whether run has begun.
func (k *keeper) isRenewed() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.done != nil
}

// run renews, first at once, until the belief ends.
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

// beginRun makes what run needs, unless the belief has ended already.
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

// firstRenewal is when a lease is renewed for the first time at the latest. A server that is not sure that its answer arrived takes a
// grant back after 15 s, unless it hears of the key again; that must not wait for a third of a long ttl.
const firstRenewal = 10 * time.Second

// untilRenewal is how long to wait before the next renewal: a third of the ttl after the last one was sent, up to a tenth of
// that less, so that leases that were taken together are not renewed together for ever.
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
		// The renewal failed, but not for lack of time. There is time for another try before the belief ends.
		next = max(k.until.sub(now)/8, minPause)
	}
	return max(next, minPause)
}

// renewOnce renews, on whatever endpoint answers, or ends the belief.
func (k *keeper) renewOnce(ctx context.Context) {
	k.mu.Lock()
	until := k.until
	k.mu.Unlock()
	res := k.renew(ctx, until, k.extend)
	switch {
	case res.answer != nil: // extend has it
	case res.err == nil && res.problem.Is(ErrLost) && !k.leaves.Load():
		k.finish(both(ErrLost, res.problem))
	default:
		k.mu.Lock()
		k.trouble = res.fault()
		k.mu.Unlock()
	}
}

// extend takes over the answer to a renewal. An answer older than the newest one changes nothing, and no answer brings back what is lost.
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

// passOn passes a request on to the holder, if there is one.
func (k *keeper) passOn(asked *askedFor) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.passOnLocked(asked)
}

// passOnLocked passes each request on once.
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
	case <-asks: // not read yet; the newest counts
	default:
	}
	asks <- a
}

// When the caller gets a new lease, at least one part in freshPart of its lifetime is left. If it is less, the lease is renewed first, up
// to freshenings times.
const (
	freshPart   = 2
	freshenings = 3
)

var errTooSlow = errors.New("the servers take too long to answer for so short a ttl")

// freshen renews a new grant until enough of its lifetime is left for the caller. The lifetime counts from when the request was sent, which
// may be long ago. The caller does not know of the grant yet, so each renewal may begin a new belief.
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

// begin freshens and starts k. After an error the caller gets nothing, and the grant has to be released.
func (k *keeper) begin(ctx context.Context) error {
	if k.margin*3 > k.ttl { // more than half has to be left for a new lease
		return reject("a margin of %v leaves nothing of a ttl of %v", k.margin, k.ttl)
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
