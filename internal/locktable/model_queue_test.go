package locktable

import (
	"slices"
	"time"
)

func (m *model) drop(claim *mClaim) {
	m.claims = slices.DeleteFunc(m.claims, func(c *mClaim) bool { return c.key == claim.key })
}

func (m *model) event(kind EventKind, claim *mClaim) *Event {
	key, _ := ParseKey(claim.key)
	event := Event{
		Kind:      kind,
		Tree:      claim.tree,
		Lock:      claim.lock,
		Key:       key,
		Mode:      claim.mode,
		Slots:     claim.slots,
		Permits:   claim.permitsOf(),
		Token:     claim.token,
		Owner:     m.reportedOwner(claim),
		Metadata:  claim.metadata,
		RequestID: claim.requestID,
		Set:       len(claim.group),
	}

	switch kind {
	case EventGranted:
		event.Waited = claim.waited
		event.TTL, event.Deadline = m.ttlAndDeadline(claim)
	case EventQueued, EventCancelled, EventTimedOut, EventWithdrawn:
		event.Waited = m.now.Sub(claim.queued)
		if kind == EventQueued {
			event.HeadStart = claim.headStart
		}
	case EventReleased, EventExpired, EventBroken, EventHandedOver:
		m.touch(claim.lock)
		event.HeldFor = m.now.Sub(claim.since)
		event.By = m.cause.by
		event.Reason = m.cause.reason
	}

	m.events = append(m.events, event)
	return &m.events[len(m.events)-1]
}

// endSession ends a shared session.
func (m *model) endSession(session *mSession, kind EventKind) int {
	return m.endClaims(m.claimsOf(session.id), kind, session)
}

// endClaims removes all claims of one session, and only then serves their queues.
func (m *model) endClaims(claims []*mClaim, kind EventKind, session *mSession) int {
	m.ending = session
	if session != nil {
		m.sessions = slices.DeleteFunc(m.sessions, func(s *mSession) bool { return s == session })
	}
	if session != nil && kind == EventExpired {
		key, _ := ParseKey(session.id)
		m.events = append(m.events, Event{
			Kind:     EventSessionExpired,
			Key:      key,
			Owner:    session.owner,
			Metadata: session.metadata,
		})
	}

	released := 0
	var touched []string
	ending, cause := kind, m.cause
	for _, claim := range claims {
		if claim != claim.all()[0] {
			continue
		}

		kind, m.cause = ending, cause
		if mark := claim.mark(); mark != nil && !m.onTask(claim) && ending != EventBroken {
			kind, m.cause = EventBroken, mCause{mark.By, mark.Reason}
		}

		m.drop(claim)
		m.spend(mSpent{key: claim.key, broken: kind == EventBroken, mCause: m.cause})
		m.noteSpent(claim)

		if m.onTask(claim) && claim.held {
			released++
			m.endAttempt(claim, EventTaskLost)
		} else if m.onTask(claim) {
			m.taskEvent(EventTaskCancelled, claim)
		} else if claim.held {
			released++
			for _, member := range claim.all() {
				m.event(kind, member)
				if kind == EventExpired || kind == EventBroken {
					m.issueReceipt(member)
				}
				m.rememberHold(member, kind, true)
			}
		} else {
			m.emitEach(EventCancelled, claim)
		}

		touched = append(touched, claim.locks()...)
		for _, member := range claim.all() {
			if claim.held && (kind == EventExpired || kind == EventBroken) && claim.delay > 0 {
				m.blockUntil(member.lock, m.now.Add(claim.delay))
				m.block(member.lock).tree = member.tree
			}
		}
	}

	m.cause = cause
	if session != nil {
		m.spend(mSpent{key: session.id})
	}
	if successor := m.successor; successor != nil {
		m.successor = nil
		m.grantWithTwins(successor)
	}
	m.serve(touched...)
	return released
}

// noteSpent marks the claim's key as spent in its session's stored reply, if there is one.
func (m *model) noteSpent(claim *mClaim) {
	if session := m.session(claim.session); session != nil {
		for i := range session.replies {
			if (session.replies[i].op == "acquire" || session.replies[i].op == "claim") &&
				session.replies[i].key == claim.key {
				session.replies[i].code = KeySpent
			}
		}
	}
}

func (m *model) blockUntil(lock string, until Time) {
	block := m.block(lock)
	if block == nil {
		block = &mBlock{lock: lock, seq: m.nextSeq()}
		m.blocks = append(m.blocks, block)
	}
	block.until = max(block.until, until)
}

// eligible reports whether such a claim is compatible with the lock's current holders.
func (m *model) eligible(lock string, mode Mode, slots, take uint32) bool {
	if rate := m.rate(lock); rate != nil && m.endless {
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
	for _, holder := range m.holders(lock) {
		if holder.session == session && holder.slots == 0 {
			return holder
		}
	}
	return nil
}

// grantWithTwins grants a waiter, and then its session's other waiters in the same mode.
func (m *model) grantWithTwins(claim *mClaim) {
	m.grant(claim)
	if claim.session == "" || claim.slots > 0 {
		return
	}
	for _, waiter := range m.waiters(claim.lock) {
		if waiter.session == claim.session && waiter.mode == claim.mode && waiter.group == nil {
			m.grant(waiter)
		}
	}
}

func (m *model) grant(claim *mClaim) {
	if own := m.ownHold(claim.session, claim.lock); own != nil {
		claim.token = own.token
	} else {
		m.token++
		claim.token = m.token
	}
	m.makeHolder(claim, claim.token)
}

// makeHolder turns claim into a lease.
func (m *model) makeHolder(claim *mClaim, token uint64) {
	m.grants++
	claim.permits = m.freeNumbers(claim)
	m.use(claim)

	claim.held = true
	claim.grantOrder = m.grants
	claim.token = token
	claim.since = m.now
	claim.waited = m.now.Sub(claim.queued)
	if claim.session == "" {
		claim.deadline = m.firstDeadline(claim)
	}

	m.event(EventGranted, claim)
}

// holder describes the lock for a failed acquire.
func (m *model) holder(lock string) *Holder {
	holders := m.holders(lock)
	info := &Holder{
		Holders: len(holders),
		Waiters: len(m.waiters(lock)),
		Taken:   m.taken(lock),
		Paused:  m.paused(lock),
	}
	info.Slots, info.Per, _ = m.kind(lock)

	if len(holders) == 0 {
		if block := m.block(lock); block != nil {
			info.Deadline = block.until
		}
		return info
	}

	first := holders[0]
	info.Owner = m.reportedOwner(first)
	info.Metadata = first.metadata
	info.Mode = first.mode
	info.Token = first.token
	info.Since = first.since
	_, info.Deadline = m.ttlAndDeadline(first)
	return info
}

func (m *model) spend(spent mSpent) {
	spent.at = m.now
	if !spent.broken {
		spent.mCause = mCause{}
	}
	m.spent = append(m.spent, spent)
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
