package locktable

import "slices"

// This file models the table's views.

// Lock models Table.Lock.
func (m *model) Lock(name string, limit int) (LockInfo, bool) {
	hs, ws, b := m.holders(name), m.waiters(name), m.block(name)
	if !m.known(name) {
		return LockInfo{}, false
	}
	l := LockInfo{Name: name, Taken: m.taken(name), Limited: m.limit(name) > 0, Paused: m.paused(name), NumHolders: len(hs), NumWaiters: len(ws)}
	if b != nil {
		l.BlockedUntil = b.until
	}
	l.Slots, l.Per, _ = m.kind(name)
	l.Tree, l.BlockedBy = m.isTree(name), m.blockerOfName(name)
	for _, c := range hs {
		h := HolderInfo{Owner: m.reportedOwner(c), Metadata: c.meta, Mode: c.mode, Slots: c.slots, Token: c.token, Since: c.since, Set: len(c.group), Permits: c.permitsOf()}
		h.LockDelay, h.InSession = c.delay, c.session != ""
		h.TTL, h.Deadline = m.ttlAndDeadline(c)
		l.Holders = append(l.Holders, h)
	}
	l.Ask, l.Expected = m.askInfo(name), m.expectedForNewcomer(name, 1)
	for i, c := range ws {
		l.Waiters = append(l.Waiters, WaiterInfo{
			Owner: m.reportedOwner(c), Metadata: c.meta, Mode: c.mode, Position: i + 1, Since: c.queued, WaitUntil: c.waitUntil,
			Options: Options{LockDelay: c.delay, HeadStart: c.headStart}, BlockedBy: m.blockedBy(c), Set: len(c.group), Needed: c.needed, Permits: c.permitsOf(), Expected: m.expect(name, i+1, c.take),
		})
	}
	l.Holders = l.Holders[:min(limit, len(l.Holders))]
	l.Waiters = l.Waiters[:min(limit, len(l.Waiters))]
	return l, true
}

// Session models Table.Session.
func (m *model) Session(id Key, limit int) (SessionInfo, bool) {
	var info SessionInfo
	claims := m.claimsOf(id.Reveal())
	if s := m.session(id.Reveal()); s != nil {
		info = SessionInfo{TTL: s.ttl, Deadline: s.deadline, Opened: s.opened, Owner: s.owner, Metadata: s.meta}
	} else if c := m.claim(id.Reveal()); c != nil && c.session == "" {
		info = SessionInfo{Private: true, TTL: c.ttl, Deadline: c.deadline, Opened: c.since, Owner: c.owner, Metadata: c.meta}
		claims = []*mClaim{c}
	} else {
		return info, false
	}
	claims = slices.DeleteFunc(claims, func(c *mClaim) bool { return c != c.all()[0] })
	info.NumKeys = len(claims)
	for _, c := range claims[:min(limit, len(claims))] {
		k := KeyInfo{Lock: c.lock, Held: c.held, Token: c.token, Mode: c.mode, Slots: c.slots, Permits: c.allPermits(), RequestID: c.requestID}
		if c.group != nil {
			k.Names, k.Needed = c.locks(), c.needed
		}
		if m.onTask(c) {
			k.Lock, k.Task = m.taskOf(c).name, true
		}
		if !c.held {
			k.Position = m.worstPosition(c)
			k.Expected = m.expectedWaitOf(c)
		} else {
			k.Ask = m.askOfHold(c)
		}
		info.Keys = append(info.Keys, k)
	}
	return info, true
}

// Stats models Table.Stats.
func (m *model) Stats() Stats {
	st := Stats{Locks: len(m.locks()), Sessions: len(m.sessions), Spent: len(m.spent), LastToken: m.token, History: len(m.past)}
	for _, b := range m.blocks {
		if !slices.Contains(m.locks(), b.lock) {
			st.Locks++ // idle, but it still has state
		}
	}
	for _, l := range m.limits {
		if !slices.Contains(m.locks(), l.lock) && m.block(l.lock) == nil {
			st.Locks++
		}
	}
	for _, r := range m.rates {
		if len(r.uses) > 0 && !slices.Contains(m.locks(), r.lock) && m.block(r.lock) == nil && m.limit(r.lock) == 0 {
			st.Locks++
		}
	}
	for _, l := range m.locks() {
		if len(m.holders(l)) > 0 {
			st.Held++
		}
	}
	st.Tasks = len(m.tasks)
	for _, x := range m.tasks {
		if x.status == TaskFailed || x.status == TaskUnknown {
			st.FailedTasks++
		}
	}
	for _, c := range m.claims {
		if m.onTask(c) && c.held {
			st.Running++
		} else if m.onTask(c) {
			st.TaskWaiters++
		} else if c.held {
			st.Holders++
		} else {
			st.Waiters++
		}
	}
	return st
}
