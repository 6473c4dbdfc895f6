package node

import (
	"context"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// The goroutine of a client that waits takes 8 to 16 KiB for its stack. Where many wait, those who can go on in another one later give theirs
// back meanwhile.

// defaultCrowd is how many clients wait with a goroutine each: one that is there gets its grant some 30 µs sooner.
const defaultCrowd = 100

// isCrowded tells whether a request that comes to wait is postponed.
func (n *Node) isCrowded() bool {
	most := n.config.Crowd
	if most == 0 {
		most = defaultCrowd
	}
	return n.waiters.count.Load() > int64(most)
}

// Parked is the error of an Acquire that has come to wait, if its Policy allows that. The request goes on when its caller calls End.
type Parked struct {
	node    *Node
	ctx     context.Context //nolint:containedctx // of the wait
	request *waiter
	stops   []func() bool // what else wakes it
}

func (p *Parked) Error() string { return "the request waits" }

// Wake has f called, once and in a goroutine of its own, when End has something to do. It is called once.
func (p *Parked) Wake(f func()) {
	n, r := p.node, p.request
	wake := func() { n.waiters.wake(r) }
	p.stops = append(p.stops, context.AfterFunc(p.ctx, wake))
	stay, end := r.stay(), r.asked.Add(r.stay())
	if stay >= 0 { // should the end of a wait not be told, End sees to that
		p.stops = append(p.stops, time.AfterFunc(time.Until(end), wake).Stop)
	}
	n.waiters.sleep(r, f)
	// What has come before it slept has not woken it.
	if p.ctx.Err() != nil || stay >= 0 && time.Until(end) <= 0 || n.sendsAway() != nil {
		wake()
	}
}

// End returns the outcome, as Acquire would have. It waits for that if it was not woken.
func (p *Parked) End(out *locktable.Outcome) error {
	for _, stop := range p.stops {
		stop()
	}
	return p.node.endWait(p.ctx, p.request, out)
}

// tellCutOff sends away the clients that wait, while this node does not hear from a leader.
func (n *Node) tellCutOff() {
	check := time.NewTicker(contactCheck)
	defer check.Stop()
	for {
		select {
		case <-check.C:
		case <-n.stop:
			return
		}
		if n.isCutOff() {
			n.waiters.wakeAll()
		}
	}
}

// sleep has f called as soon as something has come for p.
func (w *waiters) sleep(p *waiter, f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	p.wake = f
	if len(p.ended) > 0 {
		p.wakeLocked()
	}
}

// wake ends the sleep of p, if it sleeps.
func (w *waiters) wake(p *waiter) {
	w.mu.Lock()
	defer w.mu.Unlock()
	p.wakeLocked()
}

// wakeAll has all that wait look why they cannot stay.
func (w *waiters) wakeAll() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, p := range w.byKey {
		for ; p != nil; p = p.next {
			p.end(nil)
		}
	}
}

func (p *waiter) wakeLocked() {
	if f := p.wake; f != nil {
		p.wake = nil
		go f()
	}
}
