package diagnostics

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// Kind says what a finding is about. Its values are part of the HTTP interface.
type Kind string

// The kinds, in the order in which they matter.
const (
	Deadlock  Kind = "deadlock"   // acquires were refused because they would have waited for themselves
	LongHold  Kind = "long_hold"  // a hold lasts longer than earlier ones, and others wait
	Expiring  Kind = "expiring"   // a hold is about to expire, and nobody renews it
	Lost      Kind = "lost_lease" // leases expired before their clients released them
	LongQueue Kind = "long_queue" // many clients wait
	ShortTTL  Kind = "short_ttl"  // the lifetime is hardly longer than the work, and nobody renews it
	Polling   Kind = "polling"    // clients ask again and again where they could wait
)

// Kinds are all kinds, in the order in which they matter.
var Kinds = []Kind{Deadlock, LongHold, Expiring, Lost, LongQueue, ShortTTL, Polling}

// Finding is one thing about one lock that deserves attention.
type Finding struct {
	Kind Kind
	Lock string
	// Weight orders findings: the greatest matters most.
	Weight float64
	// Text gives the fact with its figures, Advice what to do or which setting to change. Both are for people.
	Text, Advice string
	// Figures are the numbers in Text, for programs: counts, and times in seconds.
	Figures []Figure
	// Others are the other locks that Text names.
	Others []string
}

// Figure is one number with its name.
type Figure struct {
	Name  string
	Value float64
}

// The bounds from which on there is a finding.
const (
	manyWaiters   = 5
	manyPolls     = 20
	fewPastHolds  = 5                // below that, nothing is usual
	shortHold     = 10 * time.Second // a hold that has lasted less is never too long
	shortLifetime = 5 * time.Second  // a lifetime below that is always about to expire
)

// Judge returns the findings about one lock. l has its first holders and waiters, past its remembered holds (they may be missing), now is
// the cluster time.
func Judge(l *locktable.LockInfo, past []locktable.PastHold, t *Trouble, now locktable.Time) []Finding {
	j := judge{lock: l, trouble: t, now: now}
	for i := range past {
		j.usual = append(j.usual, past[i].Ended.Sub(past[i].Since))
	}
	slices.Sort(j.usual)
	j.deadlocks()
	j.holder()
	j.lost()
	j.queue()
	j.polls()
	return j.found
}

type judge struct {
	lock    *locktable.LockInfo
	trouble *Trouble
	now     locktable.Time
	usual   []time.Duration // how long the lock was held before, sorted
	found   []Finding
}

func (j *judge) add(kind Kind, weight float64, text, advice string, figures ...Figure) {
	j.found = append(j.found, Finding{Kind: kind, Lock: j.lock.Name, Weight: weight, Text: text, Advice: advice, Figures: figures})
}

func (j *judge) deadlocks() {
	n := j.trouble.Deadlocks
	if n == 0 {
		return
	}
	text := fmt.Sprintf("The server refused %s in the last hour that would have waited for %s.", count(n, "request", "requests"), map[bool]string{true: "itself", false: "themselves"}[n == 1])
	if len(j.trouble.Cycle) > 0 {
		text += " The newest: " + Chain(j.trouble.Cycle) + "."
	}
	j.add(Deadlock, 900+float64(n), text, "Let all programs take these locks in the same order, or all at once as a set.", Figure{"deadlocks", float64(n)})
	for _, w := range j.trouble.Cycle {
		j.found[len(j.found)-1].Others = append(j.found[len(j.found)-1].Others, w.Lock)
	}
}

// holder judges the first holder: whether it has the lock for too long, and whether it renews.
func (j *judge) holder() {
	if len(j.lock.Holders) == 0 {
		return
	}
	h := &j.lock.Holders[0]
	held, left := j.now.Sub(h.Since), h.Deadline.Sub(j.now)
	who := Owner(h.Owner)
	if most, ok := j.percentile99(); ok && j.lock.NumWaiters > 0 && held > shortHold && held > 2*most {
		j.add(LongHold, 700+min(held.Hours(), 99),
			fmt.Sprintf("%s has held the lock for %s while %s. The last %d holds took at most %s.", who, Spoken(held), j.waiting(), len(j.usual), Spoken(most)),
			"Find out what the holder does. Ask it to make way, or break its hold if it is dead.",
			Figure{"held_for", held.Seconds()}, Figure{"usual", most.Seconds()}, Figure{"waiting", float64(j.lock.NumWaiters)})
	}
	// A client that renews after a third of the lifetime always has more than half of it left.
	if h.TTL >= shortLifetime && left > 0 && left < h.TTL/4 {
		j.add(Expiring, 500+float64(min(j.lock.NumWaiters, 99)),
			fmt.Sprintf("%s has not renewed its hold, which ends in %s.", who, Spoken(left)),
			"If the holder still works, let it renew after a third of the lifetime, or give it a longer one.",
			Figure{"expires_in", left.Seconds()}, Figure{"ttl", h.TTL.Seconds()})
	}
	j.lifetime(h, held+left)
}

// lifetime tells when a hold that nobody renews is hardly longer than the work takes. whole is the time from the grant to the deadline.
func (j *judge) lifetime(h *locktable.HolderInfo, whole time.Duration) {
	most, ok := j.percentile99()
	renewed := whole > h.TTL+h.TTL/20
	if !ok || renewed || most < h.TTL*8/10 || most > h.TTL*11/10 {
		return
	}
	better := max(3*most, 30*time.Second).Round(time.Second)
	j.add(ShortTTL, 200,
		fmt.Sprintf("The lifetime is %s, and the longest of the last %d holds took %s.", Spoken(h.TTL), len(j.usual), Spoken(most)),
		fmt.Sprintf("Set the lifetime (ttl) to %s, or renew the hold while it lasts.", Spoken(better)),
		Figure{"ttl", h.TTL.Seconds()}, Figure{"usual", most.Seconds()}, Figure{"better_ttl", better.Seconds()})
}

func (j *judge) lost() {
	t := j.trouble
	if t.Lost == 0 {
		return
	}
	j.add(Lost, 400+float64(min(t.Lost, 99)),
		fmt.Sprintf("%s expired in the last hour. The newest was that of %s: it held the lock for %s.", count(t.Lost, "lease", "leases"), Owner(t.LostOwner), Spoken(t.LostFor)),
		"The client died, or it did not renew in time. If it works longer than its lifetime, let it renew, or set a longer ttl.",
		Figure{"lost", float64(t.Lost)}, Figure{"held_for", t.LostFor.Seconds()})
}

func (j *judge) queue() {
	n := j.lock.NumWaiters
	if n < manyWaiters {
		return
	}
	text := fmt.Sprintf("%d clients wait.", n)
	figures := []Figure{{"waiting", float64(n)}}
	// While a hold lasts longer than usual, earlier holds say nothing about the wait.
	overdue := slices.ContainsFunc(j.found, func(f Finding) bool { return f.Kind == LongHold })
	if e := j.lock.Expected; e > 0 && !overdue {
		text += fmt.Sprintf(" A client that joins the queue now may wait %s.", Spoken(e))
		figures = append(figures, Figure{"expected_wait", e.Seconds()})
	}
	j.add(LongQueue, 300+float64(min(n, 9999))/100, text,
		"Hold the lock for less time, split it into several locks, or allow several holders at once (slots).", figures...)
}

func (j *judge) polls() {
	n := j.trouble.Polls
	if n < manyPolls {
		return
	}
	j.add(Polling, 100+float64(min(n, 9999))/100,
		fmt.Sprintf("Clients asked %d times in the last hour without waiting, and were refused. The last was %s.", n, Owner(j.trouble.PollOwner)),
		"Let them wait in the queue (wait, or timeout in the old interfaces): it is fair, and costs one request.", Figure{"polls", float64(n)})
}

func (j *judge) waiting() string {
	if j.lock.NumWaiters == 1 {
		return "1 client waits"
	}
	return strconv.Itoa(j.lock.NumWaiters) + " clients wait"
}

// percentile99 returns how long the lock is usually held at most, if enough is known.
func (j *judge) percentile99() (time.Duration, bool) {
	if len(j.usual) < fewPastHolds {
		return 0, false
	}
	return j.usual[(len(j.usual)*99-1)/100], true
}

// Chain says who waits for whom.
func Chain(waits []locktable.Wait) string {
	var steps []string
	for _, w := range waits {
		steps = append(steps, fmt.Sprintf("%s waits for %q, held by %s", Owner(w.Owner), w.Lock, Owner(w.HeldBy)))
	}
	return strings.Join(steps, "; ")
}

// Owner is an owner in a sentence, also if it has no name.
func Owner(told string) string {
	if name := locktable.Spoken(told); name != "" {
		return name
	}
	return "a client without a name"
}

func count(n int, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return strconv.Itoa(n) + " " + many
}

// Spoken is a duration for people, with two units at most: 12.3s, 4m10s, 2h05m, 3d4h.
func Spoken(d time.Duration) string {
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
