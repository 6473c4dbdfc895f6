package diagnostics

import (
	"fmt"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// This file reports queues that stall through no fault of the lock's holders.

// heldUpQueue reports a lock that has room, but whose first waiter needs another lock and keeps
// later waiters out. They may belong to a team that cannot even read that other lock.
func (a *analysis) heldUpQueue() {
	if !a.lock.HeldUp || len(a.lock.Waiters) == 0 {
		return
	}
	waited := a.now.Sub(a.lock.Waiters[0].Since)
	if waited <= shortDelay {
		return
	}
	wait, delaysOthers := a.table.NeedlessWait(a.lock.Name)
	if !delaysOthers {
		return
	}

	describe := func(otherLock, cause string) (summary, text string) {
		who := Owner(wait.Owner)
		summary = fmt.Sprintf("%s also needs %s; %d waiting", who, otherLock, a.lock.NumWaiters)
		text = fmt.Sprintf("The lock has room, but %s. The first of them, %s, has waited for %s and also needs %s%s.",
			count(a.lock.NumWaiters, "client is waiting", "clients are waiting"), who, FormatDuration(waited), otherLock, cause)
		return summary, text
	}

	summary, text := describe(fmt.Sprintf("%q", wait.Lock), ", which "+a.causeOf(&wait))
	finding := a.add(BlockedQueue, 750+min(waited.Hours(), 49), summary, text,
		"Free the other lock, or stop the first waiter. To prevent this, acquire a contended lock first and on its own, not together with a lock that others share.",
		Figure{"waiting", float64(a.lock.NumWaiters)}, Figure{"waited", waited.Seconds()})

	finding.Others = []string{wait.Lock}
	if wait.Via != "" {
		finding.Others = append(finding.Others, wait.Via)
	}
	finding.redactedSummary, finding.redactedText = describe("another lock", ". You have no permission to read what it waits for")
}

// causeOf says why the lock that a client waits for is unavailable, as the predicate of a sentence.
func (a *analysis) causeOf(wait *locktable.Wait) string {
	other := a.table.Restrictions(wait.Lock)
	switch {
	case other.Paused:
		return "is paused by a limit of 0"
	case other.BlockedUntil != 0:
		return "is in a lock delay for another " + FormatDuration(other.BlockedUntil.Sub(a.now))
	case other.Exhausted:
		return "is an exhausted rate limit"
	case wait.Via != "":
		return fmt.Sprintf("is blocked by %s on %q", Owner(wait.HeldBy), wait.Via)
	case wait.Queued:
		return Owner(wait.HeldBy) + " has requested earlier"
	case wait.Token != 0:
		return "is held by " + Owner(wait.HeldBy)
	}
	return "is blocked by the lock delay of a lock above or below it"
}

// pausedLimit reports a pause that may have been forgotten.
func (a *analysis) pausedLimit() {
	if !a.lock.Paused || a.lock.NumWaiters == 0 {
		return
	}
	since, known := a.table.PausedSince(a.lock.Name)
	pausedFor := a.now.Sub(since)
	if !known || pausedFor < longPause {
		return
	}

	a.add(LimitPaused, 400,
		fmt.Sprintf("for %s; %d waiting", FormatDuration(pausedFor), a.lock.NumWaiters),
		fmt.Sprintf("The lock has been paused by a limit of 0 for %s, and %s.",
			FormatDuration(pausedFor), count(a.lock.NumWaiters, "client is waiting", "clients are waiting")),
		`Resume it with "doubledutch limit set". If the pause is meant to last, stop the clients.`,
		Figure{"waiting", float64(a.lock.NumWaiters)}, Figure{"paused_for", pausedFor.Seconds()})
}
