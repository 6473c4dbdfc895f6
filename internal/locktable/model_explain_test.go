package locktable

import "slices"

// Explain models Table.Explain.
func (m *model) Explain(lock string, limit int) Explanation {
	var e Explanation
	var visited []string // sessions
	if len(m.holders(lock)) == 0 {
		return e
	}
	who := m.holders(lock)[0]
	for {
		w := m.waitingFor(who)
		if w == nil {
			return e
		}
		if who.session != "" && slices.Contains(visited, who.session) {
			e.Loop = true
			return e
		}
		if len(e.Waits) == limit {
			e.More = true
			return e
		}
		visited = append(visited, who.session)
		for _, x := range w.all() {
			if m.waiters(x.lock)[0] != x || !m.eligible(x.lock, x.mode, x.slots, x.take) || m.blockers(x) != nil {
				w = x
				break
			}
		}
		step := Wait{Owner: m.effectiveOwner(w), Lock: w.lock}
		hs, head := m.holders(w.lock), m.waiters(w.lock)[0]
		conflict := len(hs) > 0 && w.slots > 0 && w.per == 0 && m.taken(w.lock)+uint64(w.take) > uint64(w.slots) ||
			w.slots == 0 && slices.ContainsFunc(hs, func(h *mClaim) bool { return w.mode == Exclusive || h.mode == Exclusive })
		switch related := m.blockers(w); {
		case conflict:
			who = hs[0]
		case head != w:
			who = head
			step.Queued = true
		case related != nil && related[0].key != "":
			who = related[0]
			step.Queued, step.Via = !who.held, who.lock
		default:
			e.Waits = append(e.Waits, step)
			return e
		}
		step.HeldBy = m.effectiveOwner(who)
		if who.held {
			step.Token = who.token
		}
		e.Waits = append(e.Waits, step)
	}
}

// waitingFor returns a waiter of c's session, or nil.
func (m *model) waitingFor(c *mClaim) *mClaim {
	if !c.held {
		return c
	}
	for _, o := range m.claims {
		if c.session != "" && o.session == c.session && !o.held && !m.onTask(o) {
			return o
		}
	}
	return nil
}
