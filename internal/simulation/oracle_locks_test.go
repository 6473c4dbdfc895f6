package simulation

import (
	"slices"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// checkEntry checks the effects of an entry: fencing tokens grow (S3), a lock key has one lease
// (S4, S10), queues keep their order (S8), a session ends as a whole (S11), and leases expire in
// time (L3). oc.mu is held.
func (oc *oracle) checkEntry(i int, cmds []*command.Command, outs []locktable.Outcome, events []locktable.Event) {
	for k, c := range cmds {
		oc.log(i, c, outs[k])
	}
	oc.checkOrder(i, cmds, outs)
	oc.handing = map[string]string{}
	oc.overdue = map[string]bool{}
	for _, e := range events {
		if e.Kind == locktable.EventSessionExpired {
			oc.overdue[e.Key.Reveal()] = true
		}
	}
	for _, e := range events {
		if e.Kind >= locktable.EventTaskClaimed && e.Kind != locktable.EventWithdrawn {
			oc.taskEvent(i, cmds, e)
		} else {
			oc.event(i, e)
		}
	}
	oc.checkMultiLocks(i, events)
	oc.checkDeadlocks(i, events)
	oc.checkBreaks(i, cmds, events)
	for k, c := range cmds {
		if x := c.GetEndSession(); x != nil && outs[k].Code == locktable.Ended {
			oc.ended(i, x.GetId())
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
		oc.recordRenewal(i, r.GetKey(), l, o)
	case c.GetRelease() != nil:
		r := c.GetRelease()
		oc.releases[r.GetKey()] = append(oc.releases[r.GetKey()], l)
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
			g.end, g.how = at, e.Kind
		}
		switch e.Kind {
		case locktable.EventBroken:
			oc.world.count.add("leases broken", 1)
		case locktable.EventHandedOver:
			oc.world.count.add("leases handed over", 1)
			oc.handing[e.Lock] = e.By
		case locktable.EventExpired:
			oc.world.count.add("expiries", 1)
			oc.checkExpiry(i, f)
		}
	case locktable.EventSuperseded, locktable.EventSessionExpired:
	}
}

func (oc *oracle) granted(i int, f *keyRecord, e locktable.Event, position int) {
	at := oc.entries[i].first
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
	f.extended, f.extendedEntry, f.ttl = at, i, e.TTL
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

// ended checks that a session that has ended holds no lock.
func (oc *oracle) ended(i int, id string) {
	for _, f := range oc.bySession[id] {
		if f.live() != nil {
			oc.world.violated("S11", "entry %d ends session %s, but its lease on %s remains", oc.entries[i].index, id, f.lock)
		}
	}
}

const (
	// An idle leader advances cluster time at least this often.
	tick = time.Second
	// The delay that a slow disk or network may add between a deadline and the entry that enforces
	// it.
	lateSlack = 3 * time.Second
)

// checkExpiry checks that a private lease expires no later than its TTL on the slowest clock, plus
// the time without a leader and one tick for each election.
func (oc *oracle) checkExpiry(i int, f *keyRecord) {
	if f.session != "" {
		return
	}
	bound := f.ttl*100/(100-rho) + lateSlack
	for k := f.extendedEntry + 1; k <= i; k++ {
		if gap := oc.entries[k].first.Sub(oc.entries[k-1].first); gap > tick {
			bound += gap - tick
		}
		if oc.entries[k].term != oc.entries[k-1].term {
			bound += tick
		}
	}
	if took := oc.entries[i].first.Sub(f.extended); took > bound {
		oc.world.violated("L3", "entry %d expires %s %v after its lease of %v began; the limit is %v",
			oc.entries[i].index, f.lock, took, f.ttl, bound)
	}
}
