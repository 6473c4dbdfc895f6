package grant

import (
	"iter"
	"strings"
)

// A tree (subtree lock) covers every longer name that starts with its name. Two locks are related
// if one is a tree that covers the other. This file makes claims on related locks exclude each
// other:
//
//   - Looking up from a lock takes one map lookup per slash in its name. While there are no trees,
//     it takes a single comparison.
//   - Looking down from a tree uses its subtree index, which is built when the tree is created and
//     updated by every change below it.
//   - When a claim or delay ends, the waiters on related locks that it may have blocked are woken.
//     Waking too many is harmless: once the pending queues have been served, the eligible ones are
//     granted in rank order, so the outcome depends only on which waiters are eligible.
//
// Ancestors are not modelled as intention locks. With FIFO queues, one waiter for a file would then
// block the root's queue, and with it the whole tree.

// MaxTreeDepth is the maximum number of slashes in the name of a tree.
const MaxTreeDepth = 32

// Covers reports whether a tree with the name tree covers the lock name.
func Covers(tree, name string) bool { return len(name) > len(tree) && strings.HasPrefix(name, tree) }

// Tree reports whether l is a subtree lock. That never changes while l exists.
func (l *Lock) Tree() bool { return l.subtree() != nil }

func (l *Lock) subtree() *subtree {
	if l.extra == nil {
		return nil
	}
	return l.extra.below
}

// treesAbove yields the trees that cover name, shortest name first.
func (t *Table) treesAbove(name string) iter.Seq[*Lock] {
	return func(yield func(*Lock) bool) {
		for i, depth := 0, 0; len(t.trees) > 0 && i < len(name)-1 && depth < MaxTreeDepth; i++ {
			if name[i] != '/' {
				continue
			}
			depth++
			if tree := t.trees[name[:i+1]]; tree != nil && !yield(tree) {
				return
			}
		}
	}
}

// TreesAbove yields the trees that cover l, shortest name first.
func (t *Table) TreesAbove(l *Lock) iter.Seq[*Lock] { return t.treesAbove(l.name) }

// Covered reports whether a tree covers the lock name.
func (t *Table) Covered(name string) bool {
	for range t.treesAbove(name) {
		return true
	}
	return false
}

// Related reports whether l is a tree or is covered by one.
func (t *Table) Related(l *Lock) bool { return l.Tree() || (!l.isTask && t.Covered(l.name)) }

// probe is an existing or prospective claim, as far as it matters to related locks.
type probe struct {
	name              string
	below             *subtree // nil unless the lock is a tree
	unindexed         bool     // the lock is a new tree that has no index yet
	mode              Mode
	session           *Session
	rank              Rank // only waiters before it can block; the zero Rank ignores all
	ignoreDelays      bool
	ignoreLeasesBelow bool
}

func probeOf(c *Claim, rank Rank) probe {
	return probe{name: c.lock.name, below: c.lock.subtree(), mode: c.mode, session: c.session, rank: rank}
}

func (t *Table) probeFor(w LockRequest, r *Request) probe {
	p := probe{name: w.Name, below: w.below, unindexed: w.unindexed(), mode: w.Mode, session: r.Session, rank: t.arrivalRank(r.HeadStart)}
	if w.Lock != nil {
		p.below = w.Lock.subtree()
	}
	return p
}

func modesConflict(a, b Mode) bool { return a == Exclusive || b == Exclusive }

func (p *probe) conflicts(c *Claim) bool {
	return modesConflict(p.mode, c.mode) && (p.session == nil || p.session != c.session)
}

// Blocker is a claim on a related lock that blocks a request, or that lock's delay if Claim is nil.
// The zero value means that there is none.
type Blocker struct {
	Lock  *Lock
	Claim *Claim
}

// search reports the blockers of a probe to f, which works like the yield function of an iterator.
// Each method reports the blockers in one place, and returns false if f has ended the search.
type search struct {
	probe
	t *Table
	f func(Blocker) bool
}

func (s *search) delay(l *Lock) bool {
	return l.activeDelay() == nil || s.ignoreDelays || s.f(Blocker{Lock: l})
}

func (s *search) claim(c *Claim) bool {
	s.t.CountSteps(1)
	return !s.conflicts(c) || s.f(Blocker{c.lock, c})
}

func (s *search) holders(l *Lock) bool {
	for c := l.holders.head; c != nil && modesConflict(s.mode, c.mode); c = c.next {
		if !s.claim(c) {
			return false
		}
	}
	return true
}

// above searches the covering trees, shortest name first.
func (s *search) above() bool {
	for tree := range s.t.treesAbove(s.name) {
		if !s.delay(tree) || !s.holders(tree) {
			return false
		}
		for c := range tree.waitersAgainst(s.mode) {
			if !c.Rank().Before(s.rank) {
				break
			}
			if !s.claim(c) {
				return false
			}
		}
	}
	return true
}

// index searches the index of a tree: delays and leases by name, and then waiters by rank.
// Exclusive claims come before shared ones.
func (s *search) index() {
	more := true
	if !s.ignoreDelays {
		s.below.delayed.Scan(func(_ string, l *Lock) bool {
			more = s.delay(l)
			return more
		})
	}
	for m := Exclusive; more && m <= Shared && modesConflict(s.mode, m) && !s.ignoreLeasesBelow; m++ {
		s.below.held[m].Scan(func(_ string, l *Lock) bool {
			more = s.holders(l)
			return more
		})
	}
	for m := Exclusive; more && m <= Shared && modesConflict(s.mode, m); m++ {
		s.below.waiting[m].Scan(func(w rankedWaiter) bool {
			if !w.rank.Before(s.rank) {
				return false
			}
			more = s.claim(w.claim)
			return more
		})
	}
}

// scan searches the locks below a new tree in name order, so that a request that is rejected at its
// first blocker does not pay for an index. It gives up where IndexTrees would reject the request.
func (s *search) scan() {
	var size coverage
	for l := range s.t.locksBelow(s.name) {
		size.add(l)
		if size.exceedsLimits() || !s.delay(l) || !s.holders(l) {
			return
		}
		for c := l.waiters.head; c != nil && s.t.holdsBackTrees(l) && c.Rank().Before(s.rank); c = c.next {
			if !s.claim(c) {
				return
			}
		}
	}
}

// eachBlocker calls f for each blocker of p until f returns false, starting with those above it.
func (t *Table) eachBlocker(p probe, f func(Blocker) bool) {
	s := search{p, t, f}
	more := s.above()
	switch {
	case !more:
	case p.below != nil:
		s.index()
	case p.unindexed:
		s.scan()
	}
}

func (t *Table) firstBlocker(p probe) Blocker {
	if len(t.trees) == 0 && p.below == nil && !p.unindexed {
		return Blocker{}
	}
	var first Blocker
	t.eachBlocker(p, func(b Blocker) bool {
		first = b
		return false
	})
	return first
}

// fewLeases is the number of leases below a tree that it is cheaper to visit than to count.
const fewLeases = 4

// blocked reports whether p has a blocker. It runs for the first waiter of a tree whenever a claim
// below the tree ends, so it counts the leases of the waiter's own session instead of walking past
// them each time.
func (t *Table) blocked(p probe) bool {
	if p.below != nil && p.session != nil && p.below.leases[Exclusive]+p.below.leases[Shared] > fewLeases {
		own := t.leasesBelow(p.session, p.name)
		for m := Exclusive; m <= Shared && modesConflict(p.mode, m); m++ {
			if p.below.leases[m] > own[m].Len() {
				return true
			}
		}
		p.ignoreLeasesBelow = true
	}
	return t.firstBlocker(p).Lock != nil
}

// BlockerOf returns the first blocker of the waiter c, which may have just left its queue.
func (t *Table) BlockerOf(c *Claim) Blocker {
	if c.lock.isTask {
		return Blocker{}
	}
	return t.firstBlocker(probeOf(c, c.Rank()))
}

// BlockerFor returns the first blocker of a new request.
func (t *Table) BlockerFor(w LockRequest, r *Request) Blocker {
	return t.firstBlocker(t.probeFor(w, r))
}

// BlockingClaims yields the leases and waiters on related locks that block the waiter or draft c.
func (t *Table) BlockingClaims(c *Claim) iter.Seq[*Claim] {
	p := probeOf(c, c.Rank())
	p.ignoreDelays = true
	return func(yield func(*Claim) bool) { t.eachBlocker(p, func(b Blocker) bool { return yield(b.Claim) }) }
}

// Blocks reports whether the waiter b blocks the waiter c through a tree.
func (t *Table) Blocks(b, c *Claim) bool {
	p := probeOf(c, c.Rank())
	above := b.lock.Tree() && Covers(b.lock.name, c.lock.name)
	below := c.lock.Tree() && Covers(c.lock.name, b.lock.name) && t.holdsBackTrees(b.lock)
	return (above || below) && p.conflicts(b) && b.Rank().Before(p.rank)
}

// conflictingLease returns a lease on a related lock that conflicts with c, or nil.
func (t *Table) conflictingLease(c *Claim) *Claim {
	if len(t.trees) == 0 || c.lock.isTask {
		return nil
	}
	p := probeOf(c, Rank{})
	p.ignoreDelays = true
	return t.firstBlocker(p).Claim
}

// wakeRelated wakes the waiters on locks related to l that may have been blocked by a claim on l
// that has ended. from is the rank of a waiter, and the zero Rank for a lease or delay.
func (t *Table) wakeRelated(l *Lock, mode Mode, from Rank) {
	if len(t.trees) == 0 || l.isTask || l.activeDelay() != nil {
		return
	}
	for tree := range t.treesAbove(l.name) {
		t.wake(tree.waiters.head)
	}
	if l.Tree() {
		t.wakeBelow(l, Exclusive, from)
		if mode == Exclusive {
			t.wakeBelow(l, Shared, from)
		}
	}
}

// wakeBelow wakes the waiters in one mode below tree, from the rank from up to the first claim on
// tree that still blocks them. That claim does not block its own session.
func (t *Table) wakeBelow(tree *Lock, mode Mode, from Rank) {
	// gate is that claim: a conflicting holder, which blocks all these waiters, or else the first
	// conflicting waiter, which blocks those that rank after it.
	gate := tree.holders.head
	if gate == nil || !modesConflict(gate.mode, mode) {
		gate = t.firstWaiterAgainst(tree, mode, 0)
		tree.subtree().waiting[mode].Ascend(rankedWaiter{rank: from}, func(w rankedWaiter) bool {
			if gate != nil && gate.Rank().Before(w.rank) {
				return false
			}
			t.CountSteps(1)
			t.wake(w.claim)
			return true
		})
	}
	if gate == nil || gate.session == nil {
		return
	}
	// The waiters of the gate's own session may be eligible, whatever their rank.
	for c := gate.session.oldest; c != nil; c = c.extra.sessionNext {
		if c.Queued() && Covers(tree.name, c.lock.name) {
			t.wake(c)
		}
	}
}

// wake makes c a candidate for grantWoken if it is the head of its queue. c may be nil.
func (t *Table) wake(c *Claim) {
	if c != nil && c == c.lock.waiters.head {
		t.woken.Set(rankedWaiterOf(c))
	}
}

// grantWoken grants the woken waiter of lowest rank that is eligible, and reports whether there was
// one. It does not skip expired sessions; when they end, their queues are served anyway.
func (t *Table) grantWoken() bool {
	for t.woken.Len() > 0 {
		w, _ := t.woken.PopMin()
		c := w.claim
		isHead := func(m *Claim) bool { return m == m.lock.waiters.head }
		if isHead(c) && c.alive(t.now) && t.eligibleIf(c, isHead) {
			t.markAllPending(c)
			t.grantWaiter(c)
			return true
		}
	}
	return false
}
