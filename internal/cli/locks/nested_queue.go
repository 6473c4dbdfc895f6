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

// A nested run must not queue behind a waiter that waits for the enclosing run: a tree above the
// locks of both, a writer between two readers, or a request for more permits than the enclosing run
// leaves. The server solves that for a session, but it does not know that two runs belong together.
// So the nested run asks for a head start past such a waiter, and fails if it ends up behind the
// waiter all the same.

// headStartMargin covers the time between reading a queue and joining it.
const headStartMargin = time.Second

// priority returns how long ago the waiter counts as having arrived.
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
	headStart := max(r.headStartPast(ctx, holds), r.Options.HeadStart.Value())
	arrivals := make(chan time.Time, 1) // OnPlace must not block, so a goroutine does the checks
	go func() { cancel(r.checkWhileQueued(ctx, keys, holds, arrivals)) }()

	send := func(headStart time.Duration) (*dd.Lease, error) {
		arrival := time.Now().Add(-headStart)
		return r.send(ctx, append(slices.Clone(options), dd.HeadStart(headStart), dd.OnPlace(func(place dd.Place) {
			r.position.Store(&place)
			select {
			case arrivals <- arrival:
			default:
			}
		})))
	}

	lease, err := send(headStart)
	if headStart > r.Options.HeadStart.Value() && mayRejectHeadStart(err) {
		lease, err = send(r.Options.HeadStart.Value())
	}

	if cause := context.Cause(ctx); err != nil && (errors.Is(cause, dd.ErrDeadlock) || errors.Is(cause, dd.ErrHeld)) {
		return nil, cause
	}
	return lease, err
}

// checkOuterRuns returns an error if the enclosing runs hold what r needs, and otherwise their holds.
func (r *Request) checkOuterRuns(ctx context.Context, keys []string) ([]outerHold, error) {
	r.outerReadFailed = false
	if name := r.blockedByOuterRun(ctx, keys); name != "" {
		text := fmt.Sprintf("%q is held by the run that started this command, so it would wait for itself", name)
		return nil, &dd.Problem{Status: http.StatusConflict, Code: "held", Detail: text}
	}
	return r.outerHolds(ctx, keys), nil
}

// checkWhileQueued returns an error as soon as r turns out to wait for an enclosing run, and nil when
// ctx is done. After each poll, arrivals delivers when r counts as having arrived.
func (r *Request) checkWhileQueued(
	ctx context.Context,
	keys []string,
	holds []outerHold,
	arrivals <-chan time.Time,
) (err error) {
	for err == nil {
		select {
		case <-ctx.Done():
			return nil
		case arrival := <-arrivals:
			if r.outerReadFailed { // the acquire has outlasted an outage that the check did not
				if holds, err = r.checkOuterRuns(ctx, keys); err != nil {
					return err
				}
			}
			err = r.checkBlockers(ctx, holds, r.position.Load(), arrival)
		}
	}
	return err
}

// mayRejectHeadStart reports whether err is how a server rejects a head start that is too long,
// either for the access token or for any client.
func mayRejectHeadStart(err error) bool {
	var problem *dd.Problem
	return errors.As(err, &problem) && (problem.Code == "forbidden" || problem.Code == "invalid_request")
}

// headStartPast returns the head start that passes the waiters that holds hold up, or 0.
func (r *Request) headStartPast(ctx context.Context, holds []outerHold) (headStart time.Duration) {
	for _, hold := range holds {
		if waiter := r.firstWaiterFor(ctx, hold); waiter != nil {
			headStart = max(headStart, waiter.priority()+headStartMargin)
		}
	}
	return headStart
}

// checkBlockers returns an error if r is queued behind a waiter that one of holds holds up.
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

// blocker returns the waiter that the hold holds up if it blocks r, and otherwise nil.
func (r *Request) blocker(ctx context.Context, hold outerHold, place *dd.Place, arrival time.Time) *dd.Blocker {
	names := r.Options.names
	switch blockedBy := place.BlockedBy; {
	case blockedBy != nil && blockedBy.Queued && blockedBy.Name == hold.queue:
		// A shared request is blocked only by an exclusive waiter, and an exclusive request by the
		// first waiter.
		waiter := r.firstWaiterFor(ctx, hold)
		if waiter != nil && (waiter.Position == 1 ||
			!slices.ContainsFunc(names, func(name string) bool { return !r.Options.isShared(name) })) {
			return blockedBy
		}
	// A request for a tree cannot read all the queues below it beforehand.
	case blockedBy != nil && blockedBy.Queued && hold.tree &&
		covers(hold.name, blockedBy.Name) && !r.Options.IsPool():
		return blockedBy
	case place.Position > 1 && !r.Options.IsPool() && slices.Contains(names, hold.queue):
		// The position of a multi-lock request is its worst one, which may be in another queue.
		waiter := r.firstWaiterFor(ctx, hold)
		if waiter != nil && waiter.Position < place.Position &&
			(len(names) == 1 || waiter.priority() > time.Since(arrival)) {
			return &dd.Blocker{Name: hold.queue, Queued: true, Owner: waiter.Owner, Identity: waiter.Identity}
		}
	}
	return nil
}
