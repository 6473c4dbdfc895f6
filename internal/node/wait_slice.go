package node

import (
	"context"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// Policy says how a request waits, and what becomes of what it got when its client may not have learnt of it. With the zero value it waits to
// the end of its wait, for a client that has chosen the key.
type Policy struct {
	// The client does not know the key yet, so that nothing may be left behind under it when the client is not told.
	NewKey bool
	// Instead of waiting, Acquire may return a *Postponed. Then the wait goes on when the caller wants, in any goroutine.
	Parks bool
	// When the request has waited for so long without an end, its outcome is Waiting, as the place stands then: Now is the present,
	// Deadline how long the place stays at least without another request, and Holder.Waiters is the length of the queue. The client
	// comes back for the rest of its wait. Until then the place stays, and so does a grant that comes meanwhile; of a client that does
	// not come back, the place ends with its grace, and a grant some seconds later. 0: the request waits to the end.
	Poll time.Duration
	// Placed, if it is not nil, is called when the request got a place in the queue, before it waits. Most requests get what they ask for at
	// once, and need nothing that a wait does.
	Placed func()
	// Wait, if it is not nil, is called at that moment as well, and returns the context of the wait. To doors the desk is the one that sets it.
	Wait func() context.Context

	ttl time.Duration // that the client of a request that may wait has asked for; see unheardTTL
}

// ComesBack tells whether the client knows the key and has said that it comes back with it: neither the end of its connection nor an outcome
// that is not known gives up the place, or the grant, as long as it may still come.
func (p *Policy) ComesBack() bool { return p.Poll > 0 && !p.NewKey }

// A request whose place went over to another one with the same key stays for so long at most. Were it answered at once, two clients
// that share a key by mistake would send each other away without a pause.
const supersededStay = time.Second

// isSliced tells whether p is to be answered before its wait ends.
func (p *waiter) isSliced() bool {
	wait := time.Duration(p.a.GetWait())
	return p.policy.Poll > 0 && (wait < 0 || p.policy.Poll < wait)
}

// stay is how long p is parked at most; negative: without end.
func (p *waiter) stay() time.Duration {
	if p.isSliced() {
		return p.policy.Poll
	}
	return time.Duration(p.a.GetWait())
}

// hasStayed returns what is ready when p has been there for so long; negative: it never is.
func (p *waiter) hasStayed(d time.Duration) <-chan time.Time {
	if d < 0 {
		return nil
	}
	return time.After(d - time.Since(p.asked))
}

// isSuperseded tells whether o, by which p is told that its place is lost, may mean that another request with its key has it now:
// that request may be an earlier one of the same client, which has come late. A table that lags behind may still have a place
// that is lost.
func (n *Node) isSuperseded(p *waiter, o *locktable.Outcome) (known bool) {
	if p.policy.Poll == 0 || o.Code != locktable.Cancelled {
		return false
	}
	n.fsm.view(func(t *locktable.Table) { _, known = p.in(t) })
	p.lost = o
	return known
}

// endSlice sets o to how the place of p stands, or to its end, should that have come in the same moment.
func (n *Node) endSlice(p *waiter, o *locktable.Outcome) {
	select {
	case end := <-p.ended:
		if end != nil && !n.isSuperseded(p, end) {
			*o = *end
			return
		}
	default:
	}
	lost := false
	*o = p.placed
	n.fsm.view(func(t *locktable.Table) {
		o.Now = max(o.Now, t.Now())
		if task := p.taskIn(t); task != nil {
			o.Task = task
		}
		i, known := p.in(t)
		lost = !known && p.lost != nil
		if !known || i.Held {
			return // this node has not heard of the place yet, or it went over to another request, and was granted
		}
		o.Position, o.Expected, o.Waited = i.Position, i.Expected, o.Now.Sub(i.Since)
		o.Holder = &locktable.Holder{Waiters: longestQueue(t, &i)}
	})
	if lost {
		*o = *p.lost
		return
	}
	if o.Holder == nil {
		o.Holder = &locktable.Holder{Waiters: o.Position}
	}
	o.Deadline = o.Now.Add(n.keptFor(p))
}

// longestQueue is how many wait in the queue of the lock of a key, of several in the longest.
func longestQueue(t *locktable.Table, k *locktable.KeyInfo) (most int) {
	names := k.Names
	if len(names) == 0 {
		names = []string{k.Lock}
	}
	for _, name := range names {
		l, _ := t.Lock(name, 0)
		most = max(most, l.NumWaiters)
	}
	return most
}

// keptFor is how long the place of p stays, at least, if nobody asks for it again: until its grace or its wait ends.
func (n *Node) keptFor(p *waiter) time.Duration {
	d := n.grace() - n.waiters.lastKept(p)
	if wait := time.Duration(p.a.GetWait()); wait > 0 {
		d = min(d, wait-time.Since(p.asked))
	}
	return max(d, 0)
}
