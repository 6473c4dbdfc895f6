package simulation

import (
	"context"
	"sync"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
)

const conditionalUsers = 3

// conditionals is the workload of the Redis frontend. Its clients know no lock keys. They change a
// lease by its metadata (Conditional), or by the version of the lock that they have read (Txn).
type conditionals struct{ holdLog }

// conditionalLease is a lease on one or two locks, each with its own fencing token.
type conditionalLease struct {
	locks []string // sorted
	value string   // the metadata
	token uint64   // of the first lock; that of the second is the next
	ttl   time.Duration
	until time.Time // the client treats it as valid until then
}

// begin starts the clients.
func (x *conditionals) begin(w *world, users *sync.WaitGroup) {
	for i := range conditionalUsers {
		c := w.newClient(85 + i)
		users.Go(func() {
			for time.Now().Before(c.end) {
				c.sleep(0, time.Second)
				x.use(c)
			}
		})
	}
}

// use acquires, renews and usually releases a lease, without retrying any request.
func (x *conditionals) use(c *client) {
	generation := c.lock("", 1)
	l := &conditionalLease{locks: []string{"x0" + generation, "x1" + generation}, value: c.key(), ttl: c.duration(time.Second, 4*time.Second)}
	if n := c.rand.IntN(3); n < 2 {
		l.locks = l.locks[n : n+1]
	}
	sent := time.Now()
	if !l.acquire(c) {
		return
	}
	from := time.Now()
	l.until = sent.Add(validity(l.ttl))
	for range c.rand.IntN(3) {
		c.sleep(0, l.ttl/3)
		if sent = time.Now(); l.change(c, l.ttl) && time.Now().Before(l.until) {
			l.until = sent.Add(validity(l.ttl))
		}
	}
	until := l.until
	if c.chance(85) {
		if now := time.Now(); now.Before(until) {
			until = now
		}
		l.change(c, 0)
	}
	for i, lock := range l.locks {
		x.add(heldPeriod{lock, l.token + uint64(i), from, until})
	}
}

func (l *conditionalLease) acquire(c *client) bool {
	ctx, cancel := within(clientTimeout)
	defer cancel()
	acquireOf := func(lock string) *command.Acquire {
		return &command.Acquire{Name: lock, Key: c.key(), Ttl: int64(l.ttl), Metadata: l.value}
	}
	if lock := l.locks[0]; len(l.locks) == 1 && c.chance(60) {
		r := c.acquireInBatch(ctx, command.FromConditional(&command.Conditional{Name: lock, Metadata: l.value, Ttl: int64(l.ttl), IfFree: acquireOf(lock)}))
		l.token = r.out.Token
		return r.err == nil && r.out.Code == locktable.Granted
	}
	txn, free, withHistory := &command.Txn{}, true, c.chance(50)
	err := c.read(ctx, c.pick(), func(t *locktable.Table, now locktable.Time) {
		for _, lock := range l.locks {
			v := t.Version(lock, now)
			free = free && v.Holders == 0
			txn.Locks = append(txn.Locks, v.Condition(lock, false, withHistory))
		}
	})
	if err != nil || !free {
		return false
	}
	for _, lock := range txn.Locks {
		lock.Acquire = acquireOf(lock.GetName())
	}
	r := c.acquireInBatch(ctx, command.FromTxn(txn))
	if r.err == nil && r.out.Code == locktable.Conflict {
		c.count.add("transactions in conflict", 1)
	}
	l.token = r.out.Token
	return r.err == nil && r.out.Code == locktable.Done
}

// change renews the lease, or releases it if ttl is 0, and reports whether that succeeded. While
// the lease is valid, the only other result is an error (S5). In particular, a release must not be
// resent, and then report that its own first copy has ended the lease (S10).
func (l *conditionalLease) change(c *client, ttl time.Duration) bool {
	cmd, kind := command.FromConditional(&command.Conditional{Name: l.locks[0], Metadata: l.value, Ttl: int64(ttl)}), "conditional changes"
	if len(l.locks) > 1 || c.chance(30) {
		txn := &command.Txn{}
		for i, lock := range l.locks {
			change := &command.TxnLock{Name: lock, Token: l.token + uint64(i), Holders: 1, RenewTtl: int64(ttl)}
			if ttl == 0 {
				change.Release = 1
			}
			txn.Locks = append(txn.Locks, change)
		}
		cmd, kind = command.FromTxn(txn), "transactions"
	}
	ctx, cancel := within(clientTimeout)
	defer cancel()
	r, _ := c.propose(ctx, c.pick(), cmd)
	switch code := r.out.Code; {
	case r.err != nil:
	case code == locktable.Done || code == locktable.Renewed || code == locktable.Released:
		c.count.add(kind, 1)
		return true
	case time.Now().Before(l.until):
		c.violated("S10", "%v got code %d, %v before the end of its lease", cmd, code, time.Until(l.until))
	}
	return false
}

// acquireInBatch proposes a command that contains acquires, as the Redis frontend does.
func (c *client) acquireInBatch(ctx context.Context, cmd *command.Command) response {
	r, _ := c.call(ctx, c.pick(), func(ctx context.Context, n *node.Node) response {
		batch := []node.Proposal{{Command: cmd}}
		n.ProposeAll(ctx, batch)
		return response{out: batch[0].Outcome, err: batch[0].Err, commandID: commandID(cmd)}
	})
	return r
}
