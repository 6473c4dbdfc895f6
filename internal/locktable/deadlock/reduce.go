package deadlock

import "github.com/doubledutch-lock/doubledutch/internal/locktable/grant"

// reduction is the state of a reduction. Its maps are never iterated.
type reduction struct {
	asker    *grant.Session
	locks    map[*grant.Lock]*lockState
	sessions map[*grant.Session]*process
	private  map[*grant.Claim]*process // by their primary claims
	gone     map[*grant.Session]bool   // ended when their only place was granted, without becoming processes
	pending  []*lockState              // whose queues are to be looked at
	holders  []*process                // to be included
	visits   int
}

// over reports whether the reduction has reached MaxVisits. It may be incomplete then.
func (r *reduction) over() bool { return r.visits > MaxVisits }

// process is a session, or a private claim, that holds or will hold an included lock, and waits.
type process struct {
	session  *grant.Session // nil: private
	private  *grant.Claim   // its primary claim; nil: a session
	draft    *grant.Claim   // of the asker: the claim that is asked about
	waitsFor int            // places that are not granted
	ended    bool
	included bool // the locks that it waits for are
	granted  map[*grant.Claim]bool

	// Of the search for a cycle.
	found bool
	from  *process
	step  Step
}

// lockState is the state of an included lock.
type lockState struct {
	lock    *grant.Lock
	head    *grant.Claim // of what is left of the queue
	draft   *grant.Claim // of the asker, behind the queue
	holders int
	taken   uint64     // permits that they have
	mode    grant.Mode // of the holders
	wanted  int        // places of included processes in the queue
	pending bool

	// For the search for a cycle: how far the queue was searched, once for readers and once for all others.
	searched [2]search
}

type search struct {
	begun   bool
	take    uint32 // the fewest permits of a claim for which it was searched
	next    *grant.Claim
	waiting bool                  // next is not before the head
	seen    map[*grant.Claim]bool // claims that may come again
}

// reduce ends processes and grants what they held, until done returns true or nothing changes.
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

// ofSession returns the process of s, and makes it if there is none. The process waits for all places of the session: if there are several,
// the session becomes a process before the first of them is granted.
func (r *reduction) ofSession(s *grant.Session) *process {
	p := r.sessions[s]
	if p == nil {
		p = &process{session: s, waitsFor: s.NumWaiting()}
		r.sessions[s] = p
	}
	return p
}

// ofPrivate returns the process that is the private session of c.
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

// owner returns the process that c belongs to.
func (r *reduction) owner(c *grant.Claim) *process {
	if c.Session() != nil {
		return r.ofSession(c.Session())
	}
	return r.ofPrivate(c.Primary())
}

// places calls f for each place of p, in the order in which they came.
func (p *process) places(f func(*grant.Claim)) {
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

// include includes p: the locks that it waits for, and who holds them.
func (r *reduction) include(p *process) {
	if p.included {
		return
	}
	p.included = true
	if p.session != nil {
		r.visits += p.session.Len()
	}
	p.places(func(c *grant.Claim) {
		if r.over() {
			return
		}
		l := r.includeLock(c.Lock())
		l.wanted++
		r.markPending(l)
	})
}

// includeLock returns the state of l, made if it is new.
func (r *reduction) includeLock(l *grant.Lock) *lockState {
	x := r.locks[l]
	if x != nil {
		return x
	}
	x = &lockState{lock: l, head: l.Waiters().First()}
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

// holder returns the process that holds h, or nil if it ends, or has ended.
func (r *reduction) holder(h *grant.Claim) *process {
	if h.Session() == nil || h.Session().NumWaiting() == 0 && h.Session() != r.asker {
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

// grantWaiters grants l to the heads of its queue.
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

// skipPlain passes over a queue of private claims on one lock, when each of them ends as soon as it is granted.
func (l *lockState) skipPlain() {
	if l.lock.Waiters().Linked() == 0 && (l.holders == 0 || l.lock.Per() > 0 || l.taken < uint64(l.lock.Slots())) {
		l.head = nil
	}
}

// first is the head of what is left of the queue.
func (l *lockState) first() *grant.Claim {
	if l.head != nil {
		return l.head
	}
	return l.draft
}

func (l *lockState) pass(c *grant.Claim) {
	if c == l.draft {
		l.draft = nil
	} else {
		l.head = c.Next()
	}
}

// passed reports whether c, the head of a queue, was granted already, with another place of its session or of its pool.
func (r *reduction) passed(c *grant.Claim) bool {
	p := r.existing(c)
	return p != nil && p.granted[c]
}

// eligible reports whether c, the head of the queue of l, would be granted. The other locks of a set are included.
func (r *reduction) eligible(l *lockState, c *grant.Claim) bool {
	if c.Enough() == 0 && !l.compatible(c) {
		return false
	}
	if c.SetSize() == 0 {
		return true
	}
	spare := 0
	if c.Enough() > 0 {
		spare = c.SetSize() - c.Enough()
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
		if x.first() != m || !x.compatible(m) {
			if spare--; spare < 0 {
				return false
			}
		}
	}
	return true
}

// compatible reports whether c can join the holders that are left. The permits of a rate come back automatically.
func (l *lockState) compatible(c *grant.Claim) bool {
	switch {
	case l.holders == 0 || l.lock.Per() > 0:
		return true
	case l.lock.Slots() > 0:
		return l.taken+uint64(c.Take()) <= uint64(l.lock.Slots())
	}
	return c.Mode() == grant.Shared && l.mode == grant.Shared
}

// grant gives l, or all locks of its set, to c. A process that has all that it waits for ends.
func (r *reduction) grant(l *lockState, c *grant.Claim) {
	if c.SetSize() == 0 && c.Session() != nil && c.Session().NumWaiting() == 1 && c.Session() != r.asker && r.sessions[c.Session()] == nil {
		if c.Session().Len() > 1 {
			r.gone[c.Session()] = true
		}
		l.pass(c)
		return
	}
	if c.SetSize() == 0 && c.Session() == nil {
		l.pass(c) // it concerns no other lock, and ends at once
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
}

// take makes c a holder of l. A pool counts as holding none of its locks, since nobody knows which it will get: so no wait that could end
// is refused.
func (r *reduction) take(p *process, l *lockState, c *grant.Claim) {
	if p.granted == nil {
		p.granted = make(map[*grant.Claim]bool)
	}
	p.granted[c] = true
	p.waitsFor--
	l.wanted--
	if c.Enough() > 0 {
		return
	}
	l.holders++
	l.taken += uint64(c.Take())
	l.mode = c.Mode()
}

// grantSameSession grants the other places that the session has for the lock in the same mode.
func (r *reduction) grantSameSession(p *process, l *lockState, c *grant.Claim) {
	if p.session == nil || l.lock.Slots() > 0 || c.Enough() > 0 {
		return
	}
	places := p.session.WaitersOn(l.lock)
	r.visits += min(p.session.Len(), l.lock.Waiters().Len())
	if p.draft != nil && p.draft.Lock() == l.lock {
		places = append(places, p.draft)
	}
	for _, w := range places {
		if w.Mode() == c.Mode() && w.SetSize() == 0 && !p.granted[w] {
			r.take(p, l, w)
		}
	}
}

// end lets p release all that it holds, on the included locks.
func (r *reduction) end(p *process) {
	p.ended = true
	release := func(c *grant.Claim) {
		if l := r.locks[c.Lock()]; l != nil && c.Enough() == 0 {
			l.holders--
			l.taken -= uint64(c.Take())
			r.markPending(l)
		}
	}
	switch {
	case p == r.sessions[r.asker]: // the question is answered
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
