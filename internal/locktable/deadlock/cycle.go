package deadlock

import (
	"slices"

	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// cycle returns a shortest cycle through the requester among the processes that the reduction left.
// It returns nil if there is none: other processes are deadlocked, and the requester merely waits
// for them.
func (r *reduction) cycle(me *process) []Step {
	queue := []*process{me}
	for i := 0; i < len(queue); i++ {
		p := queue[i]
		r.include(p)
		r.reduce(func() bool { return false })
		if r.over() {
			return nil
		}
		seen := make(map[lockAndMode]bool)
		var steps []Step
		p.waiters(func(c *grant.Claim) {
			if p.granted[c] || steps != nil || c.Lock().Slots() == 0 && c.Needed() == 0 && seen[lockAndMode{c.Lock(), c.Mode()}] {
				return // granted together with an earlier waiter
			}
			if c.Needed() == 0 {
				seen[lockAndMode{c.Lock(), c.Mode()}] = true
			}
			follow := func(b *grant.Claim) bool {
				q, step := r.owner(b), Step{Waiter: c, By: b}
				if q == me {
					steps = p.pathTo(step)
					return false
				}
				if !q.found {
					q.found, q.from, q.step = true, p, step
					queue = append(queue, q)
				}
				return true
			}
			if r.forEachBlocker(c, follow); steps == nil {
				r.forEachTreeBlocker(c, follow)
			}
		})
		if steps != nil {
			return steps
		}
	}
	return nil
}

// lockAndMode identifies the waiters of one session that are granted together.
type lockAndMode struct {
	lock *grant.Lock
	mode grant.Mode
}

// pathTo returns the path from the requester to p, extended by last.
func (p *process) pathTo(last Step) []Step {
	out := []Step{last}
	for ; p.from != nil; p = p.from {
		out = append(out, p.step)
	}
	slices.Reverse(out)
	return out
}

// forEachBlocker calls f for each claim on the lock of c that blocks c, holders first, until f
// returns false. It skips claims that an earlier call for the same lock has reported.
func (r *reduction) forEachBlocker(c *grant.Claim, f func(b *grant.Claim) bool) {
	l := r.locks[c.Lock()]
	class := c.Mode()
	if l.lock.Slots() > 0 {
		class = grant.Exclusive
	}
	s := &l.searched[class]
	// a holder that did not block a smaller request may block c
	if !s.begun || c.Take() > s.take && !l.compatible(c) {
		*s = search{begun: true, take: c.Take(), next: r.withDraft(l, l.lock.Waiters().First()), seen: make(map[*grant.Claim]bool)}
		for h := l.lock.Holders().First(); h != nil && !l.compatible(c); h = h.Next() {
			r.visits++
			if r.holder(h) != nil && conflicts(h, c) && !f(h) {
				return
			}
		}
	}
	s.take = min(s.take, c.Take())
	if s.seen[c] {
		return // an earlier search has covered the queue up to c
	}
	for ; s.next != nil && s.next != c; s.next = r.behind(l, s.next) {
		r.visits++
		if s.next.Needed() > 0 { // a pool may get another lock instead
			r.include(r.owner(s.next))
			r.reduce(func() bool { return false })
		}
		s.waiting = s.waiting || s.next == l.first()
		s.seen[s.next] = true
		if r.blocksInQueue(l, s.next, c, s.waiting) && !f(s.next) {
			return
		}
	}
}

// behind returns the waiter that follows c in the queue of l, counting the draft as queued.
func (r *reduction) behind(l *lockState, c *grant.Claim) *grant.Claim {
	if c == r.draft {
		return c.Next()
	}
	return r.withDraft(l, c.Next())
}

// withDraft returns the draft if it goes directly before next in the queue of l, and otherwise
// next, which is nil at the end of the queue.
func (r *reduction) withDraft(l *lockState, next *grant.Claim) *grant.Claim {
	if r.draft.Lock() == l.lock && r.draft.Next() == next {
		return r.draft
	}
	return next
}

// conflicts reports whether two claims on the same lock can exclude each other.
func conflicts(a, b *grant.Claim) bool {
	return a.Lock().Slots() > 0 || a.Mode() == grant.Exclusive || b.Mode() == grant.Exclusive
}

// blocksInQueue reports whether b, which is ahead of c in the queue of l, blocks c. waiting says
// whether the reduction has left b in the queue.
func (r *reduction) blocksInQueue(l *lockState, b, c *grant.Claim, waiting bool) bool {
	if p := r.existing(b); p != nil && p.granted[b] {
		return !p.ended && b.Needed() == 0 && conflicts(b, c) && !l.compatible(c)
	}
	return waiting && (conflicts(b, c) || b.SetSize() > 0 || l.related)
}

// existing returns the process of c, or nil if the reduction has not created it.
func (r *reduction) existing(c *grant.Claim) *process {
	if c.Session() != nil {
		return r.sessions[c.Session()]
	}
	return r.private[c.Primary()]
}
