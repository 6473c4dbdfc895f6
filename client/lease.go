package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// Lease is a lock, or a set of locks, that is held. It renews itself until Unlock, or until it is lost. Its methods are safe for
// use by many goroutines.
type Lease struct {
	client  *Client
	names   []string
	key     string
	token   uint64
	waited  time.Duration
	locks   []grantedLock // in the order of names
	session *Session      // nil: the lease has its own lifetime
	keeper  *keeper       // in a session, it follows the keeper of the session

	usage   usage
	release sync.Once // starts giving it back
	freed   chan struct{}
	outcome error // of giving it back; may be read when freed is closed
}

// Ask is what somebody who wants the lock asks of its holder: finish what you can, and unlock. It is a request and no order.
type Ask struct {
	Owner, Reason string
	Since         time.Time     // by the cluster's calendar
	Within        time.Duration // how much time is given, from Since on
	DueIn         time.Duration // what was left of Within when the server said so
}

// Name is the name of the lock; of a set, the first.
func (l *Lease) Name() string { return l.names[0] }

// Names are the names of all locks of the lease. The caller must not change them.
func (l *Lease) Names() []string { return l.names }

// Token is the fencing token: greater than that of every grant before, over all locks. Give it to whatever the lock protects, and
// let that refuse tokens older than the newest it has seen. It is no secret.
func (l *Lease) Token() uint64 { return l.token }

// Key is the secret that the lock is held by: whoever has it can renew and release.
func (l *Lease) Key() string { return l.key }

// Permits returns the numbers of the semaphore permits that the lease holds, counting from 1. No
// other holder has the same numbers, so they can select a GPU, a port or a test database. The result
// is empty if the lock is not a semaphore or the lease holds more than 1,000 permits. For a lease on
// several locks, see [Lease.PermitsOf].
func (l *Lease) Permits() []int { return l.PermitsOf(l.Name()) }

// PermitsOf is like [Lease.Permits] for the named lock.
func (l *Lease) PermitsOf(name string) []int {
	if i := slices.Index(l.names, name); i >= 0 {
		return l.locks[i].Permits
	}
	return nil
}

// Waited is how long the server had the acquire in the queue.
func (l *Lease) Waited() time.Duration { return l.waited }

// Context ends before anybody else can have the lock: when the lease is lost, with a cause that is [ErrLost]; also when it is
// unlocked, with the cause [ErrReleased]. Do the work that the lock protects under it. It has the values of the context that
// Lock was called with, but not its end, which bounds the acquiring; see [Lease.With].
func (l *Lease) Context() context.Context { return l.keeper.context() }

// With returns a context that ends with ctx and also when the lease does. Call cancel when you no longer need the context.
func (l *Lease) With(ctx context.Context) (_ context.Context, cancel context.CancelFunc) {
	ctx, end := context.WithCancelCause(ctx)
	life := l.keeper.context()
	stop := context.AfterFunc(life, func() { end(context.Cause(life)) })
	return ctx, func() { stop(); end(nil) }
}

// Deadline is until when the lease can be relied on, as of now, if no further renewal succeeds: the moment that the last
// acknowledged request was sent, plus the lifetime that it brought, less 1 % and the margin. It has a reading of Go's monotonic
// clock; compare it with time.Now, and not with other clocks.
func (l *Lease) Deadline() time.Time { return time.Now().Add(l.Remaining()) }

// Remaining is the time until Deadline, and 0 once the lease is over. It looks at the clock itself, and so is right also when
// the program or the machine has just been stopped for a while.
func (l *Lease) Remaining() time.Duration { return l.keeper.remaining() }

// Lost is closed when you can no longer rely on the lease, although you did not unlock it.
func (l *Lease) Lost() <-chan struct{} { return l.keeper.loss() }

// Err is nil as long as the lease can be relied on, by the clock at this moment. Afterwards it says why not: [ErrLost] (with a
// *Problem if an operator broke the hold: it says who did so, and why), [ErrReleased], or [ErrClosed].
func (l *Lease) Err() error {
	if err := l.keeper.believed(); err != nil {
		return wrap(l.String(), err)
	}
	return nil
}

// Asked gets what others ask of the holder. The newest is kept until it is read.
func (l *Lease) Asked() <-chan Ask { return l.keeper.asks() }

// String names the lease, without its key.
func (l *Lease) String() string {
	return "lock " + quoteNames(l.names) + ", token " + strconv.FormatUint(l.token, 10)
}

// GoString is String: the key is not to be printed by accident.
func (l *Lease) GoString() string { return l.String() }

func quoteNames(names []string) string {
	quoted := make([]string, len(names))
	for i, n := range names {
		quoted[i] = strconv.Quote(n)
	}
	return strings.Join(quoted, ", ")
}

// Unlock gives the lock back, and ends the renewals. It returns
//
//   - nil: the server has released it, or it had been released by an earlier Unlock;
//   - an error that is [ErrLost]: the lease was lost before. It is released all the same, in case that it is still held;
//   - an error that is [ErrUnknown]: no server has acknowledged it. At the latest the lock falls free when its ttl has passed.
//
// When Unlock has returned nil, the lock is free, even if ctx had ended already, as is usual in a deferred call. ctx bounds how long Unlock
// waits for the server, but to no less than a second. The client tries for five seconds, in the background if need be. Further calls wait
// for the same result.
func (l *Lease) Unlock(ctx context.Context) error {
	begun := time.Now()
	l.release.Do(l.giveBack)
	select {
	case <-l.freed: // as usual
	default:
		if !heardIn(ctx, l.freed, lastWord-time.Since(begun)) {
			return wrap("unlock "+quoteNames(l.names), both(ErrUnknown, endOf(ctx)))
		}
	}
	if l.outcome == nil {
		return nil
	}
	return wrap("unlock "+quoteNames(l.names), l.outcome)
}

// giveBack ends the lease and releases it: at once if a server answers soon, else in the background.
func (l *Lease) giveBack() {
	before := l.keeper.believed()
	if before == nil && !l.keeper.finish(ErrReleased) {
		before = l.keeper.believed() // lost in this very moment
	}
	if errors.Is(before, ErrReleased) { // with its session
		close(l.freed)
		return
	}
	k := l.client.newCall(l.freeRequest().toFree(l.client), isReleased)
	if l.session == nil && !l.keeper.isRenewed() && l.releaseHere(before, k) {
		return
	}
	started := l.client.later(func(ctx context.Context) {
		defer close(l.freed)
		l.keeper.wait() // no renewal is under way
		res := k.run(ctx)
		for l.session != nil && res.usedUp() { // the session refused the number, which says nothing about the lock
			l.session.skip()
			res = l.client.free(ctx, l.freeRequest())
		}
		l.outcome = l.ended(ctx, before, res)
	})
	if !started {
		if k.slow != nil {
			k.slow.close()
		}
		l.outcome = ErrClosed
		close(l.freed)
	}
}

// releaseHere has k release the lease in this goroutine, and returns false if that takes longer than a last word.
func (l *Lease) releaseHere(before error, k *call) bool {
	l.client.returning.add()
	defer l.client.returning.done()
	if l.client.ctx.Err() != nil {
		return false
	}
	done, res := k.tryHere(context.Background(), l.client.clock.now().add(lastWord))
	if done {
		ctx, cancel := context.WithTimeout(l.client.ctx, lastWord)
		defer cancel()
		l.outcome = l.ended(ctx, before, res)
		close(l.freed)
	}
	return done
}

// ended is the outcome of a release. If it was refused because of what [Lease.Used] has said, the lock is released without that.
func (l *Lease) ended(ctx context.Context, before error, res result) error {
	reported, invalid := l.usage.drain()
	if reported && res.answer == nil && res.err == nil && errors.Is(res.problem, ErrRefused) {
		invalid, res = res.problem, l.client.free(ctx, l.freeRequest())
	}
	if err := givenBack(before, res); err != nil || invalid == nil {
		return err
	}
	return fmt.Errorf("released, but a usage report was dropped: %w", invalid)
}

// freeRequest releases the hold or gives up the place of the key.
func (l *Lease) freeRequest() *request {
	r := freeRequest(l.names[0], l.key)
	l.usage.addTo(r)
	if l.session != nil {
		l.session.number(r)
		r.header["Lock-Session"] = l.session.id
	}
	return r
}

func freeRequest(name, key string) *request {
	return &request{method: http.MethodDelete, path: lockPath(name), key: key}
}

// toFree makes r a request that is tried until its context ends.
func (r *request) toFree(c *Client) *request {
	r.patience, r.until = -1, c.clock.now().add(giveBackFor)
	return r
}

// free asks to release something until ctx ends.
func (c *Client) free(ctx context.Context, r *request) result {
	return c.do(ctx, r.toFree(c), isReleased)
}

// HandOver gives the lock to the first waiter of the given owner, ahead of all others in the queue, and ends the lease like Unlock. If no
// waiting client of that owner can hold the lock, the error is [ErrNoSuccessor] and the lease goes on. It does not work for leases of a
// session.
//
// Finish the work that the lock protects before you call HandOver: the context of the lease ends only afterwards, when the successor may
// already be working. If no server answers ([ErrUnknown]), the client renews the lease at once, and so finds out whether it is lost.
func (l *Lease) HandOver(ctx context.Context, to string) error {
	err := l.handOver(ctx, to)
	return wrap(fmt.Sprintf("hand %s over to %q", quoteNames(l.names), to), err)
}

func (l *Lease) handOver(ctx context.Context, to string) error {
	if err := l.keeper.believed(); err != nil {
		return err
	}
	ctx, end, err := l.client.begin(ctx)
	if err != nil {
		return err
	}
	defer end()
	l.keeper.leaves.Store(true)
	res := l.client.do(ctx, &request{
		method: http.MethodPost, path: lockPath(l.names[0]) + "/handover",
		body: toJSON(map[string]string{"key": l.key, "to": to}), patience: l.client.config.patience,
	}, isReleased)
	if res.answer != nil || res.problem != nil && res.err == nil && res.unsure && errors.Is(res.problem, ErrLost) {
		l.release.Do(func() {
			l.keeper.finish(ErrReleased)
			close(l.freed)
		})
		return nil
	}
	l.keeper.leaves.Store(false)
	l.keeper.wake() // a renewal shows whether it was handed over all the same
	return res.fault()
}
