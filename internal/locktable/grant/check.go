package grant

import (
	"errors"
	"fmt"
	"math"
	"slices"
)

// Check verifies the table's invariants: no leases conflict, no eligible waiter is left waiting,
// and all lists, counters, indexes and timers agree. The caller passes its task locks and armed
// timers. visit is called for each lock. Check takes time linear in the state.
func (t *Table) Check(taskLocks []*Lock, callerTimers []Timer, visit func(l *Lock)) error {
	c := checker{t: t, seqs: make([]uint64, 0, t.keys.n+t.sessions.Len()), inSession: make(map[*Claim]bool)}
	t.locks.Scan(func(name string, l *Lock) bool {
		c.of = name
		c.must(name == l.name && !l.isTask, "it is indexed under another name, or is a task lock")
		c.lock(l)
		visit(l)
		return true
	})
	for _, l := range taskLocks {
		c.of = l.name
		c.claims(l)
		c.must(l.isTask && l.slots == 0 && l.activeDelay() == nil && l.holders.n <= 1, "a task lock has permits, a delay or several holders")
		visit(l)
	}
	t.sessions.Scan(func(id string, s *Session) bool {
		c.of = "a session"
		c.must(id == s.id && id == s.key.Reveal(), "it is indexed under another id")
		c.session(s)
		return true
	})
	c.of = "the table"
	for _, a := range callerTimers {
		c.timer(a)
		if n := a.TieBreak(); n != 0 {
			c.seq(n)
		}
	}
	c.indexes()
	return errors.Join(c.errs...)
}

type checker struct {
	t    *Table
	of   string   // the object being checked
	seqs []uint64 // all sequence numbers seen
	// inSession holds the session claims that were found on locks. Other claims need no duplicate
	// check: one that appeared twice in a list would make that list cyclic.
	inSession map[*Claim]bool
	// Recomputed counters. A set counts once per lock in counts, and once in keys.
	counts                [2]Counts // ordinary locks, task locks
	inSets, members, keys int
	inSessions, timers    int
	uses, rates, trees    int
	holdAndWait           int
	nameBytes             uint64
	errs                  []error
}

// must records a violation for the current object, keeping only the first few. It takes no format
// arguments, because boxing them for a million valid locks would be slow.
func (c *checker) must(ok bool, what string) {
	if !ok && len(c.errs) < 8 {
		c.errs = append(c.errs, fmt.Errorf("%q: %s", c.of, what))
	}
}

func (c *checker) lock(l *Lock) {
	c.nameBytes += uint64(len(l.name))
	c.must(l.retained() && (!l.limited || l.slots > 0), "it is retained without state, or has a limit without permits")
	if l.Tree() {
		c.trees++
		c.must(c.t.trees[l.name] == l && l.subtree().same(c.t.indexBelow(l.name)), "its subtree index is wrong")
		c.must(l.slots == 0 && l.rate() == nil, "a tree has permits")
	}
	c.must(l.limited || !l.paused, "it is paused without a limit")
	c.must(!l.pending && len(c.t.pending)+c.t.woken.Len() == 0, "it is still pending")
	if d := l.activeDelay(); d != nil {
		c.must(d.until > c.t.now, "its lock delay is overdue")
		c.timer(d)
		c.seq(d.seq)
	}
	c.claims(l)
	if index := l.rankIndex(); index != nil {
		c.must(slices.Equal(index.Items(), indexRanks(l).Items()), "its rank index is wrong")
	}
	if w := l.waiters.head; w != nil {
		c.must(!c.t.eligible(w), "the head of the queue could be granted")
	}
}

// claims checks the holders and the waiters of l.
func (c *checker) claims(l *Lock) {
	counts := &c.counts[0]
	if l.isTask {
		counts = &c.counts[1]
	}
	counts.Holders += c.list(l, &l.holders, c.holder)
	counts.Waiters += c.list(l, &l.waiters, c.waiter)
	if l.holders.n > 0 {
		counts.Held++
	}
	if l.holders.n > 1 {
		c.conflicts(l)
	}
	if r := l.rate(); r != nil {
		c.rate(l, r)
	} else if l.slots > 0 {
		c.permits(l)
	}
}

func (c *checker) list(l *Lock, q *List, check func(*Lock, *Claim)) (n int) {
	linked, dependent := 0, 0
	for x := q.head; x != nil; x = x.next {
		n++
		c.must(q != &l.waiters || c.t.Position(x, math.MaxInt) == n, "a queue position is wrong")
		if x.linked() {
			linked++
		}
		if x.dependent() {
			dependent++
		}
		c.claim(l, x)
		check(l, x)
	}
	c.must(n == q.Len() && linked == q.Linked(), "its count of holders or waiters is wrong")
	c.must(q != &l.waiters || dependent == l.DependentWaiters(), "its count of dependent waiters is wrong")
	return n
}

func (c *checker) holder(l *Lock, h *Claim) {
	c.must(!h.Waiting() && h.token <= c.t.lastToken, "a holder has a fencing token that was never issued")
	c.must(c.t.conflictingLease(h) == nil, "a lease conflicts with one on a related lock")
	c.must(h.since <= c.t.now, "a lease starts in the future")
	_, deadline := h.Lease()
	c.must(deadline > c.t.now, "a lease is overdue")
	c.must(l.slots > 0 || h.mode == l.holders.head.mode, "holders in both modes")
	c.timerIf(h.session == nil && h.Primary() == h, h)
}

// permits checks that the semaphore is not overcommitted and that no permit is held twice.
func (c *checker) permits(l *Lock) {
	sum, n := uint64(0), 0
	var lowest freeList
	for h := l.holders.head; h != nil; h = h.next {
		sum += uint64(h.Take())
		last := uint32(0)
		for first, end := range h.Numbers().Ranges() {
			c.must(first > last && end <= maxNumber, "permit numbers are out of order")
			last = end
			lowest.reserve(first, end)
		}
		n += h.Numbers().Len()
		c.must(h.Numbers() == "" || h.Numbers().Len() == int(h.Take()), "a lease has numbers for only some of its permits")
	}
	c.must(lowest.count() == n, "two leases have the same permit")
	c.must((sum <= uint64(l.slots) || l.limited) && sum == l.Taken(), "it is overcommitted, or its permit count is wrong")
	if l.extra != nil {
		c.must(lowest.same(&l.extra.permits.free), "its free list is wrong")
	}
}

// rate checks the window of a rate limit.
func (c *checker) rate(l *Lock, r *rate) {
	sum, last := uint64(0), Time(-1)
	for _, u := range r.uses {
		c.must(u.From > last && u.Count > 0 && u.From.Add(r.per) > c.t.now, "its window has an invalid bucket")
		sum, last = sum+u.Count, u.From
	}
	c.uses += len(r.uses)
	c.rates++
	indexed, _ := c.t.rates.Get(l.name)
	c.must(indexed == l, "it is not in the index of rate limits")
	c.must(r.lock == l && r.per > 0 && sum == l.Taken(), "the permit count of its window is wrong")
	c.timerIf(sum > 0, r)
	c.seq(r.seq)
}

// conflicts checks mutual exclusion, and that leases share a fencing token only if they are
// reentrant.
func (c *checker) conflicts(l *Lock) {
	owner := make(map[uint64]*Session)
	tokens := make(map[*Session]uint64)
	for h := l.holders.head; h != nil; h = h.next {
		if s, ok := owner[h.token]; ok {
			c.must(s != nil && s == h.session && l.slots == 0, "two grants have the same fencing token")
		}
		owner[h.token] = h.session
		if token, ok := tokens[h.session]; ok && h.session != nil && l.slots == 0 {
			c.must(token == h.token, "a session holds it with two fencing tokens")
		}
		tokens[h.session] = h.token
	}
	if l.slots == 0 && l.holders.head.mode == Exclusive {
		c.must(len(owner) == 1, "it has two exclusive leases")
	}
}

func (c *checker) waiter(l *Lock, w *Claim) {
	c.must(w.Waiting() && w.extra != nil, "a waiter with a token")
	c.must(w.Primary().Due() > c.t.now, "a waiter is overdue")
	if w.session != nil && l.slots == 0 && !l.isTask && w.set() == nil {
		h := w.session.HoldOn(l)
		c.must(h == nil || h.mode != w.mode, "a waiter waits for its own session")
	}
	c.must(!l.isTask || w.next == nil || w.next.seq > w.seq, "the queue is out of order")
	c.must(w.next == nil || !w.next.Rank().Before(w.Rank()), "the queue is not sorted by rank")
	if rank := w.Rank(); rank != (Rank{}) {
		c.must(c.t.ranked && !l.isTask && rank.Seq > 0 && rank.Seq <= c.t.lastSeq && rank.Time <= c.t.now, "a waiter has an invalid rank")
	}
	c.must(w.Rank() == w.Primary().Rank(), "a set has different ranks")
	c.timerIf(w.Primary() == w, w)
}

func (c *checker) claim(l *Lock, x *Claim) {
	c.must(x.lock == l, "it has a claim of another lock")
	c.must(c.t.keys.get(x.key) == x.Primary(), "it has a claim that is not in the key index")
	c.must(l.slots == 0 || x.mode == Exclusive, "a shared permit")
	takesOneUnnumbered := x.Take() == 1 && x.Numbers() == ""
	mayExceedSize := !x.Waiting() || l.paused // a limit can shrink under a lease, and a paused one has no size
	c.must(takesOneUnnumbered || (l.slots > 0 && (x.Take() <= l.slots || mayExceedSize)), "a claim takes more permits than exist")
	c.must(!x.Waiting() || x.Numbers() == "", "a waiter has permits")
	if x.set() != nil {
		c.inSets++
	}
	if x.Primary() == x {
		c.keys++
		c.seq(x.seq)
		c.set(x)
	}
	if s := x.session; s != nil {
		c.must(!c.inSession[x], "it has a claim twice")
		c.inSession[x] = true
		c.must(c.t.Session(s.id) == s, "it has a claim of a dead session")
	}
}

// set checks the fields that the claims of a set share. x is the primary.
func (c *checker) set(x *Claim) {
	set := x.set()
	if set == nil {
		return
	}
	c.must(set.needed == 0 || (x.Waiting() && set.needed > 0 && set.needed <= len(set.members)), "a pool needs more locks than it has, or was not resolved by its grant")
	last := ""
	for _, m := range set.members {
		c.must(m.set() == set && m.key == x.key && m.session == x.session && m.token == x.token && m.seq == x.seq && m.since == x.since,
			"the claims of a set differ")
		c.must(m.lock.name > last, "a set is out of order")
		last = m.lock.name
		c.must(m == x || (m.deadline == 0 && m.ttl == 0 && m.requestID == 0), "a set has two primary claims")
		c.must(c.t.Lock(last) == m.lock, "a set includes a deleted lock")
		c.members++
	}
}

func (c *checker) seq(n uint64) {
	c.must(n > 0 && n <= c.t.lastSeq, "a sequence number was never issued")
	c.seqs = append(c.seqs, n)
}

func (c *checker) session(s *Session) {
	c.seq(s.seq)
	c.timer(s)
	c.must(s.deadline > c.t.now, "it is overdue")
	c.must(c.t.keys.get(s.key) == nil, "its id is a key too")
	n, keys, waiting, last := 0, 0, 0, uint64(0)
	var oldest *Claim
	for x := s.head; x != nil; x = x.extra.sessionNext {
		n++
		c.must(c.inSession[x] && x.session == s, "it has a claim that no lock has")
		c.must(x.seq > last || (x.seq == last && x.Primary() != x), "its claims are out of order")
		last = x.seq
		if x.Primary() == x {
			keys++
		}
		if x.Queued() {
			waiting++
			if waiting == 1 {
				oldest = x
			}
		}
	}
	c.must(oldest == s.oldest, "its oldest waiter is wrong")
	c.must(n == s.n && keys == s.keys && waiting == s.waiting, "its claim counts are wrong")
	c.inSessions += n
	if s.holdsAndWaits() {
		c.holdAndWait++
	}
	for _, h := range c.t.holdings[s] {
		for m, want := range s.findHoldings(h.tree).leases {
			c.must(slices.Equal(h.leases[m].Items(), want.Items()), "its holdings below a tree are wrong")
		}
	}
}

func (c *checker) timer(x Timer) {
	c.timers++
	i := int(*x.heapIndex())
	ok := i > 0 && i <= c.t.timers.items.n && c.t.timers.items.at(i-1).what == x
	c.must(ok, "a deadline has no timer")
	c.must(!ok || c.t.timers.items.at(i-1).at <= x.Due(), "a timer is late")
}

// timerIf checks that x has a timer exactly if has is true.
func (c *checker) timerIf(has bool, x Timer) {
	if has {
		c.timer(x)
		return
	}
	c.must(*x.heapIndex() == 0, "a claim of a session or set has its own timer")
}

func (c *checker) indexes() {
	slices.Sort(c.seqs)
	for i := 1; i < len(c.seqs); i++ {
		c.must(c.seqs[i] != c.seqs[i-1], "a sequence number is not unique")
	}
	c.must(len(c.inSession) == c.inSessions, "a claim is missing from its session")
	c.must(c.trees == len(c.t.trees), "a deleted tree is still indexed")
	c.must(c.holdAndWait == c.t.holdAndWait, "its count of sessions that hold and wait is wrong")
	c.must(c.keys == c.t.keys.n, "its key count is wrong")
	c.must(c.inSets == c.members, "a claim is missing from its set")
	c.must(c.timers == c.t.timers.items.n, "a timer has no owner")
	c.must(c.nameBytes == c.t.nameBytes && c.uses == c.t.uses && c.rates == c.t.rates.Len(), "its size of names or windows is wrong")
	c.must(c.counts[0] == c.t.plain && c.counts[1] == c.t.tasks, "its claim counts are wrong")
}
