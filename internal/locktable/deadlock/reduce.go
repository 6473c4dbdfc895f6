package deadlock

import "github.com/doubledutch-lock/doubledutch/internal/locktable/grant"

// reduction is the state of one graph reduction. Its maps are never iterated, so it is
// deterministic.
type reduction struct {
	table     *grant.Table
	draft     *grant.Claim // the new claim
	requester *process     // its process
	locks     map[*grant.Lock]*lockState
	sessions  map[*grant.Session]*process
	private   map[*grant.Claim]*process // by primary claim
	// ended when their only waiter was granted, without becoming processes
	gone     map[*grant.Session]bool
	pending  []*lockState                    // locks whose queues must be examined
	holders  []*process                      // processes that must be included
	blockers map[*grant.Claim][]*grant.Claim // see addTreeBlockers
	visits   int
}

// over reports whether the reduction has exceeded MaxVisits and may be incomplete.
func (r *reduction) over() bool { return r.visits > MaxVisits }

// process is a shared session or a private claim that waits, and that holds or will hold an
// included lock.
type process struct {
	session  *grant.Session // nil for a private claim
	private  *grant.Claim   // the primary claim, or nil for a shared session
	draft    *grant.Claim   // the requester's new claim
	waitsFor int            // waiters not yet granted
	ended    bool
	included bool // the locks that it waits for have been included
	granted  map[*grant.Claim]bool
	blocks   []*lockState // locks whose first waiter it blocks through a tree

	// State of the cycle search.
	found bool
	from  *process
	step  Step
}

// lockState is the simulated state of an included lock.
type lockState struct {
	lock    *grant.Lock
	head    *grant.Claim // the first waiter that has not been granted
	draft   *grant.Claim // the requester's new claim
	holders int
	taken   uint64     // permits of the remaining holders
	mode    grant.Mode // mode of the remaining holders
	wanted  int        // waiters that belong to included processes
	pending bool
	related bool // it is a tree, or covered by one

	// searched is the progress of the cycle search, separately for exclusive and shared waiters.
	searched [2]search
}

type search struct {
	begun   bool
	take    uint32 // the smallest request that was searched for
	next    *grant.Claim
	waiting bool                  // next is at or behind head
	seen    map[*grant.Claim]bool // waiters that the search has passed
}

// reduce ends processes and grants their locks until done returns true or nothing changes.
func (r *reduction) reduce(done func() bool) {
	for !done() && !r.over() {
		if n := len(r.holders); n > 0 {
			p := r.holders[n-1]
			r.holders = r.holders[:n-1]
			r.include(p)
			continue
		}
		n := len(r.pending)
		if n == 0 {
			return
		}
		l := r.pending[n-1]
		r.pending = r.pending[:n-1]
		l.pending = false
		r.grantWaiters(l)
	}
}

func (r *reduction) markPending(l *lockState) {
	if !l.pending {
		l.pending = true
		r.pending = append(r.pending, l)
	}
}

// ofSession returns the process of s, creating it if necessary. A new process waits for all waiters
// of the session, so a session with several must get its process before the first one is granted.
func (r *reduction) ofSession(s *grant.Session) *process {
	p := r.sessions[s]
	if p == nil {
		p = &process{session: s, waitsFor: s.NumWaiting()}
		r.sessions[s] = p
	}
	return p
}

// ofPrivate returns the process of the private primary claim c.
func (r *reduction) ofPrivate(c *grant.Claim) *process {
	p := r.private[c]
	if p == nil {
		p = &process{private: c}
		if c.Waiting() {
			p.waitsFor = numLocks(c)
		}
		r.private[c] = p
	}
	return p
}

// owner returns the process of c.
func (r *reduction) owner(c *grant.Claim) *process {
	if c.Session() != nil {
		return r.ofSession(c.Session())
	}
	return r.ofPrivate(c.Primary())
}

// waiters calls f for each waiter of p, oldest first.
func (p *process) waiters(f func(*grant.Claim)) {
	switch {
	case p.private != nil:
		for c := range p.private.Members() {
			f(c)
		}
	default:
		for c := p.session.First(); c != nil; c = c.NextInSession() {
			if c.Queued() {
				f(c)
			}
		}
	}
	if p.draft != nil {
		for c := range p.draft.Members() {
			f(c)
		}
	}
}

// include adds p to the reduction, with the locks that it waits for and their holders.
func (r *reduction) include(p *process) {
	if p.included {
		return
	}
	p.included = true
	if p.session != nil {
		r.visits += p.session.Len()
	}
	p.waiters(func(c *grant.Claim) {
		if r.over() {
			return
		}
		l := r.includeLock(c.Lock())
		l.wanted++
		r.markPending(l)
	})
}

// includeLock returns the state of l, creating it if necessary.
func (r *reduction) includeLock(l *grant.Lock) *lockState {
	x := r.locks[l]
	if x != nil {
		return x
	}
	x = &lockState{lock: l, head: l.Waiters().First(), related: r.related(l)}
	r.locks[l] = x
	if h := l.Holders().First(); h != nil {
		x.mode = h.Mode()
	}
	for h := l.Holders().First(); h != nil && l.Holders().Linked() > 0 && !r.over(); h = h.Next() {
		r.visits++
		if p := r.holder(h); p != nil {
			x.holders++
			x.taken += uint64(h.Take())
			r.holders = append(r.holders, p)
		}
	}
	return x
}

// holder returns the process of the lease h, or nil if it waits for nothing or has ended.
func (r *reduction) holder(h *grant.Claim) *process {
	if h.Session() == nil || h.Session().NumWaiting() == 0 && h.Session() != r.draft.Session() {
		return nil
	}
	if r.gone[h.Session()] {
		return nil
	}
	if p := r.ofSession(h.Session()); !p.ended {
		return p
	}
	return nil
}

// grantWaiters grants l to the eligible waiters at the head of its queue.
func (r *reduction) grantWaiters(l *lockState) {
	for l.wanted > 0 {
		if r.visits++; r.over() {
			return
		}
		l.skipPlain()
		c := l.first()
		switch {
		case c == nil:
			return
		case r.passed(c):
			l.pass(c)
		case !r.eligible(l, c):
			return
		default:
			r.grant(l, c)
		}
	}
}

// skipPlain skips a queue that consists of private single-lock claims, each of which ends as soon
// as it is granted.
func (l *lockState) skipPlain() {
	if !l.related && l.lock.Waiters().Linked() == 0 && (l.holders == 0 || l.lock.Per() > 0 || l.taken < uint64(l.lock.Slots())) {
		if l.head = nil; l.draft != nil {
			l.head = l.draft.Next()
		}
	}
}

// first returns the first waiter that has not been granted.
func (l *lockState) first() *grant.Claim {
	if l.draft != nil && l.head == l.draft.Next() {
		return l.draft
	}
	return l.head
}

func (l *lockState) pass(c *grant.Claim) {
	if c == l.draft {
		l.draft = nil
	} else {
		l.head = c.Next()
	}
}

// passed reports whether c was already granted, with another waiter of its session or pool.
func (r *reduction) passed(c *grant.Claim) bool {
	p := r.existing(c)
	return p != nil && p.granted[c]
}

// eligible reports whether c, the head of the queue of l, can be granted. It includes the other
// locks of a set.
func (r *reduction) eligible(l *lockState, c *grant.Claim) bool {
	if c.Needed() == 0 && !l.compatible(c) {
		return false
	}
	if c.SetSize() == 0 {
		return r.unblocked(l, c)
	}
	spare := 0
	if c.Needed() > 0 {
		spare = c.SetSize() - c.Needed()
	}
	r.visits += c.SetSize()
	r.include(r.owner(c))
	if r.over() {
		return false
	}
	for m := range c.Members() {
		x := r.locks[m.Lock()]
		for f := x.first(); f != m && f != nil && r.passed(f); f = x.first() {
			x.pass(f)
		}
		if x.first() != m || !x.compatible(m) || !r.unblocked(x, m) {
			if spare--; spare < 0 {
				return false
			}
		}
	}
	return true
}

// compatible reports whether c fits beside the remaining holders. A rate limit always fits, because
// its permits return over time.
func (l *lockState) compatible(c *grant.Claim) bool {
	switch {
	case l.holders == 0 || l.lock.Per() > 0:
		return true
	case l.lock.Slots() > 0:
		return l.taken+uint64(c.Take()) <= uint64(l.lock.Slots())
	}
	return c.Mode() == grant.Shared && l.mode == grant.Shared
}

// grant grants c on all its locks. A process that has nothing more to wait for ends.
func (r *reduction) grant(l *lockState, c *grant.Claim) {
	independent := c.SetSize() == 0 && !l.related // its grant matters to no other lock
	if independent && c.Session() != nil && c.Session().NumWaiting() == 1 && c.Session() != r.draft.Session() && r.sessions[c.Session()] == nil {
		if c.Session().Len() > 1 {
			r.gone[c.Session()] = true
		}
		l.pass(c)
		return
	}
	if independent && c.Session() == nil && c != r.draft {
		l.pass(c) // it involves no other lock and ends at once
		return
	}
	p := r.owner(c)
	r.include(p)
	if r.over() {
		return
	}
	for m := range c.Members() {
		x := r.locks[m.Lock()]
		if x.first() == m {
			x.pass(m)
		}
		r.take(p, x, m)
		r.markPending(x)
	}
	for m := range c.Members() {
		r.grantSameSession(p, r.locks[m.Lock()], m)
	}
	if p.waitsFor == 0 {
		r.end(p)
	}
	for _, x := range p.blocks {
		r.markPending(x)
	}
	p.blocks = nil
}

// take makes c a holder of l. A pool is assumed to hold none of its locks, because which ones it
// will get is unknown.
func (r *reduction) take(p *process, l *lockState, c *grant.Claim) {
	if p.granted == nil {
		p.granted = make(map[*grant.Claim]bool)
	}
	p.granted[c] = true
	p.waitsFor--
	l.wanted--
	if c.Needed() > 0 {
		return
	}
	l.holders++
	l.taken += uint64(c.Take())
	l.mode = c.Mode()
}

// grantSameSession grants the session's other waiters for the lock in the same mode.
func (r *reduction) grantSameSession(p *process, l *lockState, c *grant.Claim) {
	if p.session == nil || l.lock.Slots() > 0 || c.Needed() > 0 {
		return
	}
	waiters := p.session.WaitersOn(l.lock)
	r.visits += min(p.session.Len(), l.lock.Waiters().Len())
	if p.draft != nil && p.draft.Lock() == l.lock {
		waiters = append(waiters, p.draft)
	}
	for _, w := range waiters {
		if w.Mode() == c.Mode() && w.SetSize() == 0 && !p.granted[w] {
			r.take(p, l, w)
		}
	}
}

// end releases everything that p holds on the included locks.
func (r *reduction) end(p *process) {
	p.ended = true
	release := func(c *grant.Claim) {
		if l := r.locks[c.Lock()]; l != nil && c.Needed() == 0 {
			l.holders--
			l.taken -= uint64(c.Take())
			r.markPending(l)
		}
	}
	switch {
	case p == r.requester: // the check is complete
	case p.private != nil:
		for c := range p.private.Members() {
			release(c)
		}
	default:
		for c := p.session.First(); c != nil; c = c.NextInSession() {
			r.visits++
			release(c)
		}
	}
}
