package simulation

import (
	"cmp"
	"slices"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// checkEntry checks the effects of an entry: leases do not conflict (S1), fencing tokens grow (S3),
// only a holder's lock key has an effect (S4), leases expire neither early (S5, S6) nor late (L3),
// queues keep their order (S8) and move (L4), a lock key has one lease (S10), and a session ends as a
// whole (S11). oc.mu is held.
func (oc *oracle) checkEntry(i int, cmds []*command.Command, outs []locktable.Outcome, events []locktable.Event) {
	for k, c := range cmds {
		oc.log(i, c, outs[k])
		oc.checkOwnership(i, c, outs[k], events)
	}
	oc.checkOrder(i, cmds, outs)
	oc.handing = map[string]string{}
	oc.overdue = map[string]bool{}
	oc.freed = nil
	for _, e := range events {
		if e.Kind == locktable.EventSessionExpired {
			oc.overdue[e.Key.Reveal()] = true
		}
	}
	for _, e := range events {
		if e.Kind >= locktable.EventTaskClaimed && e.Kind != locktable.EventWithdrawn && e.Kind != locktable.EventStopping {
			oc.taskEvent(i, cmds, e)
		} else {
			oc.event(i, e)
		}
	}
	oc.checkMultiLocks(i, events)
	oc.checkDeadlocks(i, events)
	oc.checkBreaks(i, cmds, events)
	oc.checkFreedLocks(i)
	for k, c := range cmds {
		if x := c.GetEndSession(); x != nil && outs[k].Code == locktable.Ended {
			oc.ended(i, x.GetId())
		}
	}
	for id := range oc.overdue {
		oc.ended(i, id)
	}
}

// checkOwnership checks S4: a renewal or a release whose lock key has no lease at any point of the
// entry does not succeed. It runs before the events of the entry are recorded.
func (oc *oracle) checkOwnership(i int, c *command.Command, o locktable.Outcome, events []locktable.Event) {
	key := cmp.Or(c.GetRenew().GetKey(), c.GetRelease().GetKey(), c.GetHandOver().GetKey())
	mayBeRetry := c.GetRelease().GetRequest() != 0 // which gets the response of the first copy
	if len(oc.byKey[key]) == 0 || mayBeRetry {
		return
	}
	isHeld := slices.ContainsFunc(oc.byKey[key], func(f *keyRecord) bool { return f.live() != nil })
	endsWait := slices.ContainsFunc(events, func(e locktable.Event) bool { return e.Kind.EndsWait() && e.Key.Reveal() == key })
	if isHeld || endsWait { // by a grant, or by the release of a waiter
		return
	}

	oc.world.judged("S4", "requests without a lease")
	if o.Code == locktable.Renewed || o.Code == locktable.Released {
		oc.world.violated("S4", "entry %d responds with code %d to a lock key without a lease: %v", oc.entries[i].index, o.Code, c)
	}
}

// checkFreedLocks checks L4: no lock is left without a holder while its first waiter needs nothing
// else.
func (oc *oracle) checkFreedLocks(i int) {
	for _, lock := range oc.freed {
		queue := oc.queues[lock]
		isStuck := len(oc.holders[lock]) == 0 && len(queue) > 0
		if isStuck && len(oc.byKey[queue[0]]) > 1 {
			continue // a multi-lock or a pool
		}
		oc.world.judged("L4", "ends of leases with waiters")
		if isStuck {
			oc.world.violated("L4", "entry %d leaves %s free, although %s waits for it", oc.entries[i].index, lock, queue[0])
		}
	}
}

// log records a command and its outcome.
func (oc *oracle) log(i int, c *command.Command, o locktable.Outcome) {
	l := &logged{index: oc.entries[i].index, at: oc.entries[i].first, code: o.Code, token: o.Token}
	switch {
	case c.GetAcquire() != nil:
		a := c.GetAcquire()
		for _, m := range membersOf(a) {
			f := oc.key(a.GetKey(), m.GetName(), a.GetSession())
			f.asked, f.mode, f.headStart = oc.clock, m.GetMode(), time.Duration(a.GetHeadStart())
			f.slots, f.isWeighted, f.acquiredTTL = m.GetSlots(), a.GetTake() > 0, time.Duration(a.GetTtl())
		}
		if a.GetNeeded() > 0 {
			oc.needed[a.GetKey()] = int(a.GetNeeded())
		}
		if o.Code == locktable.Deadlock {
			oc.world.count.add("deadlocks rejected", 1)
		}
		id := a.GetRequestId()
		oc.acquires[id] = append(oc.acquires[id], l)
		if id != 0 && len(oc.acquires[id]) > 1 {
			oc.world.count.add("acquires that came into the log again", 1)
		}
	case c.GetRenew() != nil:
		r := c.GetRenew()
		oc.renewals[r.GetTtl()] = append(oc.renewals[r.GetTtl()], l)
		oc.recordRenewal(i, r.GetKey(), time.Duration(r.GetTtl()), o)
	case c.GetRelease() != nil:
		r := c.GetRelease()
		oc.releases[r.GetKey()] = append(oc.releases[r.GetKey()], l)
	case c.GetEndSession() != nil:
		id := c.GetEndSession().GetId()
		oc.releases[id] = append(oc.releases[id], l)
	default:
		oc.logTask(i, c, l, o)
	}
}

func (oc *oracle) event(i int, e locktable.Event) {
	at, key := oc.entries[i].first, e.Key.Reveal()
	queue := oc.queues[e.Lock]
	position := slices.Index(queue, key)
	f := oc.keys[keyAndLock{key, e.Lock}]
	if f == nil {
		return // an event of a session
	}
	switch e.Kind {
	case locktable.EventQueued:
		oc.queues[e.Lock] = oc.enqueue(i, queue, f, e.HeadStart)
		f.queued = append(f.queued, at)
	case locktable.EventGranted:
		oc.granted(i, f, e, position)
	case locktable.EventTimedOut, locktable.EventCancelled, locktable.EventWithdrawn:
		if position >= 0 {
			oc.queues[e.Lock] = slices.Delete(queue, position, position+1)
		}
		f.dropped = append(f.dropped, at)
	case locktable.EventReleased, locktable.EventExpired, locktable.EventBroken, locktable.EventHandedOver:
		oc.holders[e.Lock] = slices.DeleteFunc(oc.holders[e.Lock], func(o *keyRecord) bool { return o == f })
		if g := f.live(); g != nil {
			g.end, g.endIndex, g.how = at, oc.entries[i].index, e.Kind
		}
		if len(queue) > 0 && f.slots == 0 && !inHierarchy(e.Lock) {
			oc.freed = append(oc.freed, e.Lock)
		}
		switch e.Kind {
		case locktable.EventBroken:
			oc.world.count.add("leases broken", 1)
		case locktable.EventHandedOver:
			oc.world.count.add("leases handed over", 1)
			oc.handing[e.Lock] = e.By
		case locktable.EventExpired:
			oc.world.count.add("expiries", 1)
			oc.checkNotEarly(i, f)
			oc.checkNotLate(i, f)
		}
	case locktable.EventSuperseded, locktable.EventSessionExpired:
	}
}

func (oc *oracle) granted(i int, f *keyRecord, e locktable.Event, position int) {
	at := oc.entries[i].first
	oc.checkExclusion(i, f, e)
	oc.world.judged("S3", "grants in the log")
	if e.Token <= oc.lastToken && !oc.reentered(f, e) && !oc.isSameMultiGrant(f, e) {
		oc.world.violated("S3", "entry %d grants token %d of %s after token %d was granted", oc.entries[i].index, e.Token, e.Lock, oc.lastToken)
	}
	oc.lastToken = max(oc.lastToken, e.Token)
	queue := oc.queues[e.Lock]
	if position < 0 {
		f.rank = oc.clock.Add(-f.headStart)
	}
	oc.checkTreeGrant(i, f, e)
	to, handed := oc.handing[e.Lock]
	delete(oc.handing, e.Lock)
	hasRival := slices.ContainsFunc(queue, func(key string) bool { return key != f.key })
	if hasRival && !handed && !mayPassWaiters(f) && !oc.reentered(f, e) {
		oc.world.judged("S8", "grants while others wait")
	}
	switch {
	case handed:
		if to != e.Owner || position < 0 {
			oc.world.violated("S8", "entry %d hands %s over to %s, and grants it to %s", oc.entries[i].index, e.Lock, to, e.Owner)
		}
	case mayPassWaiters(f):
	case position > 0 && !oc.reentered(f, e) && !oc.allOverdue(queue[:position], e.Lock):
		oc.world.violated("S8", "entry %d grants %s to the waiter at position %d", oc.entries[i].index, e.Lock, position+1)
	// deadlines fire before commands run, so no waiter has expired
	case position < 0 && len(queue) > 0 && !oc.reentered(f, e) && f.rank >= oc.keys[keyAndLock{queue[0], e.Lock}].rank:
		oc.world.violated("S8", "entry %d grants %s to a new request ahead of %d waiters", oc.entries[i].index, e.Lock, len(queue))
	}
	if position >= 0 {
		oc.queues[e.Lock] = slices.Delete(queue, position, position+1)
		oc.world.count.add("queue grants", 1)
	}
	if g := f.live(); g != nil {
		oc.world.violated("S10", "entry %d grants %s to a key that holds it", oc.entries[i].index, e.Lock)
	}
	oc.holders[e.Lock] = append(oc.holders[e.Lock], f)
	f.grants = append(f.grants, grant{token: e.Token, at: at, clock: oc.clock, gap: oc.gap, asked: f.asked, handed: handed})
	f.extended, f.extendedEntry, f.ttl, f.wasRenewed = at, i, f.acquiredTTL, false
}

// checkExclusion checks S1 for a grant to f. The workloads with weights check their own permits.
func (oc *oracle) checkExclusion(i int, f *keyRecord, e locktable.Event) {
	if f.isWeighted {
		return
	}
	oc.world.judged("S1", "grants")
	conflicts := 0
	for _, o := range oc.holders[e.Lock] {
		if modesConflict(f.mode, o.mode) && (f.session == "" || f.session != o.session) {
			conflicts++
		}
	}
	if conflicts >= max(1, int(f.slots)) {
		oc.world.violated("S1", "entry %d grants %s beside %d conflicting leases", oc.entries[i].index, e.Lock, conflicts)
	}
}

// allOverdue reports whether the sessions of all waiters in front expire in this entry. They are
// skipped even though their events come later, because a lock is never granted to an expired
// session.
func (oc *oracle) allOverdue(front []string, lock string) bool {
	return !slices.ContainsFunc(front, func(key string) bool { return !oc.overdue[oc.keys[keyAndLock{key, lock}].session] })
}

// reentered reports whether the grant goes to a session that already holds the lock.
func (oc *oracle) reentered(f *keyRecord, e locktable.Event) bool {
	for _, o := range oc.bySession[f.session] {
		if g := o.live(); f.session != "" && o.lock == e.Lock && g != nil && g.token == e.Token {
			return true
		}
	}
	return false
}

// ended checks S11: a session that has ended in entry i holds no lock, and waits for none.
func (oc *oracle) ended(i int, id string) {
	entry := oc.entries[i]
	hadClaims := false
	for _, f := range oc.bySession[id] {
		if f.live() != nil || slices.Contains(oc.queues[f.lock], f.key) {
			oc.world.violated("S11", "entry %d ends session %s, but its lease or waiter on %s remains", entry.index, id, f.lock)
		}
		endedHere := slices.ContainsFunc(f.grants, func(g grant) bool { return g.endIndex == entry.index })
		hadClaims = hadClaims || endedHere || slices.Contains(f.dropped, entry.first)
	}
	if hadClaims {
		oc.world.judged("S11", "ends of sessions with leases or waiters")
	}
}

const (
	// An idle leader advances cluster time at least this often.
	tick = time.Second
	// The delay that a slow disk or network may add between a deadline and the entry that enforces
	// it.
	lateSlack = 3 * time.Second
)

// checkNotEarly checks S5 and S6: a private lease that expires in entry i has lasted for the TTL
// that its client asked for, in cluster time.
func (oc *oracle) checkNotEarly(i int, f *keyRecord) {
	if f.session != "" {
		return
	}
	guarantee := noEarlyExpiry(f.wasRenewed)
	oc.world.judged(guarantee, "expiries in cluster time")
	if lasted := oc.clock.Sub(oc.entries[f.extendedEntry].clock); lasted < f.ttl {
		oc.world.violated(guarantee, "entry %d expires %s %v after its lease of %v began", oc.entries[i].index, f.lock, lasted, f.ttl)
	}
}

// checkNotLate checks L3 for a private lease that has lasted until entry i. The limit is its TTL on
// the slowest clock, plus the time without a leader and one tick for each election. Once there has
// been a fault, any pause in the log counts as time without a leader.
func (oc *oracle) checkNotLate(i int, f *keyRecord) {
	if f.session != "" {
		return
	}
	bound := f.ttl*100/(100-rho) + lateSlack
	hadFaults := oc.world.count.get("faults") > 0
	for k := f.extendedEntry + 1; k <= i; k++ {
		if gap := oc.entries[k].first.Sub(oc.entries[k-1].first); hadFaults && gap > tick {
			bound += gap - tick
		}
		if oc.entries[k].term != oc.entries[k-1].term {
			bound += tick
		}
	}
	oc.world.judged("L3", "expiries")
	if took := oc.entries[i].first.Sub(f.extended); took > bound {
		oc.world.violated("L3", "%s lasts until entry %d, %v after its lease of %v began; the limit is %v",
			f.lock, oc.entries[i].index, took, f.ttl, bound)
	}
}

// checkRemainingLeases checks L3 for the leases that have not ended by the end of the run.
func (oc *oracle) checkRemainingLeases() {
	for _, holders := range oc.holders {
		for _, f := range holders {
			oc.checkNotLate(len(oc.entries)-1, f)
		}
	}
}
