package diagnostics

import (
	"fmt"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// subtree reports a subtree lock that holds up other locks. Its own queue may be empty, and it
// blocks later requests below it even while it only waits.
func (a *analysis) subtree() {
	switch lock := a.lock; {
	case !lock.Tree || lock.Election:
	case len(lock.Holders) > 0:
		a.heldSubtree(&lock.Holders[0])
	case len(lock.Waiters) > 0:
		a.waitingSubtree(&lock.Waiters[0])
	}
}

// blocksTooMuch reports whether a subtree lock of the given age blocks many clients, or some for a
// long time.
func (a *analysis) blocksTooMuch(age time.Duration) bool {
	return a.lock.Blocking >= manyWaiters || (a.lock.Blocking > 0 && age > shortDelay)
}

func (a *analysis) heldSubtree(holder *locktable.HolderInfo) {
	held := a.now.Sub(holder.Since)
	if !a.blocksTooMuch(held) {
		return
	}

	finding := a.addSubtree(fmt.Sprintf("%s has held it for %s", Owner(holder.Owner), FormatDuration(held)),
		fmt.Sprintf("%s has held this subtree lock for %s.", Owner(holder.Owner), FormatDuration(held)),
		"The locks below it are unavailable until it is released. Ask the holder to release it, or lock a smaller subtree.",
		Figure{"held_for", held.Seconds()})
	finding.routine = held <= shortDelay
}

func (a *analysis) waitingSubtree(waiter *locktable.WaiterInfo) {
	waited, blocker := a.now.Sub(waiter.Since), waiter.BlockedBy
	summary := fmt.Sprintf("%s has waited %s", Owner(waiter.Owner), FormatDuration(waited))
	if blocker == nil {
		if a.blocksTooMuch(waited) {
			finding := a.addSubtree(summary,
				fmt.Sprintf("%s has waited for this subtree lock for %s.", Owner(waiter.Owner), FormatDuration(waited)),
				"It waits for a lock delay, or for the other locks of its request. Cancel the request to unblock the locks below it.",
				Figure{"waited", waited.Seconds()})
			finding.routine = waited <= shortDelay
		}
		return
	}

	obstacle := a.obstacleOf(blocker)
	if !a.blocksTooMuch(waited) && (obstacle == "" || waited <= shortDelay) {
		return
	}

	text := fmt.Sprintf("%s has waited for this subtree lock for %s, ", Owner(waiter.Owner), FormatDuration(waited))
	advice := "Later requests below a subtree lock wait behind it. Check the lock that it waits for."
	switch {
	case obstacle != "":
		text += fmt.Sprintf("behind %s, whose earlier request for %q %s.", Owner(blocker.Owner), blocker.Name, obstacle)
		advice = "Request the subtree lock again with a head start (--head-start) that is longer than that client has waited, so that it goes first."
	case blocker.Queued:
		text += fmt.Sprintf("behind the earlier request of %s for %q.", Owner(blocker.Owner), blocker.Name)
	case blocker.Token == 0:
		text += fmt.Sprintf("because %q is in a lock delay.", blocker.Name)
	default:
		text += fmt.Sprintf("because %s holds %q.", Owner(blocker.Owner), blocker.Name)
	}

	finding := a.addSubtree(fmt.Sprintf("%s for %q", summary, blocker.Name), text, advice, Figure{"waited", waited.Seconds()})
	finding.Others, finding.routine = []string{blocker.Name}, waited <= shortDelay
}

// obstacleOf says why blocker, a waiter below the subtree lock, cannot be served although its lock
// is not held. It returns "" for any other blocker.
func (a *analysis) obstacleOf(blocker *locktable.Blocker) string {
	if !blocker.Queued || !locktable.Covers(a.lock.Name, blocker.Name) {
		return ""
	}

	switch lock, _ := a.table.Lock(blocker.Name, 1); {
	case lock.Paused:
		return "waits because that lock is paused"
	case a.table.Restrictions(blocker.Name).Exhausted:
		return "waits because that rate limit is exhausted"
	case lock.NumHolders == 0 && len(lock.Waiters) > 0 && lock.Waiters[0].Set > 0:
		return "waits for the other locks of a multi-lock request"
	}
	return ""
}

func (a *analysis) addSubtree(summary, text, advice string, age Figure) *Finding {
	blocked := a.lock.Blocking
	if blocked > 0 {
		summary += "; blocks " + count(blocked, "client", "clients")
		text += fmt.Sprintf(" It blocks %s for other locks.", count(blocked, "client that waits", "clients that wait"))
	}
	return a.add(BlockingSubtree, 800+float64(min(blocked, 4999))/100, summary, text, advice,
		age, Figure{"blocking", float64(blocked)})
}
