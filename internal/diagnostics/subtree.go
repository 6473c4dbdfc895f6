package diagnostics

import (
	"fmt"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// subtree reports a subtree lock that holds up other locks. Its own queue may be empty, and it
// blocks later requests below it even while it only waits.
func (a *analysis) subtree() {
	switch l := a.lock; {
	case !l.Tree || l.Election:
	case len(l.Holders) > 0:
		a.heldSubtree(&l.Holders[0])
	case len(l.Waiters) > 0:
		a.waitingSubtree(&l.Waiters[0])
	}
}

// blocksTooMuch reports whether a subtree lock of the given age blocks many clients, or some for a
// long time.
func (a *analysis) blocksTooMuch(age time.Duration) bool {
	return a.lock.Blocking >= manyWaiters || (a.lock.Blocking > 0 && age > shortDelay)
}

func (a *analysis) heldSubtree(h *locktable.HolderInfo) {
	held := a.now.Sub(h.Since)
	if !a.blocksTooMuch(held) {
		return
	}
	f := a.addSubtree(fmt.Sprintf("%s has held it for %s", Owner(h.Owner), FormatDuration(held)),
		fmt.Sprintf("%s has held this subtree lock for %s.", Owner(h.Owner), FormatDuration(held)),
		"The locks below it are unavailable until it is released. Ask the holder to release it, or lock a smaller subtree.", Figure{"held_for", held.Seconds()})
	f.routine = held <= shortDelay
}

func (a *analysis) waitingSubtree(w *locktable.WaiterInfo) {
	waited, by := a.now.Sub(w.Since), w.BlockedBy
	summary := fmt.Sprintf("%s has waited %s", Owner(w.Owner), FormatDuration(waited))
	if by == nil {
		if a.blocksTooMuch(waited) {
			f := a.addSubtree(summary, fmt.Sprintf("%s has waited for this subtree lock for %s.", Owner(w.Owner), FormatDuration(waited)),
				"It waits for a lock delay, or for the other locks of its request. Cancel the request to unblock the locks below it.", Figure{"waited", waited.Seconds()})
			f.routine = waited <= shortDelay
		}
		return
	}
	obstacle := a.obstacleOf(by)
	if !a.blocksTooMuch(waited) && (obstacle == "" || waited <= shortDelay) {
		return
	}
	text := fmt.Sprintf("%s has waited for this subtree lock for %s, ", Owner(w.Owner), FormatDuration(waited))
	advice := "Later requests below a subtree lock wait behind it. Check the lock that it waits for."
	switch {
	case obstacle != "":
		text += fmt.Sprintf("behind %s, whose earlier request for %q %s.", Owner(by.Owner), by.Name, obstacle)
		advice = "Request the subtree lock again with a head start (--head-start) that is longer than that client has waited, so that it goes first."
	case by.Queued:
		text += fmt.Sprintf("behind the earlier request of %s for %q.", Owner(by.Owner), by.Name)
	case by.Token == 0:
		text += fmt.Sprintf("because %q is in a lock delay.", by.Name)
	default:
		text += fmt.Sprintf("because %s holds %q.", Owner(by.Owner), by.Name)
	}
	f := a.addSubtree(fmt.Sprintf("%s for %q", summary, by.Name), text, advice, Figure{"waited", waited.Seconds()})
	f.Others, f.routine = []string{by.Name}, waited <= shortDelay
}

// obstacleOf says why the waiter by, which is below the subtree lock, cannot be served although its
// lock is not held. It returns "" if by is anything else.
func (a *analysis) obstacleOf(by *locktable.Blocker) string {
	if !by.Queued || !locktable.Covers(a.lock.Name, by.Name) {
		return ""
	}
	switch l, _ := a.table.Lock(by.Name, 1); {
	case l.Paused:
		return "waits because that lock is paused"
	case l.Per > 0 && len(l.Waiters) > 0 && l.Taken+uint64(max(1, l.Waiters[0].Permits.Take)) > uint64(l.Slots):
		return "waits because that rate limit is exhausted"
	case l.NumHolders == 0 && len(l.Waiters) > 0 && l.Waiters[0].Set > 0:
		return "waits for the other locks of a multi-lock request"
	}
	return ""
}

func (a *analysis) addSubtree(summary, text, advice string, age Figure) *Finding {
	n := a.lock.Blocking
	if n > 0 {
		summary += "; blocks " + count(n, "client", "clients")
		text += fmt.Sprintf(" It blocks %s for other locks.", count(n, "client that waits", "clients that wait"))
	}
	return a.add(BlockingSubtree, 800+float64(min(n, 4999))/100, summary, text, advice, age, Figure{"blocking", float64(n)})
}
