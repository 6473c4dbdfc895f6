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

// Covered reports whether a tree covers the lock name.
func (t *Table) Covered(name string) bool {
	for range t.treesAbove(name) {
		return true
	}
	return false
}

// Related reports whether l is a tree or is covered by one.
func (t *Table) Related(l *Lock) bool { return l.Tree() || !l.manual && t.Covered(l.name) }

// probe is an existing or prospective claim, as far as it matters to related locks.
type probe struct {
	name         string
	below        *subtree // nil unless the lock is a tree
	mode         Mode
	session      *Session
	rank         Rank // only waiters before it can block; the zero Rank ignores all
	ignoreDelays bool
}

func probeOf(c *Claim, rank Rank) probe {
	return probe{name: c.lock.name, below: c.lock.subtree(), mode: c.mode, session: c.session, rank: rank}
}

func (t *Table) probeFor(w LockRequest, r *Request) probe {
	p := probe{name: w.Name, below: w.below, mode: w.Mode, session: r.Session, rank: t.arrivalRank(r.HeadStart)}
	if w.Lock != nil {
		p.below = w.Lock.subtree()
	}
	return p
}

func (p *probe) conflictsWithMode(m Mode) bool { return p.mode == Exclusive || m == Exclusive }

func (p *probe) conflicts(c *Claim) bool {
	return p.conflictsWithMode(c.mode) && (p.session == nil || p.session != c.session)
}

// Blocker is a claim on a related lock that blocks a request, or that lock's delay if Claim is nil.
// The zero value means that there is none.
type Blocker struct {
	Lock  *Lock
	Claim *Claim
}

// eachBlocker calls f for each blocker of p until f returns false. It starts with the covering
// trees. Below a tree it reports delays and leases by name and then waiters by rank, exclusive ones
// before shared ones.
func (t *Table) eachBlocker(p probe, f func(Blocker) bool) {
	more := true
	report := func(l *Lock, c *Claim) bool {
		more = more && (c != nil && !p.conflicts(c) || f(Blocker{l, c}))
		return more
	}
	holders := func(_ string, l *Lock) bool {
		for c := l.holders.head; c != nil && p.conflictsWithMode(c.mode) && report(l, c); {
			c = c.next
		}
		return more
	}
	for tree := range t.treesAbove(p.name) {
		if tree.activeDelay() != nil && !p.ignoreDelays {
			report(tree, nil)
		}
		holders("", tree)
		for c := tree.waiters.head; c != nil && c.Rank().Before(p.rank) && report(tree, c); {
			c = c.next
		}
	}
	if p.below == nil {
		return
	}
	if !p.ignoreDelays {
		p.below.delayed.Scan(func(_ string, l *Lock) bool { return report(l, nil) })
	}
	for m := Exclusive; m <= Shared && p.conflictsWithMode(m); m++ {
		p.below.held[m].Scan(holders)
	}
	for m := Exclusive; m <= Shared && p.conflictsWithMode(m); m++ {
		p.below.waiting[m].Scan(func(w rankedWaiter) bool { return w.rank.Before(p.rank) && report(w.claim.lock, w.claim) })
	}
}

func (t *Table) firstBlocker(p probe) (first Blocker) {
	if len(t.trees) > 0 || p.below != nil {
		t.eachBlocker(p, func(b Blocker) bool {
			first = b
			return false
		})
	}
	return first
}

func (t *Table) blocked(p probe) bool { return t.firstBlocker(p).Lock != nil }

// BlockerOf returns the first blocker of the waiter c, which may have just left its queue.
func (t *Table) BlockerOf(c *Claim) Blocker {
	if c.lock.manual {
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
func Blocks(b, c *Claim) bool {
	p := probeOf(c, c.Rank())
	related := b.lock.Tree() && Covers(b.lock.name, c.lock.name) || c.lock.Tree() && Covers(c.lock.name, b.lock.name)
	return related && p.conflicts(b) && b.Rank().Before(p.rank)
}

// conflictingLease returns a lease on a related lock that conflicts with c, or nil.
func (t *Table) conflictingLease(c *Claim) *Claim {
	if len(t.trees) == 0 || c.lock.manual {
		return nil
	}
	p := probeOf(c, Rank{})
	p.ignoreDelays = true
	return t.firstBlocker(p).Claim
}

// MayPass reports whether the single lock w can be granted to r ahead of all waiters. That needs a
// session that waits for nothing, and either holds a covering tree in a sufficient mode, or holds a
// lock that the first waiter for a covering tree is waiting for. Otherwise a session could not take
// a second file once a tree waits for its first.
func (t *Table) MayPass(w LockRequest, r *Request) bool {
	s := r.Session
	if s == nil || s.waiting > 0 || w.Lock != nil && !w.Lock.Grantable(w.Mode, w.Take) {
		return false
	}
	p := t.probeFor(w, r)
	p.rank = Rank{}
	for tree := range t.treesAbove(w.Name) {
		if h := s.HoldOn(tree); h != nil && (h.mode == Exclusive || w.Mode == Shared) || s.blocksHeadOf(tree) {
			return !t.blocked(p)
		}
	}
	return false
}

// blocksHeadOf reports whether s, which waits for no lock, has a lease below tree that conflicts
// with the first waiter for tree.
func (s *Session) blocksHeadOf(tree *Lock) bool {
	w := tree.waiters.head
	for c := s.head; c != nil && w != nil; c = c.extra.sessionNext {
		if !c.lock.manual && Covers(tree.name, c.lock.name) && (c.mode == Exclusive || w.mode == Exclusive) {
			return true
		}
	}
	return false
}

// wakeRelated wakes the waiters on locks related to l that may have been blocked by a claim on l
// that has ended. from is the rank of a waiter, and the zero Rank for a lease or delay.
func (t *Table) wakeRelated(l *Lock, mode Mode, from Rank) {
	if len(t.trees) == 0 || l.manual || l.activeDelay() != nil {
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
	gate := tree.holders.head
	if gate == nil || gate.mode == Shared && mode == Shared {
		for gate = tree.waiters.head; gate != nil && gate.mode == Shared && mode == Shared; {
			gate = gate.next
		}
		tree.subtree().waiting[mode].Ascend(rankedWaiter{rank: from}, func(w rankedWaiter) bool {
			if gate != nil && gate.Rank().Before(w.rank) {
				return false
			}
			t.wake(w.claim)
			return true
		})
	}
	if gate == nil || gate.session == nil {
		return
	}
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
