package locktable

import (
	"slices"
	"time"
)

func (m *model) drop(c *mClaim) {
	m.claims = slices.DeleteFunc(m.claims, func(x *mClaim) bool { return x.key == c.key })
}

func (m *model) event(kind EventKind, c *mClaim) *Event {
	key, _ := ParseKey(c.key)
	e := Event{
		Kind: kind, Tree: c.tree, Lock: c.lock, Key: key, Mode: c.mode, Slots: c.slots, Permits: c.permitsOf(), Token: c.token, Owner: m.reportedOwner(c), Metadata: c.meta,
		RequestID: c.requestID, Set: len(c.group),
	}
	switch kind {
	case EventGranted:
		e.Waited = c.waited
		e.TTL, e.Deadline = m.ttlAndDeadline(c)
	case EventQueued, EventCancelled, EventTimedOut, EventWithdrawn:
		if e.Waited = m.now.Sub(c.queued); kind == EventQueued {
			e.HeadStart = c.headStart
		}
	case EventReleased, EventExpired, EventBroken, EventHandedOver:
		m.touch(c.lock)
		e.HeldFor = m.now.Sub(c.since)
		e.By, e.Reason = m.cause.by, m.cause.reason
	}
	m.events = append(m.events, e)
	return &m.events[len(m.events)-1]
}

// endSession ends a shared session.
func (m *model) endSession(s *mSession, kind EventKind) int {
	return m.endClaims(m.claimsOf(s.id), kind, s)
}

// endClaims removes all claims of one session, and only then serves their queues.
func (m *model) endClaims(claims []*mClaim, kind EventKind, s *mSession) int {
	released := 0
	m.ending = s
	var touched []string
	if s != nil {
		m.sessions = slices.DeleteFunc(m.sessions, func(x *mSession) bool { return x == s })
	}
	if s != nil && kind == EventExpired {
		key, _ := ParseKey(s.id)
		m.events = append(m.events, Event{Kind: EventSessionExpired, Key: key, Owner: s.owner, Metadata: s.meta})
	}
	for _, c := range claims {
		if c != c.all()[0] {
			continue
		}
		m.drop(c)
		m.spend(mSpent{key: c.key, broken: kind == EventBroken, mCause: m.cause})
		m.noteSpent(c)
		if m.onTask(c) && c.held {
			released++
			m.endAttempt(c, EventTaskLost)
		} else if m.onTask(c) {
			m.taskEvent(EventTaskCancelled, c)
		} else if c.held {
			released++
			for _, x := range c.all() {
				m.event(kind, x)
				if kind == EventExpired || kind == EventBroken {
					m.issueReceipt(x)
				}
				m.rememberHold(x, kind, true)
			}
		} else {
			m.emitEach(EventCancelled, c)
		}
		touched = append(touched, c.locks()...)
		for _, x := range c.all() {
			if c.held && (kind == EventExpired || kind == EventBroken) && c.delay > 0 {
				m.blockUntil(x.lock, m.now.Add(c.delay))
				m.block(x.lock).tree = x.tree
			}
		}
	}
	if s != nil {
		m.spend(mSpent{key: s.id})
	}
	if w := m.successor; w != nil {
		m.successor = nil
		m.grantWithTwins(w)
	}
	m.serve(touched...)
	return released
}

// noteSpent marks c's key as spent in its session's stored reply, if there is one.
func (m *model) noteSpent(c *mClaim) {
	if s := m.session(c.session); s != nil {
		for i := range s.replies {
			if (s.replies[i].op == "acquire" || s.replies[i].op == "claim") && s.replies[i].key == c.key {
				s.replies[i].code = KeySpent
			}
		}
	}
}

func (m *model) blockUntil(lock string, until Time) {
	b := m.block(lock)
	if b == nil {
		b = &mBlock{lock: lock, seq: m.nextSeq()}
		m.blocks = append(m.blocks, b)
	}
	b.until = max(b.until, until)
}

// eligible reports whether such a claim is compatible with the lock's current holders.
func (m *model) eligible(lock string, mode Mode, slots, take uint32) bool {
	if r := m.rate(lock); r != nil && m.endless {
		return true // permits always return
	}
	if m.block(lock) != nil || m.paused(lock) {
		return false
	}
	holders := m.holders(lock)
	if slots > 0 {
		return m.taken(lock)+uint64(mTake(take)) <= uint64(slots) || m.endless && len(holders) == 0
	}
	if mode == Exclusive {
		return len(holders) == 0
	}
	return !slices.ContainsFunc(holders, func(h *mClaim) bool { return h.mode == Exclusive })
}

// ownHold returns the session's lease on a readers-writer lock.
func (m *model) ownHold(session, lock string) *mClaim {
	if session == "" {
		return nil
	}
	for _, h := range m.holders(lock) {
		if h.session == session && h.slots == 0 {
			return h
		}
	}
	return nil
}

// grantWithTwins grants a waiter, and then its session's other waiters in the same mode.
func (m *model) grantWithTwins(c *mClaim) {
	m.grant(c)
	if c.session == "" || c.slots > 0 {
		return
	}
	for _, w := range m.waiters(c.lock) {
		if w.session == c.session && w.mode == c.mode && w.group == nil {
			m.grant(w)
		}
	}
}

func (m *model) grant(c *mClaim) {
	if own := m.ownHold(c.session, c.lock); own != nil {
		c.token = own.token
	} else {
		m.token++
		c.token = m.token
	}
	m.makeHolder(c, c.token)
}

// makeHolder turns c into a lease.
func (m *model) makeHolder(c *mClaim, token uint64) {
	m.grants++
	c.permits = m.freeNumbers(c)
	m.use(c)
	c.held, c.nth, c.token = true, m.grants, token
	c.since, c.waited = m.now, m.now.Sub(c.queued)
	if c.session == "" {
		c.deadline = m.firstDeadline(c)
	}
	m.event(EventGranted, c)
}

// holder describes the lock for a failed acquire.
func (m *model) holder(lock string) *Holder {
	hs := m.holders(lock)
	h := &Holder{Holders: len(hs), Waiters: len(m.waiters(lock)), Taken: m.taken(lock), Paused: m.paused(lock)}
	h.Slots, h.Per, _ = m.kind(lock)
	if len(hs) == 0 {
		if b := m.block(lock); b != nil {
			h.Deadline = b.until
		}
		return h
	}
	f := hs[0]
	h.Owner, h.Metadata, h.Mode, h.Token, h.Since = m.reportedOwner(f), f.meta, f.mode, f.token, f.since
	_, h.Deadline = m.ttlAndDeadline(f)
	return h
}

func (m *model) spend(s mSpent) {
	s.at = m.now
	if !s.broken {
		s.mCause = mCause{}
	}
	m.spent = append(m.spent, s)
	m.forgetSpent()
}

func (m *model) forgetSpent() {
	for len(m.spent) > 0 {
		old := m.spent[0].at.Add(time.Duration(m.settings.GetSpentRetention())) <= m.now
		if !old && len(m.spent) <= int(m.settings.GetMaxSpent()) {
			break
		}
		m.spent = m.spent[1:]
	}
	m.forgetReasons()
}
