package node

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// What becomes of a grant that its client may not have heard of depends on who is left to see to it:
//   - Its client has gone, or the answer cannot have arrived: the node takes it back at once.
//   - Its client has said that it comes back with its key: the node takes it back when the time for that is over.
//   - The node itself is gone: the grant has a short lifetime until it was heard of.
//
// Places in queues end in the same ways, and by themselves when nobody asks for them any more.

// hungUpGrace is how long a client may take to come back after its connection has ended: most such clients are dead, and others wait behind them.
// Those that were sent away, or whose node has failed, have the whole grace.
const hungUpGrace = 4 * time.Second

const (
	// Between two looks for clients that have not come back.
	uncollectedPause = 500 * time.Millisecond
	// How long it is tried to take back what could not be delivered.
	abandonPatience = time.Minute
)

// unheardTTL is how long a grant after a wait lasts at most until the client's node has heard of it, and only then for as long as the client has
// asked. A place outlasts for a while the node at which its client waits, so that the client can come back for it. If none does, nobody else
// would give the grant back.
const unheardTTL = time.Minute

// uncollected knows of the clients that have left and were to come back with their keys. A place that nobody comes back for ends with
// the grace, by the table; a grant to it would last for its ttl, which may be long.
type uncollected struct {
	mu    sync.Mutex // guards byKey
	byKey map[locktable.Key]departure
}

// departure is the newest request of a key that left through this node, and until when its client may come back: by the cluster's
// clock, which stands still while nobody leads and nobody can come back, and by this node's, since its table may lag behind.
type departure struct {
	requestID uint64
	until     locktable.Time
	here      time.Time
	hungUp    bool // it has ended its connection: its place ends as well, and a grant that has just come is no reason to wait
}

// add begins the time in which a client may come back, if it has not left by a later request.
func (u *uncollected) add(key locktable.Key, d departure) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.byKey == nil {
		u.byKey = make(map[locktable.Key]departure)
	}
	if d.requestID >= u.byKey[key].requestID {
		u.byKey[key] = d
	}
}

// due returns those whose time is over at the cluster time now. Most are not, and to look at them all would take too long while no entry is applied.
func (u *uncollected) due(now locktable.Time) map[locktable.Key]departure {
	u.mu.Lock()
	defer u.mu.Unlock()
	here, out := time.Now(), make(map[locktable.Key]departure)
	for key, d := range u.byKey {
		if d.until <= now && !here.Before(d.here) {
			out[key] = d
		}
	}
	return out
}

// over forgets those that are due, and returns the ones whose place or hold in t is to be taken back, since nobody has asked for it. A hold that has
// just been granted waits for the grace as well: a late copy of the request may have come after one by which the client was told that it has until
// then.
func (u *uncollected) over(t *locktable.Table, due map[locktable.Key]departure, grace time.Duration) map[locktable.Key]uint64 {
	u.mu.Lock()
	defer u.mu.Unlock()
	out := make(map[locktable.Key]uint64)
	for key, d := range due {
		if u.byKey[key] != d {
			continue // it has been there again, and left later
		}
		i, known := t.Key(key)
		unasked := known && (i.Held || d.hungUp) && i.RequestID == d.requestID
		if unasked && !d.hungUp && i.Since.Add(grace) > t.Now() {
			continue
		}
		delete(u.byKey, key)
		if unasked {
			out[key] = d.requestID
		}
	}
	return out
}

// Abandon takes back what a got, since its client has gone or cannot have learnt of it: some seconds from now if p says that the client comes
// back with its key, and otherwise at once. It does nothing if the client has come back before, through whatever node. It does not wait. When no
// leader takes it for some time, or this node ends first, a hold or place ends by its deadline.
func (n *Node) Abandon(a Queued, p Policy) {
	if p.ComesBack() {
		n.abandonLater(a, true)
	} else {
		n.abandon(a.GetKey(), a.GetRequestId())
	}
}

// abandonLater is for a client that may come back for what a got: it has hung up, or was sent away and told how long its place stays. The grace of
// a hold counts from the grant, too.
func (n *Node) abandonLater(a Queued, hungUp bool) {
	after := n.grace()
	if hungUp {
		after = min(after, hungUpGrace)
	}
	if key, ok := locktable.ParseKey(a.GetKey()); ok {
		n.uncollected.add(key, departure{a.GetRequestId(), n.fsm.now().Add(after), time.Now().Add(after), hungUp})
	}
}

// heard gives a grant that has come to its client's node the lifetime that the client has asked for. err is what the request ended with so far.
func (n *Node) heard(ctx context.Context, a Queued, p *Policy, out *locktable.Outcome, err error) error {
	if err != nil || out.Code != locktable.Granted || out.TTL != unheardTTL || p.ttl <= unheardTTL {
		return err
	}
	longer := &command.Renew{Key: a.GetKey(), Ttl: int64(p.ttl), RequestId: a.GetRequestId()}
	renewed, err := n.propose(ctx, command.FromRenew(longer))
	if errors.Is(err, ErrNotYetSupported) {
		longer.RequestId = 0
		renewed, err = n.propose(ctx, command.FromRenew(longer))
	}
	if err != nil || renewed.Code != locktable.Renewed {
		n.Abandon(a, *p)
		*out = renewed
		return err
	}
	out.TTL, out.Deadline, out.Now = renewed.TTL, renewed.Deadline, renewed.Now
	return nil
}

// abandonUncollected takes back what nobody has come back for.
func (n *Node) abandonUncollected() {
	due := n.uncollected.due(n.fsm.now())
	if len(due) == 0 {
		return
	}
	var left map[locktable.Key]uint64
	grace := n.grace()
	n.fsm.view(func(t *locktable.Table) { left = n.uncollected.over(t, due, grace) })
	for key, requestID := range left {
		n.abandon(key.Reveal(), requestID)
	}
}

func (n *Node) abandon(key string, requestID uint64) {
	c := command.FromAbandon(&command.Abandon{Key: key, RequestId: requestID})
	if p := n.unlogged(); p != nil {
		_ = p.applyDirect([]Proposal{{Command: c}}, nil) // fails when the server stops, and with it all holds
		return
	}
	if err := n.queue.owe(c, abandonPatience); err != nil {
		n.config.Logger.Warn("an undelivered grant or an abandoned place stays until its deadline", "error", err)
	}
}
