package grant

import (
	"iter"
	"strings"
	"time"
)

// Claim is what a key stands for: a hold (token > 0) or a place in a queue (token = 0). A million of them must fit
// into memory, so what most claims lack lives in extra.
type Claim struct {
	key        Key
	lock       *Lock
	session    *Session // nil: private, the key is the session
	prev, next *Claim   // among the lock's holders or waiters
	extra      *extra   // nil: all zero
	token      uint64
	seq        uint64
	since      Time // of the grant; while waiting, of joining the queue
	ttl        time.Duration
	// Private hold: when it expires. Waiter: when its grace ends. Hold in a shared session: unused.
	deadline  Time
	requestID uint64
	timer     HeapIndex
	mode      Mode
}

// extra is the part of a claim that a plain hold does without.
type extra struct {
	Attrs
	lockDelay time.Duration
	until     Time          // of a waiter: when its wait ends
	waited    time.Duration // of a hold: how long it stood in the queue
	set       *set          // nil: plain
	permits   *permitState  // nil: one, without a number
	number    uint64        // of a place, see Table.Place
	sameHash  *Claim        // see keyIndex
	// Among the claims of the session.
	sessionPrev, sessionNext *Claim
}

// Attrs are what a claim or a session carries for the user of the package, who alone reads it.
type Attrs struct {
	Owner, Metadata string
	UserData        any
}

var noExtra extra

// Key returns the key that stands for c.
func (c *Claim) Key() Key { return c.key }

// Lock returns the lock that c holds or waits for; of a set, each claim has its own.
func (c *Claim) Lock() *Lock { return c.lock }

// Session returns the shared session that c belongs to, or nil.
func (c *Claim) Session() *Session { return c.session }

// Next returns the claim behind c among the holders or waiters of its lock, or nil.
func (c *Claim) Next() *Claim { return c.next }

// NextInSession returns the next younger claim of the session, or nil.
func (c *Claim) NextInSession() *Claim { return c.extra.sessionNext }

// Token returns the fencing token of a hold, or 0.
func (c *Claim) Token() uint64 { return c.token }

// Seq returns the number by which claims are told apart; the claims of a set share it.
func (c *Claim) Seq() uint64 { return c.seq }

// Mode returns how c shares its lock.
func (c *Claim) Mode() Mode { return c.mode }

// linked reports whether c may have to do with other locks than its own, or take several permits.
func (c *Claim) linked() bool { return c.session != nil || c.set() != nil || c.Take() > 1 }

// Since returns when c was granted, or when it joined the queue.
func (c *Claim) Since() Time { return c.since }

// Waiting reports whether c is a place in a queue.
func (c *Claim) Waiting() bool { return c.token == 0 }

// Queued reports whether c waits for a lock that is not manual.
func (c *Claim) Queued() bool { return c.token == 0 && !c.lock.manual }

// Plain reports whether c has nothing beside a key, a mode, a token, a lifetime of its own and an attachment.
func (c *Claim) Plain() bool { return c.extra == nil && c.session == nil }

// Waited returns how long the hold c had stood in the queue.
func (c *Claim) Waited() time.Duration { return c.details().waited }

// WaitUntil returns when the wait of the place c ends, or Never.
func (c *Claim) WaitUntil() Time { return c.details().until }

// LockDelay returns how long the lock is blocked if the holder is lost.
func (c *Claim) LockDelay() time.Duration { return c.details().lockDelay }

// Owner returns what the request said.
func (c *Claim) Owner() string { return c.details().Owner }

// Metadata returns what the request said.
func (c *Claim) Metadata() string { return c.details().Metadata }

// UserData returns what the user keeps with c. Each claim of a set has its own.
func (c *Claim) UserData() any {
	if c.extra == nil {
		return nil
	}
	return c.extra.UserData
}

// RequestID returns the connection that c came by, as far as it counts yet.
func (c *Claim) RequestID() uint64 { return c.requestID }

// Lease returns the lifetime and the deadline of the session that c lives in.
func (c *Claim) Lease() (time.Duration, Time) {
	if c.session != nil {
		return c.session.ttl, c.session.deadline
	}
	c = c.Primary()
	return c.ttl, c.deadline
}

// TTL returns the lifetime that c itself was given; 0 in a shared session.
func (c *Claim) TTL() time.Duration { return c.ttl }

// Deadline returns when a private hold expires, or until when one that waits must be heard of.
func (c *Claim) Deadline() Time { return c.deadline }

// Due is the earlier of the two deadlines of a waiter, and the only one of a private hold.
func (c *Claim) Due() Time {
	if c.Waiting() {
		return min(c.deadline, c.extra.until)
	}
	return c.deadline
}

// TieBreak is the number of c.
func (c *Claim) TieBreak() uint64  { return c.seq }
func (c *Claim) heapIndex() *int32 { return c.timer.heapIndex() }

func (c *Claim) ensureExtra() *extra {
	if c.extra == nil {
		c.extra = new(extra)
	}
	return c.extra
}

// details returns c's extra to read; of a set, that of its primary.
func (c *Claim) details() *extra {
	switch {
	case c.extra == nil:
		return &noExtra
	case c.extra.set != nil:
		return c.extra.set.members[0].extra
	}
	return c.extra
}

// set ties the claims of one key on several locks together. They share key, session, token, seq and since. The first one,
// the primary, has what they need once: it is in the key index and has the timer, the deadlines, the lifetime, the attachment
// and the texts.
type set struct {
	members []*Claim // in the order of the names of their locks; at least one
	enough  int      // of places of a pool: how many of the locks are wanted; 0: all
}

func (c *Claim) set() *set {
	if c.extra == nil {
		return nil
	}
	return c.extra.set
}

// Primary returns the claim that has what c shares with others: the first of its set, or c itself.
func (c *Claim) Primary() *Claim {
	if c.extra == nil || c.extra.set == nil {
		return c
	}
	return c.extra.set.members[0]
}

// SetSize returns the number of locks of the set of c, or 0.
func (c *Claim) SetSize() int {
	if s := c.set(); s != nil {
		return len(s.members)
	}
	return 0
}

// Enough returns how many locks of its set the place c waits for, or 0 if it is for all of them.
func (c *Claim) Enough() int {
	if s := c.set(); s != nil {
		return s.enough
	}
	return 0
}

// Members yields the claims of the set of c in the order of the names of their locks, or c alone.
func (c *Claim) Members() iter.Seq[*Claim] {
	return func(yield func(*Claim) bool) {
		s := c.set()
		if s == nil {
			yield(c)
			return
		}
		for _, m := range s.members {
			if !yield(m) {
				return
			}
		}
	}
}

// keep leaves s, whose claims stand in no queue, with the locks of got, which are some of them in their order.
func (s *set) keep(got []*Claim) {
	for i, m := range got {
		to := s.members[i]
		to.lock, to.mode, to.extra.permits = m.lock, m.mode, m.extra.permits
	}
	for _, m := range s.members[len(got):] {
		if m.session != nil {
			m.session.unlink(m)
		}
	}
	s.members, s.enough = s.members[:len(got)], 0
	if len(got) == 1 {
		s.members[0].extra.set = nil
	}
}

// Request is who asks for a lock, and on what terms.
type Request struct {
	Key       Key
	Session   *Session // nil: private
	TTL       time.Duration
	LockDelay time.Duration
	Polled    time.Duration // for how long already, see Table.Queue
	RequestID uint64
	Attrs     Attrs // Texts are copied: those in a command may be small parts of something large.
}

// newClaim makes the claim of a fresh key, of a set its primary. It is in no list of its lock yet.
func (t *Table) newClaim(l *Lock, m Mode, take uint32, r *Request) *Claim {
	c := &Claim{
		key: r.Key, lock: l, session: r.Session, seq: t.NextSeq(), since: max(0, t.now-Time(r.Polled)), mode: m, ttl: r.TTL, requestID: r.RequestID,
	}
	if r.LockDelay != 0 || r.Attrs.Owner != "" || r.Attrs.Metadata != "" || r.Attrs.UserData != nil {
		c.extra = &extra{Attrs: r.Attrs, lockDelay: r.LockDelay}
		c.extra.Owner, c.extra.Metadata = strings.Clone(r.Attrs.Owner), strings.Clone(r.Attrs.Metadata)
	}
	c.setTake(take, "", 0)
	if r.Session != nil {
		if !r.Session.timer.Armed() {
			panic("grant: the session has ended, so that nothing would end its claim")
		}
		t.observer.ChangingSession(r.Session)
		r.Session.link(c)
	}
	t.keys.put(c)
	return c
}

// sibling makes another claim of the set that c leads.
func (c *Claim) sibling(l *Lock, m Mode, take uint32) *Claim {
	s := &Claim{key: c.key, lock: l, session: c.session, token: c.token, seq: c.seq, since: c.since, mode: m, extra: &extra{set: c.set()}}
	s.setTake(take, "", 0)
	return s
}

// SetRequestID makes a the attachment of c.
func (t *Table) SetRequestID(c *Claim, a uint64) {
	t.observer.Changing(c.lock)
	c.requestID = a
}

// SetUserData has c keep x for the user.
func (t *Table) SetUserData(c *Claim, x any) {
	t.observer.Changing(c.lock)
	c.ensureExtra().UserData = x
}
