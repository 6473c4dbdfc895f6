package locktable

import "slices"

// Explain models Table.Explain.
func (m *model) Explain(lock string, limit int) Explanation {
	var explanation Explanation
	var visited []string // sessions
	var who *mClaim
	switch {
	case m.heldUp(lock):
		who = m.waiters(lock)[0]
	case len(m.holders(lock)) > 0:
		who = m.holders(lock)[0]
	default:
		return explanation
	}

	for {
		waiter := m.waitingFor(who)
		if waiter == nil {
			return explanation
		}
		if who.session != "" && slices.Contains(visited, who.session) {
			explanation.Loop = true
			return explanation
		}
		if len(explanation.Waits) == limit {
			explanation.More = true
			return explanation
		}

		visited = append(visited, who.session)
		for _, member := range waiter.all() {
			if m.waiters(member.lock)[0] != member ||
				!m.eligible(member.lock, member.mode, member.slots, member.take) ||
				m.blockers(member) != nil {
				waiter = member
				break
			}
		}

		step := Wait{Owner: m.effectiveOwner(waiter), Lock: waiter.lock}
		holders := m.holders(waiter.lock)
		head := m.waiters(waiter.lock)[0]
		lacksPermits := len(holders) > 0 && waiter.slots > 0 && waiter.per == 0 &&
			m.taken(waiter.lock)+uint64(waiter.take) > uint64(waiter.slots)
		excludes := func(h *mClaim) bool { return waiter.mode == Exclusive || h.mode == Exclusive }

		switch related := m.blockers(waiter); {
		case lacksPermits, waiter.slots == 0 && slices.ContainsFunc(holders, excludes):
			who = holders[0]
		case head != waiter:
			who = head
			step.Queued = true
		case related != nil && related[0].key != "":
			who = related[0]
			step.Queued = !who.held
			step.Via = who.lock
		default:
			explanation.Waits = append(explanation.Waits, step)
			return explanation
		}

		step.HeldBy = m.effectiveOwner(who)
		if who.held {
			step.Token = who.token
		}
		explanation.Waits = append(explanation.Waits, step)
	}
}

// waitingFor returns a waiter of the claim's session, or nil.
func (m *model) waitingFor(claim *mClaim) *mClaim {
	if !claim.held {
		return claim
	}
	for _, other := range m.claims {
		if claim.session != "" && other.session == claim.session && !other.held && !m.onTask(other) {
			return other
		}
	}
	return nil
}

// heldUp reports whether the first waiter of the lock could have it, but for its other locks.
func (m *model) heldUp(lock string) bool {
	waiters := m.waiters(lock)
	if len(waiters) == 0 {
		return false
	}
	head := waiters[0]
	return len(head.group) > 0 && m.eligible(lock, head.mode, head.slots, head.take) && m.blockers(head) == nil
}
