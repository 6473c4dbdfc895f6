package diagnostics

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// Kind is the type of a finding. Its values are part of the HTTP API.
type Kind string

// The kinds of findings.
const (
	Deadlock  Kind = "deadlock"   // acquires were rejected because they would have deadlocked
	LongHold  Kind = "long_hold"  // a lease is unusually long, and there are waiters
	Expiring  Kind = "expiring"   // a lease is about to expire and is not being renewed
	Lost      Kind = "lost_lease" // leases expired instead of being released
	LongQueue Kind = "long_queue" // there are many waiters
	ShortTTL  Kind = "short_ttl"  // the work takes about the TTL, and is not renewed
	Polling   Kind = "polling"    // clients poll instead of waiting in the queue
)

// Kinds lists all kinds, from most to least important.
var Kinds = []Kind{Deadlock, LongHold, Expiring, Lost, LongQueue, ShortTTL, Polling}

// Finding is one problem with one lock.
type Finding struct {
	Kind Kind
	Lock string
	// Weight ranks findings. Higher is more important.
	Weight float64
	// Text states the problem and Advice the fix. Both are for humans.
	Text, Advice string
	// Figures has the numbers in Text in machine-readable form: counts, and durations in seconds.
	Figures []Figure
	// Others lists the other locks that Text names.
	Others []string
}

// Figure is a named number.
type Figure struct {
	Name  string
	Value float64
}

// Thresholds for findings.
const (
	manyWaiters    = 5
	manyPolls      = 20
	fewPastHolds   = 5                // fewer past leases are too few to tell what is usual
	shortHold      = 10 * time.Second // a shorter lease is never reported as too long
	minReportedTTL = 5 * time.Second  // a shorter TTL is always about to expire
)

// Analyze returns the findings for one lock. l must include the lock's first holders and waiters,
// past is its lease history, which may be empty, and now is the cluster time.
func Analyze(l *locktable.LockInfo, past []locktable.PastHold, t *Trouble, now locktable.Time) []Finding {
	a := analysis{lock: l, trouble: t, now: now}
	for i := range past {
		a.usual = append(a.usual, past[i].Ended.Sub(past[i].Since))
	}
	slices.Sort(a.usual)
	a.deadlocks()
	a.holder()
	a.lost()
	a.queue()
	a.polls()
	return a.found
}

type analysis struct {
	lock    *locktable.LockInfo
	trouble *Trouble
	now     locktable.Time
	usual   []time.Duration // durations of past leases, sorted
	found   []Finding
}

func (a *analysis) add(kind Kind, weight float64, text, advice string, figures ...Figure) {
	a.found = append(a.found, Finding{Kind: kind, Lock: a.lock.Name, Weight: weight, Text: text, Advice: advice, Figures: figures})
}

func (a *analysis) deadlocks() {
	n := a.trouble.Deadlocks
	if n == 0 {
		return
	}
	text := fmt.Sprintf("The server rejected %s in the last hour that would have deadlocked.", count(n, "request", "requests"))
	if len(a.trouble.Cycle) > 0 {
		text += " Most recent cycle: " + Chain(a.trouble.Cycle) + "."
	}
	a.add(Deadlock, 900+float64(n), text, "Acquire these locks in the same order everywhere, or in one multi-lock acquire.", Figure{"deadlocks", float64(n)})
	for _, w := range a.trouble.Cycle {
		f := &a.found[len(a.found)-1]
		if f.Others = append(f.Others, w.Lock); w.Via != "" {
			f.Others = append(f.Others, w.Via)
		}
	}
}

// holder checks whether the first holder has held the lock unusually long, and whether it renews.
func (a *analysis) holder() {
	if len(a.lock.Holders) == 0 {
		return
	}
	h := &a.lock.Holders[0]
	held, left := a.now.Sub(h.Since), h.Deadline.Sub(a.now)
	who := Owner(h.Owner)
	if p99, ok := a.percentile99(); ok && a.lock.NumWaiters > 0 && held > shortHold && held > 2*p99 {
		a.add(LongHold, 700+min(held.Hours(), 99),
			fmt.Sprintf("%s has held the lock for %s while %s. The last %d leases lasted at most %s.", who, FormatDuration(held), a.waiting(), len(a.usual), FormatDuration(p99)),
			"Check what the holder is doing. Ask it to release the lock, or force-release the lock if the holder is dead.",
			Figure{"held_for", held.Seconds()}, Figure{"usual", p99.Seconds()}, Figure{"waiting", float64(a.lock.NumWaiters)})
	}
	// A client that renews after a third of the TTL always has more than half of it left.
	if h.TTL >= minReportedTTL && left > 0 && left < h.TTL/4 {
		a.add(Expiring, 500+float64(min(a.lock.NumWaiters, 99)),
			fmt.Sprintf("%s has not renewed its lease, which expires in %s.", who, FormatDuration(left)),
			"If the holder is still working, make it renew after a third of the TTL, or use a longer TTL.",
			Figure{"expires_in", left.Seconds()}, Figure{"ttl", h.TTL.Seconds()})
	}
	a.checkTTL(h, held+left)
}

// checkTTL reports a lease that is not renewed and whose TTL barely covers the usual work. whole is
// the time from the grant to the current deadline.
func (a *analysis) checkTTL(h *locktable.HolderInfo, whole time.Duration) {
	p99, ok := a.percentile99()
	renewed := whole > h.TTL+h.TTL/20
	if !ok || renewed || p99 < h.TTL*8/10 || p99 > h.TTL*11/10 {
		return
	}
	better := max(3*p99, 30*time.Second).Round(time.Second)
	a.add(ShortTTL, 200,
		fmt.Sprintf("The TTL is %s, and the longest of the last %d leases lasted %s.", FormatDuration(h.TTL), len(a.usual), FormatDuration(p99)),
		fmt.Sprintf("Set the TTL to %s, or renew the lease during the work.", FormatDuration(better)),
		Figure{"ttl", h.TTL.Seconds()}, Figure{"usual", p99.Seconds()}, Figure{"better_ttl", better.Seconds()})
}

func (a *analysis) lost() {
	t := a.trouble
	if t.Lost == 0 {
		return
	}
	a.add(Lost, 400+float64(min(t.Lost, 99)),
		fmt.Sprintf("%s expired in the last hour. The most recent belonged to %s and lasted %s.", count(t.Lost, "lease", "leases"), Owner(t.LostOwner), FormatDuration(t.LostFor)),
		"Check whether the client crashed. If its work outlasts the TTL, make it renew the lease, or use a longer TTL.",
		Figure{"lost", float64(t.Lost)}, Figure{"held_for", t.LostFor.Seconds()})
}

func (a *analysis) queue() {
	n := a.lock.NumWaiters
	if n < manyWaiters {
		return
	}
	text := fmt.Sprintf("%d clients are waiting.", n)
	figures := []Figure{{"waiting", float64(n)}}
	// While the current lease is unusually long, past leases do not predict the wait.
	overdue := slices.ContainsFunc(a.found, func(f Finding) bool { return f.Kind == LongHold })
	if e := a.lock.Expected; e > 0 && !overdue {
		text += fmt.Sprintf(" A client that joins the queue now may wait %s.", FormatDuration(e))
		figures = append(figures, Figure{"expected_wait", e.Seconds()})
	}
	advice := "Hold the lock for less time, split it into several locks, or make it a semaphore (slots)."
	switch {
	case a.lock.Paused:
		advice = `The lock is paused by a limit of 0. Raise it with "doubledutch limit set".`
	case a.lock.Per > 0:
		advice = "The rate limit is exhausted. Reduce the demand or the weights, report actual usage, or raise the limit."
	case a.lock.NumHolders == 0 && a.lock.BlockedBy != nil:
		advice = "The lock has no holder, but a subtree lock blocks it. Check the lock that blocked_by names."
	}
	a.add(LongQueue, 300+float64(min(n, 9999))/100, text, advice, figures...)
}

func (a *analysis) polls() {
	n := a.trouble.Polls
	if n < manyPolls {
		return
	}
	a.add(Polling, 100+float64(min(n, 9999))/100,
		fmt.Sprintf("Clients are polling: %d try-lock requests failed in the last hour, most recently from %s.", n, Owner(a.trouble.PollOwner)),
		"Wait in the queue instead (wait, or timeout in the text and classic APIs). It is fair and takes only one request.", Figure{"polls", float64(n)})
}

func (a *analysis) waiting() string {
	if a.lock.NumWaiters == 1 {
		return "1 client is waiting"
	}
	return strconv.Itoa(a.lock.NumWaiters) + " clients are waiting"
}

// percentile99 returns the 99th percentile of the past leases' durations, if there are enough of
// them.
func (a *analysis) percentile99() (time.Duration, bool) {
	if len(a.usual) < fewPastHolds {
		return 0, false
	}
	return a.usual[(len(a.usual)*99-1)/100], true
}

// Chain describes a chain of waiting clients.
func Chain(waits []locktable.Wait) string {
	var steps []string
	for _, w := range waits {
		cause := "held by " + Owner(w.HeldBy)
		if w.Via != "" {
			cause = fmt.Sprintf("blocked by %s on %q", Owner(w.HeldBy), w.Via)
		}
		steps = append(steps, fmt.Sprintf("%s waits for %q, %s", Owner(w.Owner), w.Lock, cause))
	}
	return strings.Join(steps, "; ")
}

// Owner formats an owner, which may be empty, for use in a sentence.
func Owner(owner string) string {
	if name := locktable.DisplayOwner(owner); name != "" {
		return name
	}
	return "an unnamed client"
}

func count(n int, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return strconv.Itoa(n) + " " + many
}

// FormatDuration formats a duration with at most two units: 12.3s, 4m10s, 2h05m, 3d4h.
func FormatDuration(d time.Duration) string {
	switch {
	case d < 0:
		return "0s"
	case d < time.Second:
		return strconv.FormatInt(d.Milliseconds(), 10) + "ms"
	case d < time.Minute:
		return strconv.FormatFloat(d.Truncate(100*time.Millisecond).Seconds(), 'f', -1, 64) + "s"
	case d < time.Hour:
		return fmt.Sprintf("%dm%02ds", int(d.Minutes()), int(d.Seconds())%60)
	case d < 24*time.Hour:
		return fmt.Sprintf("%dh%02dm", int(d.Hours()), int(d.Minutes())%60)
	}
	return fmt.Sprintf("%dd%dh", int(d.Hours())/24, int(d.Hours())%24)
}
