package client

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"time"
)

// Lock acquires a lock, and waits for it as long as it takes, until ctx ends or the time of [Wait] has passed. The place in the
// queue is kept over lost connections and failovers.
//
// If it fails with an error that is [ErrHeld] or [ErrDeadlock] nothing is held, nor if it is [ErrUnavailable]. When ctx ends, or
// the error is [ErrUnknown], what the servers may have granted meanwhile is given back in the background.
func (c *Client) Lock(ctx context.Context, name string, options ...LockOption) (*Lease, error) {
	return c.acquire(ctx, []string{name}, false, lockOptions{wait: -1}, options)
}

// TryLock acquires a lock if it is free, and does not wait: neither for its holder, nor for a server that is not there. If others hold it, or wait
// for it, the error is [ErrHeld].
func (c *Client) TryLock(ctx context.Context, name string, options ...LockOption) (*Lease, error) {
	return c.acquire(ctx, []string{name}, false, lockOptions{try: true}, options)
}

// LockAll acquires all of the locks or none, as one lease with one token, and waits for them like Lock. While it waits it holds none of
// them, so that sets never deadlock among each other, in whatever order they name their locks.
func (c *Client) LockAll(ctx context.Context, names []string, options ...LockOption) (*Lease, error) {
	return c.acquire(ctx, names, true, lockOptions{wait: -1}, options)
}

// TryLockAll acquires all of the locks if all are free.
func (c *Client) TryLockAll(ctx context.Context, names []string, options ...LockOption) (*Lease, error) {
	return c.acquire(ctx, names, true, lockOptions{try: true}, options)
}

// LockAny acquires one lock of a pool, or as many as [Count] specifies. It picks the first free
// locks in the order of names; if too few are free, it waits in the queues of all of them.
// [Lease.Names] returns the locks that were granted. Pools do not support shared mode.
func (c *Client) LockAny(ctx context.Context, names []string, options ...LockOption) (*Lease, error) {
	return c.acquire(ctx, names, true, lockOptions{wait: -1, pool: true}, options)
}

// TryLockAny is like [Client.LockAny], but returns [ErrHeld] instead of waiting.
func (c *Client) TryLockAny(ctx context.Context, names []string, options ...LockOption) (*Lease, error) {
	return c.acquire(ctx, names, true, lockOptions{try: true, pool: true}, options)
}

func (c *Client) acquire(ctx context.Context, names []string, set bool, o lockOptions, options []LockOption) (*Lease, error) {
	for _, f := range options {
		f.applyLock(&o)
	}
	names = append([]string(nil), names...)
	l, err := c.acquireWith(ctx, names, set, &o)
	if err != nil {
		return nil, wrap("lock "+quoteNames(names), err)
	}
	return l, nil
}

func (c *Client) acquireWith(ctx context.Context, names []string, set bool, o *lockOptions) (*Lease, error) {
	if err := o.check(names); err != nil {
		return nil, err
	}
	user := ctx
	ctx, end, err := c.begin(ctx)
	if err != nil {
		return nil, err
	}
	defer end()
	c.meet()
	a := c.newAcquiring(names, set, o)
	if o.session != nil {
		if o.session.client != c {
			return nil, reject("the session is that of another client")
		}
		if err := o.session.keeper.believed(); err != nil {
			return nil, err
		}
	}
	for anew := 0; ; {
		l, again, err := a.ask(ctx, user)
		switch {
		case again:
		case err != nil && anew < maxAnew && a.mayBeginAnew(err):
			// The grant came, and its lifetime passed, before this program heard of it.
			anew++
			a.body.Key, a.late, a.left = NewKey(), false, false
		default:
			return l, err
		}
	}
}

// maxAnew is how often an acquire begins again with a new key.
const maxAnew = 3

// mayBeginAnew reports whether an acquire that lost what it was granted goes on with a new key.
func (a *acquiring) mayBeginAnew(err error) bool {
	if a.o.key != "" || a.o.session != nil || a.waits.left() == 0 {
		return false
	}
	var p *Problem
	return a.late || errors.As(err, &p) && p.Code == "key_spent"
}

// acquiring is an acquire under way: a chain of requests with one key.
type acquiring struct {
	client *Client
	o      *lockOptions
	names  []string
	path   string
	body   acquireBody
	waits  waiting
	late   bool // the grant came too late to be handed to the caller
	left   bool // the servers may have a place or a hold for the key
}

func (c *Client) newAcquiring(names []string, set bool, o *lockOptions) *acquiring {
	a := &acquiring{client: c, o: o, names: names, path: lockPath(names[0]), waits: waiting{clock: c.clock, ttl: o.ttl, wait: o.wait, began: c.clock.now()}}
	a.body = o.body
	a.body.TTL, a.body.Key, a.body.Session = inSeconds(o.ttl), o.key, o.within
	a.body.Owner, a.body.Metadata = o.owner, o.metadata
	if a.body.Key == "" {
		a.body.Key = NewKey()
	}
	if a.body.Owner == "" {
		a.body.Owner = c.config.owner
	}
	switch {
	case o.session != nil:
		a.body.Session, a.waits.ttl = o.session.id, o.session.keeper.ttl
	case o.ttl == 0:
		a.waits.ttl = DefaultTTL // it is the server's, and could be less
	}
	if !set {
		a.body.lockKind = o.kindOf(names[0])
		return a
	}
	locks := make([]namedLock, len(names))
	for i, name := range names {
		locks[i] = namedLock{name, o.kindOf(name)}
	}
	a.path, a.body.lockKind = "/v1/locks", lockKind{}
	if o.pool {
		a.body.Any = locks
	} else {
		a.body.Names = locks
	}
	return a
}

// ask makes one request: the first, or one that keeps the place in the queue.
func (a *acquiring) ask(ctx, user context.Context) (l *Lease, again bool, err error) {
	r := a.request()
	var g granted
	res := a.client.do(ctx, r, func(body []byte) bool {
		return g.read(body) == nil && g.Key == a.body.Key && (g.Waiting || len(a.grantedLocks(&g)) > 0)
	})
	switch {
	case res.answer != nil && g.Waiting:
		a.left = true
		a.waits.n++
		a.reportPlace(&g)
		return nil, true, nil
	case res.answer != nil:
		a.o.keepAnswer(res.answer)
		l, err = a.granted(ctx, user, res.answer, &g)
		return l, false, err
	case a.o.session != nil && res.usedUp():
		a.o.session.skip()
		a.left = true // the repetition finds out by the key what the first request did
		return nil, true, nil
	}
	a.left = a.left && res.err != nil || res.unsure
	a.giveUp(user)
	return nil, false, res.fault()
}

// request asks for the lock for the rest of the wait. After a slice of that, the server answers that it keeps the place.
func (a *acquiring) request() *request {
	body := a.body
	r := &request{method: http.MethodPost, path: a.path, patience: a.client.config.patience, waits: &a.waits}
	if a.o.try && a.client.config.retryTries {
		r.waits = nil // only the retry timeout bounds an outage
	}
	left, slice := a.waits.next()
	body.Wait, body.Poll, r.answerIn = inSeconds(left), inSeconds(slice), answerIn(left, slice)
	if a.o.session != nil {
		a.o.session.number(r)
	}
	r.body = toJSON(&body)
	return r
}

func (a *acquiring) reportPlace(g *granted) {
	if a.o.onPlace != nil {
		a.o.onPlace(Place{Position: g.Position, QueueLength: g.QueueLength, ExpectedWait: g.ExpectedWait.duration()})
	}
}

// giveUp gives back in the background what the acquire may have left: a place, or a hold that nobody knows of.
func (a *acquiring) giveUp(user context.Context) {
	if a.left && a.o.key == "" {
		a.client.abandon(user, a.freeRequest())
	}
}

// abandon releases what a request that was given up may have left behind. If the server finds nothing, abandon asks again, since that
// request may still arrive. If the context of the caller has ended, the program may end soon, and abandon waits for the first answer.
func (c *Client) abandon(user context.Context, r *request) {
	answered := make(chan struct{})
	begun := c.later(func(ctx context.Context) {
		res := c.free(ctx, r)
		close(answered)
		for _, pause := range abandonPauses {
			if res.err != nil || res.problem == nil || res.problem.Code != "not_held" || !sleep(ctx, pause) {
				return
			}
			res = c.free(ctx, r)
		}
	})
	if begun && user.Err() != nil {
		heard(user, answered)
	}
}

// The first pause is shorter than the time that Close has.
var abandonPauses = []time.Duration{lastWord / 10, time.Second}

// sleep is false if ctx ended first.
func sleep(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// granted makes a lease of a grant.
func (a *acquiring) granted(ctx, user context.Context, by *answer, g *granted) (*Lease, error) {
	a.left = true
	if err := a.client.sameCluster(ctx, by.from); err != nil {
		a.giveUp(user)
		return nil, err
	}
	l := &Lease{
		client: a.client, locks: a.grantedLocks(g), key: a.body.Key, token: g.Token, waited: g.Waited.duration(),
		session: a.o.session, freed: make(chan struct{}),
	}
	for _, lock := range l.locks {
		l.names = append(l.names, lock.Name)
	}
	l.keeper = a.client.newKeeper(user, l)
	l.keeper.renew = l.renew
	var err error
	if l.session != nil {
		err = l.session.take(l)
	} else {
		l.keeper.acknowledge(by.sent, g)
		err = l.keeper.begin(ctx)
	}
	if err != nil {
		a.late = ctx.Err() == nil && !errors.Is(err, ErrRefused)
		a.giveUp(user)
		return nil, err
	}
	return l, nil
}

// grantedLocks returns the locks that g grants: for a pool in the server's order, and otherwise in
// the order of the request. It returns nil if one of the requested locks is missing.
func (a *acquiring) grantedLocks(g *granted) []grantedLock {
	switch {
	case a.o.pool:
		return g.Names
	case a.body.Names == nil:
		g.Name = a.names[0]
		return []grantedLock{g.grantedLock}
	}
	locks := make([]grantedLock, len(a.names))
	for i, name := range a.names {
		at := slices.IndexFunc(g.Names, func(l grantedLock) bool { return l.Name == name })
		if at < 0 {
			return nil
		}
		locks[i] = g.Names[at]
	}
	return locks
}

// freeRequest returns the request that releases whatever the lock key holds or waits for. For a
// pool it names no lock, because only the server knows which ones were granted.
func (a *acquiring) freeRequest() *request {
	r := freeRequest(a.names[0], a.body.Key)
	if a.o.pool {
		r.path = "/v1/holds"
	}
	return r
}

// renew renews the hold.
func (l *Lease) renew(ctx context.Context, until instant, use func(instant, *granted)) result {
	return l.client.renewal(ctx, lockPath(l.names[0])+"/renew", keyBody{Key: l.key}, until, use)
}

type keyBody struct {
	Key string `json:"key"`
}

// renewal asks for a renewal, and passes the answer to use.
func (c *Client) renewal(ctx context.Context, path string, body any, until instant, use func(instant, *granted)) result {
	r := &request{
		method: http.MethodPost, path: path, body: toJSON(body), until: until, patience: max(until.sub(c.clock.now()), 0),
	}
	var g granted
	res := c.do(ctx, r, func(body []byte) bool {
		return g.read(body) == nil && g.ExpiresIn > 0
	})
	if res.answer != nil {
		use(res.answer.sent, &g)
	}
	return res
}

func toJSON(v any) []byte {
	b, err := json.Marshal(v)
	if err != nil {
		panic(err) // all of them are structs and maps of texts and finite numbers
	}
	return b
}
