package grant

import (
	"cmp"
	"slices"
	"time"
)

// Loader fills an empty table from a snapshot of another one. It checks nothing: call Check afterwards.
type Loader struct {
	t *Table
	// The claims of each session, which are linked at the end, in the order of their numbers.
	claims map[*Session][]*Claim
}

// Load begins to fill t, which must be new.
func (t *Table) Load(now Time, lastToken, lastSeq uint64) *Loader {
	t.now, t.lastToken, t.lastSeq = now, lastToken, lastSeq
	return &Loader{t: t, claims: make(map[*Session][]*Claim)}
}

// Session adds a shared session. Its texts are kept as they are.
func (l *Loader) Session(id Key, seq uint64, ttl time.Duration, deadline Time, n Attrs) *Session {
	s := &Session{id: id.Reveal(), key: id, seq: seq, ttl: ttl, deadline: deadline, attrs: n}
	l.t.sessions.Set(s.id, s)
	l.t.timers.arm(s, l.t.now)
	return s
}

// Rate makes x a rate, with the permits that have yet to come back.
func (l *Loader) Rate(x *Lock, per time.Duration, uses []Use, seq uint64) {
	x.ensureExtra().rate = &rate{lock: x, per: per, seq: seq}
	for _, u := range uses {
		l.t.adjust(x.extra.rate, u.From, int64(u.Count))
	}
}

// Lock adds a lock whose name comes after all others, and which is blocked until that time, or not if that is 0.
func (l *Loader) Lock(name string, slots uint32, limited bool, blockedUntil Time, blockedSeq uint64) *Lock {
	x := &Lock{name: name, slots: slots, limited: limited}
	l.t.locks.Load(name, x)
	l.t.nameBytes += uint64(len(name))
	if blockedUntil != 0 {
		x.ensureExtra().delay = &lockDelay{lock: x, until: blockedUntil, seq: blockedSeq}
		l.t.timers.arm(x.extra.delay, l.t.now)
	}
	return x
}

// ClaimState is the state of a claim.
type ClaimState struct {
	Token, Seq      uint64 // Token is 0 for a place in a queue.
	Since, Deadline Time
	Until           Time          // of a place: when its wait ends
	Waited          time.Duration // of a hold
	InSet           bool
	Enough          int     // of the set, see Claim.Enough
	Take            uint32  // permits of a semaphore
	Numbers         Numbers // of a hold: which
	From            Time    // of a hold of a rate: since when they count
}

// Claim adds a claim whose key is not in use, behind all others on x; of a set, its primary.
func (l *Loader) Claim(x *Lock, m Mode, r *Request, s ClaimState) *Claim {
	c := &Claim{
		key: r.Key, lock: x, session: r.Session, token: s.Token, seq: s.Seq, since: s.Since, ttl: r.TTL, deadline: s.Deadline,
		requestID: r.RequestID, mode: m,
	}
	if r.Attrs != (Attrs{}) || r.LockDelay != 0 || s.Waited != 0 || s.Token == 0 || s.InSet {
		c.extra = &extra{Attrs: r.Attrs, lockDelay: r.LockDelay, until: s.Until, waited: s.Waited}
	}
	c.setTake(s.Take, s.Numbers, s.From)
	if s.InSet {
		c.extra.set = &set{members: []*Claim{c}, enough: s.Enough}
	}
	l.t.keys.put(c)
	l.add(c)
	if c.Waiting() || c.session == nil {
		l.t.timers.arm(c, l.t.now)
	}
	return c
}

// Member adds another claim of the set of c, which keeps more for the user.
func (l *Loader) Member(c *Claim, x *Lock, m Mode, take uint32, n Numbers, from Time, more any) *Claim {
	other := c.sibling(x, m, take)
	other.setTake(take, n, from)
	other.extra.UserData = more
	c.set().members = append(c.set().members, other)
	l.add(other)
	return other
}

// add puts c among the holders or waiters of its lock.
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
		for x := range c.Numbers().All() {
			p.free.reserve(x)
		}
	}
	c.lock.holders.push(c)
	l.t.countHolder(c.lock)
}

// Done gives every session its claims. Everything was added.
func (l *Loader) Done() {
	for s, cs := range l.claims {
		slices.SortStableFunc(cs, func(a, b *Claim) int { return cmp.Compare(a.seq, b.seq) })
		s.oldest = nil
		for _, c := range cs {
			s.link(c)
			if s.oldest == nil && c.Queued() {
				s.oldest = c
			}
		}
	}
}
