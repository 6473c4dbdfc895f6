package simulation

import (
	"context"
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
)

// useSet acquires two or three of the locks that other clients use as one multi-lock, works, and
// releases them.
func (c *client) useSet() {
	kinds := []*command.SetMember{
		{Name: c.lock("p", 1)},
		{Name: c.lock("q", 2)},
		{Name: c.lock("rw", 1), Mode: command.Mode(c.rand.IntN(2))},
		{Name: c.lock("sem", 1), Slots: 2},
	}
	if c.chance(50) {
		kinds[1].Name = "p1" + kinds[0].Name[2:]
	}
	c.rand.Shuffle(len(kinds), func(i, j int) { kinds[i], kinds[j] = kinds[j], kinds[i] })
	c.useMembers(kinds[:2+c.rand.IntN(2)])
}

// useMembers acquires a multi-lock, works, and releases it.
func (c *client) useMembers(members []*command.SetMember) {
	key, ttl := c.key(), c.duration(time.Second, 5*time.Second)
	a := &command.Acquire{Key: key, Ttl: int64(ttl), Owner: key, Wait: int64(c.duration(0, 12*time.Second))}
	var ms []*keyUse
	for _, k := range members {
		m := &keyUse{lock: k.Name, key: key, mode: k.Mode, slots: k.Slots, first: time.Now(), ofSet: true}
		a.Set = append(a.Set, k)
		ms = append(ms, m)
		c.oracle.history.begin(m)
	}
	ms[0].others = ms[1:]
	c.count.add("sets", 1)
	if c.acquireWithRetries(ms[0], a) {
		c.work(ms[0], ttl)
	}
}

// holdAndWait acquires two locks in a session, in random order, which provokes deadlocks.
func (c *client) holdAndWait() {
	n := &sessionClient{client: c, s: &session{id: c.key()}}
	ttl := c.duration(4*time.Second, 8*time.Second)
	if !n.open(ttl) {
		return
	}
	c.count.add("sessions that hold and wait", 1)
	first := c.rand.IntN(2)
	for i := range 2 {
		m := &keyUse{lock: c.lock("d", 1)[:1] + string(rune('0'+(first+i)%2)) + c.lock("d", 1)[2:], key: c.key(), session: n.s, first: time.Now()}
		n.oracle.history.begin(m)
		n.last++
		a := &command.Acquire{Name: m.lock, Key: m.key, Session: n.s.id, Wait: int64(6 * time.Second), Request: n.last, Owner: m.key}
		if !n.acquireWithRetries(m, a) || !n.renew(ttl) {
			break
		}
		n.sleep(time.Second, 3*time.Second)
	}
	if c.chance(90) {
		n.endAll()
	}
}

// handOver hands the lock over to the last waiter, and reports whether that succeeded.
func (c *client) handOver(m *keyUse) bool {
	ctx, cancel := within(clientTimeout)
	defer cancel()
	i := c.readStale(ctx, m.lock)
	if len(i.Waiters) == 0 {
		return false
	}
	to := i.Waiters[len(i.Waiters)-1].Owner
	m.leaving(time.Now())
	h := &attempt{op: opHandOver, sent: time.Now()}
	h.response, h.process = c.propose(ctx, c.pick(), command.FromHandOver(&command.HandOver{Name: m.lock, Key: m.key, To: to}))
	c.finish(m, h)
	return h.err == nil && h.out.Code == locktable.Released
}

// operate occasionally breaks locks, and settles and stops tasks.
func (c *client) operate() {
	for time.Now().Before(c.end) {
		c.sleep(time.Second, 6*time.Second)
		if c.chance(50) {
			c.breakSome()
		} else {
			c.settleSome()
			c.stopSome()
		}
	}
}

// breakSome force-releases the leases of two locks.
func (c *client) breakSome() {
	for range 2 {
		c.breakLock(c.lock([]string{"p", "q", "rw", "sem", "d"}[c.rand.IntN(5)], 2))
	}
}

// breakLock force-releases the leases that the operator has seen, sometimes twice. Most commands stop
// them, and the others end them at once.
func (c *client) breakLock(lock string) {
	ctx, cancel := within(clientTimeout)
	defer cancel()
	upTo := uint64(0)
	for _, h := range c.readStale(ctx, lock).Holders {
		upTo = max(upTo, h.Token)
	}
	if upTo == 0 {
		return
	}
	for range 1 + c.rand.IntN(2) {
		cmd := &command.Break{Name: lock, UpToToken: upTo, Owner: "ops", Reason: "it hangs", Stop: c.chance(70)}
		c.propose(ctx, c.pick(), command.FromBreak(cmd))
	}
}

// readStale returns a random node's possibly stale view of a lock.
func (c *client) readStale(ctx context.Context, lock string) locktable.LockInfo {
	got := make(chan locktable.LockInfo, 1)
	c.call(ctx, c.pick(), func(_ context.Context, n *node.Node) (r response) {
		n.ReadStale(func(t *locktable.Table, _ uint64, _ time.Duration) {
			i, _ := t.Lock(lock, 50)
			for k := range i.Waiters {
				i.Waiters[k].Owner = strings.Clone(i.Waiters[k].Owner)
			}
			got <- i
			r.tableTime = t.Now()
		})
		return r
	})
	select {
	case i := <-got:
		return i
	default:
		return locktable.LockInfo{}
	}
}

// nameOf returns the lock name for a release or renewal: empty for a task, and for a multi-lock
// empty or any of its names.
func (c *keyUse) nameOf(by *client) string {
	if c.task != nil || c.ofSet && by.chance(40) {
		return ""
	}
	return c.all()[by.rand.IntN(len(c.others)+1)].lock
}
