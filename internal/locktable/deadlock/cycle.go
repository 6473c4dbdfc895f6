package deadlock

import (
	"slices"

	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// cycle returns a shortest way from the asker through the processes that are left and back to it. If there is none, it returns nil: then
// others wait for each other, and the asker only waits for them.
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
		p.places(func(c *grant.Claim) {
			if p.granted[c] || steps != nil || c.Lock().Slots() == 0 && c.Enough() == 0 && seen[lockAndMode{c.Lock(), c.Mode()}] {
				return // granted with an earlier one
			}
			if c.Enough() == 0 {
				seen[lockAndMode{c.Lock(), c.Mode()}] = true
			}
			r.forEachBlocker(c, func(b *grant.Claim) bool {
				q, step := r.owner(b), Step{Waiter: c, By: b}
				if q == me {
					steps = p.way(step)
					return false
				}
				if !q.found {
					q.found, q.from, q.step = true, p, step
					queue = append(queue, q)
				}
				return true
			})
		})
		if steps != nil {
			return steps
		}
	}
	return nil
}

// lockAndMode: two places of a session that have it in common count as one.
type lockAndMode struct {
	lock *grant.Lock
	mode grant.Mode
}

// way is the way from the asker to p, with one more step.
func (p *process) way(last Step) []Step {
	out := []Step{last}
	for ; p.from != nil; p = p.from {
		out = append(out, p.step)
	}
	slices.Reverse(out)
	return out
}

// forEachBlocker calls f for each claim that keeps c from being granted, first for holders and then for the queue, until f returns false. It
// leaves out claims for which an earlier call for the lock has already called f.
func (r *reduction) forEachBlocker(c *grant.Claim, f func(b *grant.Claim) bool) {
	l := r.locks[c.Lock()]
	class := c.Mode()
	if l.lock.Slots() > 0 {
		class = grant.Exclusive
	}
	s := &l.searched[class]
	if !s.begun || c.Take() > s.take && !l.compatible(c) { // a holder that leaves room for fewer permits may be in the way of c
		*s = search{begun: true, take: c.Take(), next: l.lock.Waiters().First(), seen: make(map[*grant.Claim]bool)}
		for h := l.lock.Holders().First(); h != nil && !l.compatible(c); h = h.Next() {
			r.visits++
			if r.holder(h) != nil && conflicts(h, c) && !f(h) {
				return
			}
		}
	}
	s.take = min(s.take, c.Take())
	if s.seen[c] {
		return // an earlier search has found all before it
	}
	for ; s.next != nil && s.next != c; s.next = s.next.Next() {
		r.visits++
		if s.next.Enough() > 0 { // it may get another lock
			r.include(r.owner(s.next))
			r.reduce(func() bool { return false })
		}
		s.waiting = s.waiting || s.next == l.head
		s.seen[s.next] = true
		if r.blocksInQueue(l, s.next, c, s.waiting) && !f(s.next) {
			return
		}
	}
}

// conflicts reports whether two claims on the same lock cannot hold it at the same time.
func conflicts(a, b *grant.Claim) bool {
	return a.Lock().Slots() > 0 || a.Mode() == grant.Exclusive || b.Mode() == grant.Exclusive
}

// blocksInQueue reports whether b, before c in the queue of l, is in the way of c. Waiting tells whether b is in what is
// left of the queue.
func (r *reduction) blocksInQueue(l *lockState, b, c *grant.Claim, waiting bool) bool {
	if p := r.existing(b); p != nil && p.granted[b] {
		return !p.ended && b.Enough() == 0 && conflicts(b, c) && !l.compatible(c)
	}
	return waiting && (conflicts(b, c) || b.SetSize() > 0)
}

// existing returns the process that c belongs to, or nil if the reduction has not met it.
func (r *reduction) existing(c *grant.Claim) *process {
	if c.Session() != nil {
		return r.sessions[c.Session()]
	}
	return r.private[c.Primary()]
}
