package locks

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	dd "github.com/doubledutch-lock/doubledutch/client"
)

// This file keeps a nested request (nested.go) from queueing behind a waiter that itself waits for
// the enclosing run. For example:
//
//  1. A run holds db in shared mode.
//  2. A writer starts to wait for db.
//  3. 10 s later, the run's command requests db in shared mode too.
//
// Queues are fair, so the request would wait for the writer, the writer for the run, and the run
// for its command. The same happens behind a subtree lock above the locks of both, and behind a
// request for more permits than the enclosing run leaves. The server solves that for a session, but
// it does not know that two runs belong together. So the request takes two steps:
//
//   - Before it queues, it reads the queues that may have such a waiter (nested_holds.go), and asks
//     for a head start that passes the waiter. In the example, that is 11 s.
//   - After each poll, it checks whether it is behind such a waiter all the same, and then fails
//     with a deadlock. The server may have rejected the head start, or the waiter may be new.

// headStartMargin covers the time between reading a queue and joining it.
const headStartMargin = time.Second

// priority returns how long ago the waiter counts as having arrived, given its head start.
func (w *waiterResponse) priority() time.Duration {
	return time.Duration((w.Waited + w.HeadStart) * float64(time.Second))
}

// sendNested is like send for a request inside the runs with the given lock keys. It fails instead
// of waiting for one of those runs, directly or behind another waiter.
func (r *Request) sendNested(ctx context.Context, keys []string, options []dd.LockOption) (*dd.Lease, error) {
	holds, err := r.checkOuterRuns(ctx, keys)
	if err != nil {
		return nil, err
	}

	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	ownHeadStart := r.Options.HeadStart.Value()
	headStart := max(r.headStartPast(ctx, holds), ownHeadStart)

	// OnPlace must not block, so a goroutine does the checks. If one fails, it cancels the wait.
	polls := make(chan time.Time, 1)
	go func() { cancel(r.checkWhileQueued(ctx, keys, holds, polls)) }()

	lease, err := r.sendWithHeadStart(ctx, options, headStart, polls)
	if headStart > ownHeadStart && mayRejectHeadStart(err) {
		lease, err = r.sendWithHeadStart(ctx, options, ownHeadStart, polls)
	}

	cause := context.Cause(ctx)
	checkHasFailed := errors.Is(cause, dd.ErrDeadlock) || errors.Is(cause, dd.ErrHeld)
	if err != nil && checkHasFailed {
		return nil, cause
	}
	return lease, err
}

// sendWithHeadStart is like send. After each poll that leaves r in the queue, it updates
// r.position, and sends r's time of arrival on polls. That time is backdated by the head start.
func (r *Request) sendWithHeadStart(
	ctx context.Context,
	options []dd.LockOption,
	headStart time.Duration,
	polls chan<- time.Time,
) (*dd.Lease, error) {
	arrival := time.Now().Add(-headStart)
	onPlace := func(place dd.Place) {
		r.position.Store(&place)
		select {
		case polls <- arrival:
		default: // a check is already due, and will see the new position
		}
	}
	return r.send(ctx, append(slices.Clone(options), dd.HeadStart(headStart), dd.OnPlace(onPlace)))
}

// checkOuterRuns returns an error if the enclosing runs hold what r needs. Otherwise it returns the
// ways in which a waiter could come between them and r. If a read fails, the result is incomplete,
// and r.outerReadFailed is set.
func (r *Request) checkOuterRuns(ctx context.Context, keys []string) ([]outerHold, error) {
	r.outerReadFailed = false
	if name := r.blockedByOuterRun(ctx, keys); name != "" {
		text := fmt.Sprintf("%q is held by the run that started this command, so it would wait for itself", name)
		return nil, &dd.Problem{Status: http.StatusConflict, Code: "held", Detail: text}
	}
	return r.outerHolds(ctx, keys), nil
}

// checkWhileQueued checks r's position after each poll. It returns an error as soon as r turns out
// to wait for an enclosing run, and nil when ctx is done.
func (r *Request) checkWhileQueued(ctx context.Context, keys []string, holds []outerHold, polls <-chan time.Time) error {
	for {
		var arrival time.Time
		select {
		case <-ctx.Done():
			return nil
		case arrival = <-polls:
		}

		if r.outerReadFailed { // the acquire has outlasted an outage that the check did not
			var err error
			if holds, err = r.checkOuterRuns(ctx, keys); err != nil {
				return err
			}
		}
		if err := r.checkBlockers(ctx, holds, r.position.Load(), arrival); err != nil {
			return err
		}
	}
}

// mayRejectHeadStart reports whether err is how a server rejects a head start that is too long,
// either for the access token or for any client.
func mayRejectHeadStart(err error) bool {
	var problem *dd.Problem
	return errors.As(err, &problem) && (problem.Code == "forbidden" || problem.Code == "invalid_request")
}

// headStartPast returns the head start that passes all waiters for the enclosing runs, or 0.
func (r *Request) headStartPast(ctx context.Context, holds []outerHold) (headStart time.Duration) {
	for _, hold := range holds {
		if waiter := r.firstWaiterFor(ctx, hold); waiter != nil {
			headStart = max(headStart, waiter.priority()+headStartMargin)
		}
	}
	return headStart
}

// checkBlockers returns an error if r is queued behind a waiter for one of the holds.
func (r *Request) checkBlockers(ctx context.Context, holds []outerHold, place *dd.Place, arrival time.Time) error {
	for _, hold := range holds {
		if blockedBy := r.blocker(ctx, hold, place, arrival); blockedBy != nil {
			text := fmt.Sprintf("the request would cause a deadlock: it is blocked by %s, which waits for %q, held by the run that started this command; "+
				"acquire both locks with one run", blockerText(blockedBy), hold.name)
			return &dd.Problem{Status: http.StatusConflict, Code: "deadlock", Detail: text} // as for a session
		}
	}
	return nil
}

// blocker returns a waiter that waits for the hold and blocks r, or nil if there is none.
//
// The server reports two things about r's place. Position is its position in the queues of its own
// locks. BlockedBy is set if r also waits for a related lock, which is a subtree lock above one of
// its locks, or a lock below a subtree that it requests. There are three ways to be blocked:
//
//	Inside a run of   A request for           Is behind a waiter
//	a/x               a/y                     in the related queue of the tree a/
//	a/, shared        the tree a/, shared     below the outer tree, such as a writer of a/z
//	db, shared        db, shared              in its own queue, such as a writer of db
//
// A pool can still be granted another lock, so only the first way applies to it.
//
// The first and the third way read the hold's queue, to see whether the waiter waits for the hold.
// The second needs no such check, because the modes prove it:
//
//  1. The waiter's lock is below the outer tree, so the lock of r that it blocks overlaps that
//     tree.
//  2. r wants that lock in shared mode, or checkOuterRuns would have rejected r.
//  3. Only an exclusive waiter blocks a shared request.
//  4. An exclusive waiter below a tree waits for every holder of that tree.
func (r *Request) blocker(ctx context.Context, hold outerHold, place *dd.Place, arrival time.Time) *dd.Blocker {
	related := place.BlockedBy
	isBehindRelatedWaiter := related != nil && related.Queued

	switch {
	case isBehindRelatedWaiter && related.Name == hold.queue:
		return r.blockerInRelatedQueue(ctx, hold, related)
	case r.Options.IsPool():
		return nil
	case isBehindRelatedWaiter && hold.tree && covers(hold.name, related.Name):
		// Any queue below the outer tree counts, whether or not an outerHold has it. A request for
		// a tree cannot list the queues below it beforehand.
		return related
	case place.Position > 1 && slices.Contains(r.Options.names, hold.queue):
		return r.blockerInOwnQueue(ctx, hold, place.Position, arrival)
	}
	return nil
}

// blockerInRelatedQueue returns related if that waiter, which is in the hold's queue and blocks r,
// waits for the hold. The server does not give its position, but that follows from the modes: an
// exclusive request is blocked by the first waiter, and a shared one by the first exclusive waiter.
func (r *Request) blockerInRelatedQueue(ctx context.Context, hold outerHold, related *dd.Blocker) *dd.Blocker {
	waiter := r.firstWaiterFor(ctx, hold)
	if waiter == nil {
		return nil
	}

	// The server does not say which of r's locks is blocked, so r counts as exclusive if any of
	// them is, even one that has nothing to do with this queue. That can only postpone the error:
	// once the earlier waiters have left, waiter is the first, and the next poll reports it.
	isExclusive := slices.ContainsFunc(r.Options.names, func(name string) bool { return !r.Options.isShared(name) })
	if isExclusive && waiter.Position != 1 {
		return nil // r is blocked by an earlier waiter, which can still be served
	}
	return related
}

// blockerInOwnQueue returns a waiter for the hold that is ahead of r in the hold's queue, or nil.
func (r *Request) blockerInOwnQueue(ctx context.Context, hold outerHold, position int, arrival time.Time) *dd.Blocker {
	waiter := r.firstWaiterFor(ctx, hold)
	if waiter == nil || waiter.Position >= position {
		return nil
	}

	// The position of a multi-lock request is its worst one, which may be in another queue. So its
	// time of arrival must also be later than the waiter's.
	if len(r.Options.names) > 1 && waiter.priority() <= time.Since(arrival) {
		return nil
	}
	return &dd.Blocker{Name: hold.queue, Queued: true, Owner: waiter.Owner, Identity: waiter.Identity}
}
