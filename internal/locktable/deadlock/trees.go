package deadlock

import "github.com/doubledutch-lock/doubledutch/internal/locktable/grant"

// A claim that blocks a waiter through a subtree lock does so until its process ends: a lease
// obviously, and an earlier waiter because it will be granted first. Only a pool stops blocking
// when it is granted, because it is assumed to keep none of its locks.

// related reports whether l is a tree or is covered by one, including the trees of the draft.
func (r *reduction) related(l *grant.Lock) bool {
	for m := range r.draft.Members() {
		if m.Lock().Tree() && grant.Covers(m.Lock().Name(), l.Name()) {
			return true
		}
	}
	return r.table.Related(l)
}

// addTreeBlockers stores the claims on related locks that may block c in r.blockers, and adds their
// processes to those that the reduction must include. It does so only once for each c.
func (r *reduction) addTreeBlockers(c *grant.Claim) {
	if _, known := r.blockers[c]; known {
		return
	}
	var blockers []*grant.Claim
	for b := range r.table.BlockingClaims(c) {
		if r.visits++; r.over() {
			break
		}
		if b.Waiting() || r.holder(b) != nil {
			blockers = append(blockers, b)
			r.holders = append(r.holders, r.owner(b))
		}
	}
	for m := range r.draft.Members() {
		if r.table.Blocks(m, c) {
			blockers = append(blockers, m)
		}
	}
	if r.blockers == nil {
		r.blockers = make(map[*grant.Claim][]*grant.Claim)
	}
	r.blockers[c] = blockers
}

// stillBlocks reports whether b, a claim in r.blockers, has yet to get out of the way.
func (r *reduction) stillBlocks(b *grant.Claim) bool {
	p := r.owner(b)
	return !p.ended && (b.Needed() == 0 || !p.granted[b])
}

// unblocked reports whether no related lock blocks c, a waiter for l. If one does, l is examined
// again when the blocking process advances.
func (r *reduction) unblocked(l *lockState, c *grant.Claim) bool {
	if !l.related {
		return true
	}
	r.addTreeBlockers(c)
	blockers := r.blockers[c]
	for len(blockers) > 0 && !r.stillBlocks(blockers[0]) {
		blockers = blockers[1:]
	}
	if r.blockers[c] = blockers; len(blockers) > 0 {
		p := r.owner(blockers[0])
		p.blocks = append(p.blocks, l)
	}
	return len(blockers) == 0
}

// forEachTreeBlocker calls f for each claim on a related lock that blocks c after the reduction,
// until f returns false.
func (r *reduction) forEachTreeBlocker(c *grant.Claim, f func(b *grant.Claim) bool) {
	if !r.locks[c.Lock()].related {
		return
	}
	r.addTreeBlockers(c)
	blockers := r.blockers[c]
	r.reduce(func() bool { return false })
	for _, b := range blockers {
		if !r.over() && r.stillBlocks(b) && !f(b) {
			return
		}
	}
}
