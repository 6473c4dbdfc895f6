package grant

import (
	"cmp"
	"slices"
	"time"
)

// Loader fills an empty table from a snapshot. It validates nothing; call Table.Check afterwards.
type Loader struct {
	t *Table
	// claims collects each session's claims, which Done links in sequence order.
	claims map[*Session][]*Claim
	trees  []*Lock // subtree locks, which Done indexes
}

// Load returns a Loader for t, which must be empty.
func (t *Table) Load(now Time, lastToken, lastSeq uint64) *Loader {
	t.now, t.lastToken, t.lastSeq = now, lastToken, lastSeq
	return &Loader{t: t, claims: make(map[*Session][]*Claim)}
}

// Session adds a shared session. It does not copy the strings in attrs.
func (l *Loader) Session(id Key, seq uint64, ttl time.Duration, deadline Time, attrs Attrs) *Session {
	s := &Session{id: id.Reveal(), key: id, seq: seq, ttl: ttl, deadline: deadline, attrs: attrs}
	l.t.sessions.Set(s.id, s)
	l.t.timers.arm(s, l.t.now)
	return s
}

// Rate makes x a rate limit with the given window.
func (l *Loader) Rate(x *Lock, per time.Duration, uses []Use, seq uint64) {
	l.t.newRate(x, per, seq)
	for _, u := range uses {
		l.t.adjust(x.extra.rate, u.From, int64(u.Count))
	}
}

// LockState is the stored state of a lock, apart from its claims and window.
type LockState struct {
	Slots                 uint32
	Limited, Paused, Tree bool
	BlockedUntil          Time // 0 without a lock delay
	BlockedSeq            uint64
	Sponsor               string
}

// Lock adds a lock. Locks must be added in name order.
func (l *Loader) Lock(name string, s LockState) *Lock {
	x := &Lock{name: name, slots: s.Slots, limited: s.Limited, paused: s.Paused}
	l.t.locks.Load(name, x)
	l.t.nameBytes += uint64(len(name))
	if s.Tree {
		l.trees = append(l.trees, x)
	}
	if s.Sponsor != "" {
		x.ensureExtra().sponsor = s.Sponsor
	}
	if s.BlockedUntil != 0 {
		x.ensureExtra().delay = &lockDelay{lock: x, until: s.BlockedUntil, seq: s.BlockedSeq}
		l.t.timers.arm(x.extra.delay, l.t.now)
	}
	return x
}

// ClaimState is the stored state of a claim.
type ClaimState struct {
	Token, Seq      uint64 // Token is 0 for a waiter
	Since, Deadline Time
	Until           Time          // when a waiter times out
	Rank            Rank          // of a waiter
	Waited          time.Duration // how long a lease was queued
	InSet           bool
	Needed          int     // see Claim.Needed
	Take            uint32  // see Claim.Take
	Numbers         Numbers // see Claim.Numbers
	From            Time    // see Claim.From
}

// Claim appends a single or primary claim to the holders or waiters of x. Its key must be unused.
func (l *Loader) Claim(x *Lock, m Mode, r *Request, s ClaimState) *Claim {
	// A snapshot omits awaitsDelivery. It matters only at the grant, and is set for every waiter that
	// outlasts its command.
	c := &Claim{
		key: r.Key, lock: x, session: r.Session, token: s.Token, seq: s.Seq, since: s.Since, ttl: r.TTL, deadline: s.Deadline,
		requestID: r.RequestID, mode: m, candidate: r.Candidate, awaitsDelivery: s.Token == 0,
	}
	if r.Attrs != (Attrs{}) || r.Options != (Options{}) || s.Waited != 0 || s.Token == 0 || s.InSet {
		c.extra = &extra{Attrs: r.Attrs, Options: r.Options, until: s.Until, rank: s.Rank, waited: s.Waited}
	}
	c.setTake(s.Take, s.Numbers, s.From)
	if s.InSet {
		c.extra.set = &set{members: []*Claim{c}, needed: s.Needed}
	}
	l.t.keys.put(c)
	l.add(c)
	if c.Waiting() || c.session == nil {
		l.t.timers.arm(c, l.t.now)
	}
	return c
}

// Member adds another claim to the set whose primary is c.
func (l *Loader) Member(c *Claim, x *Lock, m Mode, take uint32, n Numbers, from Time, userData any) *Claim {
	other := c.sibling(x, m, take)
	other.setTake(take, n, from)
	other.extra.UserData, other.extra.rank = userData, c.Rank()
	c.set().members = append(c.set().members, other)
	l.add(other)
	return other
}

// add appends c to the holders or waiters of its lock.
func (l *Loader) add(c *Claim) {
	if c.session != nil {
		l.claims[c.session] = append(l.claims[c.session], c)
	}
	if c.Waiting() {
		c.lock.waiters.push(c)
		l.t.countWaiter(c)
		return
	}
	if c.lock.slots > 0 && c.lock.rate() == nil {
		p := &c.lock.ensureExtra().permits
		p.taken += uint64(c.Take())
		for first, last := range c.Numbers().Ranges() {
			p.free.reserve(first, last)
		}
	}
	if first := c.lock.holders.head; first != nil { // first.prev is the tail, which c follows
		c.reentered = first.prev.reentered || first.prev.token > c.token
	}
	c.lock.holders.push(c)
	l.t.countHolder(c)
}

// Done builds the derived state. It must be called after everything has been added.
func (l *Loader) Done() {
	for _, x := range l.trees {
		l.t.addTree(x, l.t.indexBelow(x.name))
	}
	for s, cs := range l.claims {
		slices.SortStableFunc(cs, func(a, b *Claim) int { return cmp.Compare(a.seq, b.seq) })
		s.oldest = nil
		for _, c := range cs {
			s.link(c)
			if s.oldest == nil && c.Queued() {
				s.oldest = c
			}
		}
		l.t.recountSession(s)
	}
}
