package simulation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
)

const (
	// How long a client waits for a response, beyond the wait that it asked for.
	clientTimeout = 12 * time.Second
	// Clients switch to new lock names this often, to keep each lock's history short.
	generation = 45 * time.Second
)

// client is an application that uses locks.
type client struct {
	*world
	id   int
	rand *rand.Rand
	keys int
}

// newClient returns the client of a workload. Its lock keys are made of its number, so no other
// client may have that.
func (w *world) newClient(id int) *client {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.clientIDs[id] {
		w.t.Errorf("two workloads use the client number %d", id)
	}
	w.clientIDs[id] = true
	return &client{world: w, id: id, rand: rand.New(rand.NewPCG(w.opts.seed, uint64(100+id)))}
}

// copier returns a client that can send copies of the requests of c from another goroutine. It must
// not create lock keys.
func (c *client) copier() *client {
	return &client{world: c.world, id: c.id, rand: rand.New(rand.NewPCG(c.opts.seed, uint64(c.id<<8+c.keys+1100)))}
}

func (c *client) chance(percent int) bool { return c.rand.IntN(100) < percent }

func (c *client) duration(least, most time.Duration) time.Duration {
	return least + time.Duration(c.rand.Int64N(max(1, int64(most-least))))
}

func (c *client) sleep(least, most time.Duration) { time.Sleep(c.duration(least, most)) }

// key returns an unused lock key.
func (c *client) key() string {
	c.keys++
	k := fmt.Sprintf("c%dx%dx", c.id, c.keys)
	return k + strings.Repeat("0", locktable.KeyLen-len(k))
}

// lock returns one of n lock names of the current generation.
func (c *client) lock(kind string, n int) string {
	return fmt.Sprintf("%s%d-%d", kind, c.rand.IntN(n), time.Since(c.started)/generation)
}

// run runs random workloads until the simulation ends.
func (c *client) run() {
	for time.Now().Before(c.end) {
		switch n := c.rand.IntN(17); {
		case n >= 14 && c.opts.has("tasks"):
			c.runTask(&taskUse{name: c.task()})
		case (n == 12 || n == 13) && c.opts.has("multi-locks"):
			c.useSet()
		case (n == 10 || n == 11) && c.opts.has("deadlocks"):
			c.holdAndWait()
		case (n == 8 || n == 9) && c.opts.has("sessions"):
			c.inSession(func() (string, command.Mode) { return c.lock("q", 2), command.Mode_EXCLUSIVE })
		case n < 5:
			c.use(c.lock("p", 2), command.Mode_EXCLUSIVE, 0)
		case n < 6:
			c.use(c.lock("q", 2), command.Mode_EXCLUSIVE, 0)
		case n < 7:
			c.use(c.lock("rw", 1), command.Mode(c.rand.IntN(2)), 0)
		case n < 8:
			c.use(c.lock("sem", 1), command.Mode_EXCLUSIVE, 2)
		}
		c.sleep(10*time.Millisecond, 1500*time.Millisecond)
	}
}

// use acquires a lock, works, and releases it. It may disappear at any point.
func (c *client) use(lock string, mode command.Mode, slots uint32) {
	m := &keyUse{lock: lock, key: c.key(), mode: mode, slots: slots, first: time.Now()}
	c.oracle.history.begin(m)
	ttl := c.duration(time.Second, 5*time.Second)
	a := &command.Acquire{Name: lock, Key: m.key, Ttl: int64(ttl), Mode: mode, Slots: slots, Owner: m.key, Tree: isTree(lock)}
	switch n := c.rand.IntN(10); {
	case n < 7:
		a.Wait = int64(c.duration(200*time.Millisecond, 12*time.Second))
	case n < 8:
		a.Wait = -1
	}
	acquire := c.acquireWithRetries
	if c.chance(10) {
		acquire = c.acquireWithNewKey
	}
	if acquire(m, a) {
		c.work(m, ttl)
	}
}

// acquireWithNewKey acquires a lock as a caller of /getLock does. The server alone knows the lock
// key until it responds, so the client cannot retry, and the server may revoke the grant.
func (c *client) acquireWithNewKey(m *keyUse, a *command.Acquire) bool {
	m.hasNewKey = true
	ctx, cancel := within(cmp.Or(c.hangsUp(a), time.Duration(a.Wait)+clientTimeout))
	defer cancel()
	r := c.acquireOnce(ctx, m, a, node.Policy{NewKey: true}, false)
	return r.err == nil && r.out.Code == locktable.Granted
}

// acquireWithRetries acquires a lock, retrying while the outcome is unknown.
func (c *client) acquireWithRetries(m *keyUse, a *command.Acquire) bool {
	until := time.Now().Add(max(0, time.Duration(a.Wait)))
	giveUp := until.Add(c.duration(3*time.Second, 20*time.Second))
	a.HeadStart = c.headStart()
	for _, x := range m.all() {
		x.hasHeadStart = a.HeadStart > 0
	}
	policy := c.choosePolicy(a)
	for tries := 0; time.Now().Before(giveUp); tries++ {
		hangUp := c.hangsUp(a)
		timeout := hangUp
		if hangUp == 0 {
			timeout = max(0, requestedWait(a, policy)) + clientTimeout
		}
		ctx, cancel := within(timeout)
		r := c.acquireOnce(ctx, m, a, policy, false)
		cancel()
		if hangUp > 0 && r.err != nil && ctx.Err() != nil {
			c.count.add("waits abandoned", 1)
			if c.chance(60) {
				return false
			}
			continue
		}
		switch {
		case r.err == nil && r.out.Code == locktable.Granted:
			if tries > 0 {
				c.count.add("grants after a retry", 1)
			}
			if r.out.Waited > 0 {
				c.count.add("grants after a wait", 1)
			}
			return true
		case r.err == nil && r.out.Code == locktable.Waiting:
			c.count.add("long polls", 1)
			c.sleep(0, 2*time.Second)
			a = withRemainingWait(a, until)
			continue
		case r.err == nil && r.out.Code != locktable.Cancelled:
			return false
		case c.chance(7):
			c.count.add("clients that vanished", 1)
			return false
		}
		c.sleep(20*time.Millisecond, 300*time.Millisecond)
	}
	return false
}

// choosePolicy makes a third of the waiting clients long poll.
func (c *client) choosePolicy(a *command.Acquire) node.Policy {
	if a.Wait == 0 || !c.chance(33) {
		return node.Policy{}
	}
	return node.Policy{Poll: c.duration(10*time.Millisecond, 5*time.Second)}
}

// withRemainingWait returns a copy of a for the rest of the wait. Delayed copies of a may still be
// sent.
func withRemainingWait(a *command.Acquire, until time.Time) *command.Acquire {
	a = proto.CloneOf(a)
	if a.Wait > 0 {
		a.Wait = int64(max(0, time.Until(until)))
	}
	return a
}

// headStart returns a head start for a fifth of the requests, and otherwise 0.
func (c *client) headStart() int64 {
	if !c.chance(20) {
		return 0
	}
	return int64(c.duration(time.Millisecond, 10*time.Second))
}

// hangsUp returns the time after which the client will hang up, or 0.
func (c *client) hangsUp(a *command.Acquire) time.Duration {
	switch {
	case c.chance(5): // about when a free lock is granted
		return c.duration(time.Microsecond, 5*time.Millisecond)
	case a.Wait < 0:
		return c.duration(time.Second, 30*time.Second)
	case a.Wait > 0 && c.chance(12):
		return c.duration(100*time.Millisecond, time.Duration(a.Wait))
	}
	return 0
}

// requestedWait returns how long the node is asked to block. A negative value means forever.
func requestedWait(a *command.Acquire, s node.Policy) time.Duration {
	if wait := time.Duration(a.Wait); s.Poll <= 0 || wait >= 0 && wait <= s.Poll {
		return wait
	}
	return s.Poll
}

// acquireOnce sends an acquire to a random node, sometimes followed by a delayed copy.
func (c *client) acquireOnce(ctx context.Context, m *keyUse, a *command.Acquire, s node.Policy, copied bool) *attempt {
	r := &attempt{op: opAcquire, copied: copied, sent: time.Now(), wait: requestedWait(a, s), patience: timeLeft(ctx), number: a.Request}
	m.touch(c.world)
	r.response, r.process = c.acquire(ctx, c.pick(), a, s)
	c.finish(m, r)
	if !copied && !s.NewKey && c.chance(4) {
		late := c.duration(200*time.Millisecond, 6*time.Second)
		other := c.copier()
		c.closing.Go(func() {
			time.Sleep(late)
			c.count.add("delayed copies", 1)
			ctx, cancel := within(3 * time.Second)
			defer cancel()
			other.acquireOnce(ctx, m, a, s, true)
		})
	}
	return r
}

func (c *client) finish(m *keyUse, r *attempt) {
	r.responded = time.Now()
	c.count.add("requests", 1)
	switch {
	case r.err == nil:
	case r.hadNoEffect():
		c.count.add("requests rejected", 1)
	default:
		c.count.add("requests without an outcome", 1)
	}
	if errors.Is(r.err, node.ErrDiskFull) {
		c.count.add("rejected for a full disk", 1)
	}
	for _, x := range m.all() {
		x.note(c.world, r)
	}
}

// work holds a lock for a while, renewing it, and then releases it.
func (c *client) work(m *keyUse, ttl time.Duration) {
	end := time.Now().Add(c.duration(0, 2*ttl))
	lazy := c.chance(25) // does not renew, and may outstay its lease
	for time.Now().Before(end) {
		time.Sleep(min(ttl/3, time.Until(end)))
		if lazy || !m.isValid(time.Now()) {
			continue
		}
		if c.opts.has("changing TTLs") && c.chance(40) {
			ttl = c.duration(time.Second, 5*time.Second)
			c.count.add("TTLs changed", 1)
		}
		ctx, cancel := within(ttl)
		r := c.renewOnce(ctx, m, ttl)
		cancel()
		if r.err == nil && r.out.Code != locktable.Renewed {
			c.count.add("leases lost", 1)
			if r.out.Code == locktable.Broken && c.chance(60) {
				c.sleep(0, ttl/2) // its work takes a while to stop
				c.releaseWithRetries(m)
			}
			return
		}
	}
	if c.chance(12) {
		c.count.add("clients that vanished", 1)
		return
	}
	if len(m.others) == 0 && c.chance(20) && c.handOver(m) {
		return
	}
	c.releaseWithRetries(m)
}

// renewOnce renews with a unique TTL, by which the renewal can be found in the log.
func (c *client) renewOnce(ctx context.Context, m *keyUse, ttl time.Duration) *attempt {
	ren := &command.Renew{Name: m.nameOf(c), Key: m.key, Ttl: c.oracle.uniqueTTL(ttl)}
	r := &attempt{op: opRenew, sent: time.Now(), ttl: ren.Ttl}
	for _, x := range m.all() {
		x.renewing(r)
	}
	r.response, r.process = c.propose(ctx, c.pick(), command.FromRenew(ren))
	c.finish(m, r)
	return r
}

// releaseWithRetries releases a lock, retrying until it gets a response.
func (c *client) releaseWithRetries(m *keyUse) {
	m.leaving(time.Now())
	copies := 0
	for giveUp := time.Now().Add(20 * time.Second); time.Now().Before(giveUp); c.sleep(20*time.Millisecond, 300*time.Millisecond) {
		if r := c.releaseOnce(m); r.err == nil {
			if copies++; !c.chance(10) {
				return
			}
		}
	}
}

func (c *client) releaseOnce(m *keyUse) *attempt {
	ctx, cancel := within(clientTimeout)
	defer cancel()
	r := &attempt{op: opRelease, sent: time.Now()}
	r.response, r.process = c.propose(ctx, c.pick(), command.FromRelease(&command.Release{Name: m.nameOf(c), Key: m.key}))
	c.finish(m, r)
	return r
}

// readLocks reads random locks until the simulation ends.
func (c *client) readLocks() {
	for time.Now().Before(c.end) {
		c.sleep(100*time.Millisecond, 2*time.Second)
		lock, begin := c.lock([]string{"p", "p", "p", "q", "rw", "sem"}[c.rand.IntN(6)], 2), time.Now()
		ctx, cancel := within(clientTimeout)
		m := c.pick()
		r := &read{lock: lock, begin: begin, through: m.name}
		err := c.read(ctx, m, r.fill)
		cancel()
		if err == nil {
			r.end = time.Now()
			c.count.add("reads", 1)
			c.oracle.history.saw(r)
		}
	}
}

func (r *read) fill(t *locktable.Table, now locktable.Time) {
	r.now = now
	i, _ := t.Lock(r.lock, 50)
	for _, h := range i.Holders {
		if h.Deadline > now {
			r.holders = append(r.holders, h.Token)
		} else {
			r.expiring = append(r.expiring, h.Token)
		}
	}
	for _, q := range i.Waiters {
		r.waiters = append(r.waiters, strings.Clone(q.Owner))
	}
}
