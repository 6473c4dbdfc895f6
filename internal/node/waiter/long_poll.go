package waiter

import (
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// A long poll whose queue position was taken over by another request with the same lock key returns
// after at most this long. If it returned immediately, two clients that share a key by mistake
// would displace each other in a busy loop.
const supersededDelay = time.Second

// isLongPoll reports whether w returns before its wait ends.
func (w *waiter) isLongPoll() bool {
	wait := time.Duration(w.request.GetWait())
	return w.policy.Poll > 0 && (wait < 0 || w.policy.Poll < wait)
}

// timeout returns how long w may block. A negative value means forever.
func (w *waiter) timeout() time.Duration {
	if w.isLongPoll() {
		return w.policy.Poll
	}
	return time.Duration(w.request.GetWait())
}

// after returns a channel that is ready d after the start of the request, or never if d is
// negative.
func (w *waiter) after(d time.Duration) <-chan time.Time {
	if d < 0 {
		return nil
	}
	return time.After(d - time.Since(w.start))
}

// isSuperseded reports whether a Cancelled result may only mean that another request with the same
// lock key now owns the queue position. That request may be a delayed earlier one of the same
// client. A lagging table can still show a position that is really gone, so w keeps the result.
func (m *Manager) isSuperseded(w *waiter, result *locktable.Outcome) (stillQueued bool) {
	if w.policy.Poll == 0 || result.Code != locktable.Cancelled {
		return false
	}
	m.fsm.View(func(table *locktable.Table) { _, stillQueued = w.lookUp(table) })
	w.cancellation = result
	return stillQueued
}

// endLongPoll sets outcome to the current queue position of w, or to its result if that has just
// arrived.
func (m *Manager) endLongPoll(w *waiter, outcome *locktable.Outcome) {
	select {
	case result := <-w.result:
		if result != nil && !m.isSuperseded(w, result) {
			*outcome = *result
			return
		}
	default:
	}

	cancelled := false
	*outcome = w.queuedOutcome
	m.fsm.View(func(table *locktable.Table) {
		outcome.Now = max(outcome.Now, table.Now())
		if task := w.taskInfo(table); task != nil {
			outcome.Task = task
		}

		info, known := w.lookUp(table)
		cancelled = !known && w.cancellation != nil
		if !known || info.Held {
			return // this node has not applied the acquire yet, or another request got the grant
		}

		outcome.Position, outcome.Expected, outcome.Waited = info.Position, info.Expected, outcome.Now.Sub(info.Since)
		outcome.BlockedBy = info.BlockedBy
		outcome.Holder = &locktable.Holder{Waiters: longestQueue(table, &info)}
	})
	if cancelled {
		*outcome = *w.cancellation
		return
	}

	if outcome.Holder == nil {
		outcome.Holder = &locktable.Holder{Waiters: outcome.Position}
	}
	outcome.Deadline = outcome.Now.Add(m.remainingGrace(w))
}

// longestQueue returns the length of the longest queue in which a lock key waits.
func longestQueue(table *locktable.Table, key *locktable.KeyInfo) (length int) {
	names := key.Names
	if len(names) == 0 {
		names = []string{key.Lock}
	}

	for _, name := range names {
		lock, _ := table.Lock(name, 0)
		length = max(length, lock.NumWaiters)
	}
	return length
}

// remainingGrace returns the minimum time that the queue position of w lasts without another
// request: until its grace period or its wait ends.
func (m *Manager) remainingGrace(w *waiter) time.Duration {
	remaining := m.fsm.WaiterGrace() - m.registry.sinceKeptAlive(w)
	if wait := time.Duration(w.request.GetWait()); wait > 0 {
		remaining = min(remaining, wait-time.Since(w.start))
	}
	return max(remaining, 0)
}
