package locktable

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/legacy"
)

// This file checks sets and deadlocks, using only the observed history.

// chkKey is one lock of a key.
type chkKey struct {
	key  Key
	lock string
}

// queued inserts a new waiter into its queue, and returns its rank.
func (hc *historyChecker) queued(e Event) Time {
	var waiters []*chkWaiter
	for _, k := range hc.queues[e.Lock] {
		waiters = append(waiters, hc.place[chkKey{k, e.Lock}])
	}

	at, rank := hc.positionByRank(e, waiters)
	if passed := hc.passedByPoller(e, waiters); passed >= 0 {
		at, rank = passed, waiters[passed].rank
	} else if companion := hc.companion(e, waiters); companion >= 0 {
		at, rank = companion+1, waiters[companion].rank
	}
	hc.queues[e.Lock] = slices.Insert(slices.Clone(hc.queues[e.Lock]), at, e.Key)
	return rank
}

// positionByRank returns the usual position of a new waiter: its arrival less its head start.
func (hc *historyChecker) positionByRank(e Event, waiters []*chkWaiter) (at int, rank Time) {
	rank = hc.now - Time(e.HeadStart)
	if hc.level < legacy.VersionHeadStarts {
		rank = math.MinInt64 // no later head start overtakes it
	}
	at = slices.IndexFunc(waiters, func(w *chkWaiter) bool { return w.rank > rank })
	if at < 0 {
		at = len(waiters)
	}
	return at, rank
}

// passedByPoller returns the index of the waiter before which a client that has been polling goes, or -1.
// Its time of polling counts three times, and it passes only a waiter for one permit of one lock.
func (hc *historyChecker) passedByPoller(e Event, waiters []*chkWaiter) int {
	if e.Waited <= 0 {
		return -1
	}
	arrival := hc.now - 3*Time(e.Waited)
	ignoresRanks := hc.level < legacy.VersionInheritedHeadStarts
	return slices.IndexFunc(waiters, func(w *chkWaiter) bool {
		isLater := w.since > arrival && (ignoresRanks || w.rank > arrival)
		return isLater && w.set == 0 && w.weight < 2
	})
}

// companion returns the index of the waiter of the same session and mode behind which a request for one
// read-write lock goes, or -1. That is the last one that is not a pool, or else the first pool.
func (hc *historyChecker) companion(e Event, waiters []*chkWaiter) int {
	session := hc.sessionOf[e.Key]
	if hc.level < legacy.VersionSessionGrouping || session == "" || e.Slots > 0 || e.Set > 0 {
		return -1
	}

	followsPools := hc.level >= legacy.VersionInheritedHeadStarts
	found := -1
	for i, w := range waiters {
		if w.session != session || w.mode != e.Mode {
			continue
		}
		if isPool := w.needed > 0; !isPool || followsPools && found < 0 {
			found = i
		}
	}
	return found
}

// mayOvertake reports whether the key of e has a head start that puts it before all waiters.
func (hc *historyChecker) mayOvertake(e Event, cmds []*command.Command) bool {
	head := hc.place[chkKey{hc.queues[e.Lock][0], e.Lock}]
	return slices.ContainsFunc(cmds, func(c *command.Command) bool {
		return c.GetAcquire().GetKey() == e.Key.Reveal() && hc.now-Time(c.GetAcquire().GetHeadStart()) < head.rank
	})
}

// holdOf returns one of k's leases, or nil.
func (hc *historyChecker) holdOf(k Key) *chkLease {
	for x, h := range hc.live {
		if x.key == k {
			return h
		}
	}
	return nil
}

// renewHolds sets the deadline of all k's leases.
func (hc *historyChecker) renewHolds(k Key, deadline Time) {
	for x, h := range hc.live {
		if x.key == k {
			h.term = chkTerm{deadline: deadline, renewed: true}
		}
	}
}

// allOrNothing checks that a set either holds all its locks with one fencing token or waits for all
// of them, and that no other key has two locks.
func (hc *historyChecker) allOrNothing() error {
	type state struct {
		held, waits, set int
		token            uint64
	}
	keys := map[Key]*state{}
	of := func(k Key, set int, token uint64) (*state, error) {
		s := keys[k]
		if s == nil {
			s = &state{set: set, token: token}
			keys[k] = s
		}
		if s.set != set || s.token != token {
			return nil, fmt.Errorf("the locks of a set differ: %d and %d names, tokens %d and %d", s.set, set, s.token, token)
		}
		return s, nil
	}
	for x, h := range hc.live {
		s, err := of(x.key, h.set, h.token)
		if err != nil {
			return err
		}
		s.held++
	}
	for x, p := range hc.place {
		s, err := of(x.key, p.set, 0)
		if err != nil {
			return err
		}
		s.waits++
	}
	for _, s := range keys {
		if s.held*s.waits != 0 || s.held+s.waits != max(1, s.set) {
			return fmt.Errorf("a set of %d locks holds %d and waits for %d", s.set, s.held, s.waits)
		}
	}
	return nil
}

// chkClaim is a lease or waiter in the checker's deadlock simulation.
type chkClaim struct {
	key    Key
	who    string
	lock   string
	mode   Mode
	slots  uint32
	take   uint32
	set    int
	shared bool // in a shared session
	held   bool
	needed int // locks that a pool waiter needs
}

// onLocks returns all leases on locks, and all waiters in queue order.
func (hc *historyChecker) onLocks() []*chkClaim {
	var out []*chkClaim
	who := func(session string, k Key) string {
		if session == "" {
			return k.Reveal()
		}
		return session
	}
	for x, h := range hc.live {
		if strings.HasPrefix(x.lock, chkTaskMark) {
			continue
		}
		out = append(out, &chkClaim{
			key: x.key, who: who(h.session, x.key), lock: x.lock, mode: h.mode, slots: h.slots, take: h.permits.Take,
			set: h.set, shared: h.session != "", held: true,
		})
	}
	for _, lock := range slices.Sorted(maps.Keys(hc.queues)) {
		if strings.HasPrefix(lock, chkTaskMark) {
			continue
		}
		for _, k := range hc.queues[lock] {
			p := hc.place[chkKey{k, lock}]
			out = append(out, &chkClaim{
				key: k, who: who(p.session, k), lock: lock, mode: p.mode, slots: p.slots, take: p.take,
				set: p.set, shared: p.session != "", needed: p.needed,
			})
		}
	}
	return out
}

// remainingClaims repeatedly ends the sessions that are not waiting and grants the freed locks. It
// returns the claims that remain.
func remainingClaims(cs []*chkClaim) []*chkClaim {
	for moved := true; moved; {
		moved = false
		waits := map[string]bool{}
		for _, c := range cs {
			waits[c.who] = waits[c.who] || !c.held
		}
		n := len(cs)
		cs = slices.DeleteFunc(cs, func(c *chkClaim) bool { return !waits[c.who] })
		moved = len(cs) < n
		for _, c := range cs {
			if c.held || !canHave(cs, c) {
				continue
			}
			moved = true
			if c.needed > 0 { // whichever locks it gets
				cs = slices.DeleteFunc(cs, func(x *chkClaim) bool { return x.key == c.key })
				break
			}
			grantAll(cs, c)
		}
	}
	return cs
}

// canHave reports whether c is the first waiter, and conflicts with no holder, on enough of its
// locks.
func canHave(cs []*chkClaim, c *chkClaim) bool {
	available, missing := 0, 0
	for _, x := range cs {
		if x.key != c.key || x.held {
			continue
		}
		if canHaveOne(cs, x) {
			available++
		} else {
			missing++
		}
	}
	return missing == 0 || c.needed > 0 && available >= c.needed
}

func canHaveOne(cs []*chkClaim, x *chkClaim) bool {
	taken, before := uint32(0), false
	for _, y := range cs {
		switch {
		case y.lock != x.lock:
		case y == x:
			before = true
		case !y.held:
			if !before {
				return false
			}
		case x.slots == 0 && (x.mode == Exclusive || y.mode == Exclusive):
			return false
		default:
			taken += y.take
		}
	}
	return x.slots == 0 || taken+x.take <= x.slots
}

// grantAll grants c all its locks, together with its session's waiters in the same mode.
func grantAll(cs []*chkClaim, c *chkClaim) {
	for _, x := range cs {
		if x.key == c.key {
			x.held = true
			for _, y := range cs {
				if y.lock == x.lock && y.shared && y.who == x.who && y.mode == x.mode && y.slots == 0 && y.set == 0 {
					y.held = true
				}
			}
		}
	}
}

// progress checks that no waiter is stuck.
func (hc *historyChecker) progress() error {
	if hc.level < legacy.VersionDeadlockDetection || hc.late || !hc.mayWaitForEver() || hc.mayDeadlock() {
		return nil
	}
	hc.checkedProgress++
	if left := remainingClaims(hc.onLocks()); len(left) > 0 {
		return fmt.Errorf("%d claims are deadlocked, including one on %q", len(left), left[0].lock)
	}
	return nil
}

// mayWaitForEver reports whether a shared session waits while it has another claim, which any
// deadlock requires.
func (hc *historyChecker) mayWaitForEver() bool {
	for _, p := range hc.place {
		if p.session == "" {
			continue
		}
		n := 0
		for _, q := range hc.place {
			if q.session == p.session {
				n++
			}
		}
		for _, h := range hc.live {
			if h.session == p.session {
				n++
			}
		}
		if n > 1 {
			return true
		}
	}
	return false
}

// checkDeadlock checks that a reported deadlock is real: if the request were queued, its session would
// never proceed.
func (hc *historyChecker) checkDeadlock(a *command.Acquire, o Outcome) error {
	hc.deadlocks++
	if o.Cycle == nil || len(o.Cycle.Waits) == 0 {
		if a.GetRequest() > 0 {
			return nil // a stored reply
		}
		for _, h := range hc.live {
			if h.isStopping && h.lock == a.GetName() && h.session == a.GetSession() {
				return nil // a stopping lease is not reentrant
			}
		}
		return fmt.Errorf("a deadlock without a cycle")
	}

	claims := hc.onLocks()
	if namesOwnLock(a, claims) {
		return nil // sets are not reentrant
	}
	for _, waiter := range hc.waitersFor(a) {
		claims = slices.Insert(claims, hc.positionAmong(claims, waiter), waiter)
	}
	if !slices.ContainsFunc(remainingClaims(claims), func(c *chkClaim) bool { return c.who == a.GetSession() }) {
		return fmt.Errorf("a deadlock was reported, but there is none")
	}
	return nil
}

// namesOwnLock reports whether a is a set, but no pool, with a lock that its session holds or waits for.
func namesOwnLock(a *command.Acquire, claims []*chkClaim) bool {
	if a.GetNeeded() > 0 {
		return false
	}
	for _, member := range a.GetSet() {
		isOwn := func(c *chkClaim) bool { return c.lock == member.GetName() && c.who == a.GetSession() }
		if slices.ContainsFunc(claims, isOwn) {
			return true
		}
	}
	return false
}

// waitersFor returns the waiters that a would add, one for each of its locks.
func (hc *historyChecker) waitersFor(a *command.Acquire) (waiters []*chkClaim) {
	key, _ := ParseKey(a.GetKey())
	members := a.GetSet()
	if members == nil {
		members = []*command.SetMember{{Name: a.GetName(), Mode: a.GetMode(), Slots: a.GetSlots(), Take: a.GetTake()}}
	}

	for _, member := range members {
		lock, take := member.GetName(), mTake(member.GetTake())
		if limit := hc.lockLimits[lock]; a.GetNeeded() > 0 && limit > 0 && take > limit {
			continue // the pool skips this lock
		}
		waiters = append(waiters, &chkClaim{
			key: key, who: a.GetSession(), lock: lock, mode: member.GetMode(), slots: hc.slotsOf(lock, member.GetSlots()),
			take: take, set: len(a.GetSet()), shared: true, needed: int(a.GetNeeded()),
		})
	}
	return waiters
}

// positionAmong returns where a new waiter goes: at the end, or behind its session's waiter in the
// same mode.
func (hc *historyChecker) positionAmong(claims []*chkClaim, waiter *chkClaim) int {
	companion := slices.IndexFunc(claims, func(c *chkClaim) bool {
		return !c.held && c.who == waiter.who && c.lock == waiter.lock && c.mode == waiter.mode
	})
	if hc.level >= legacy.VersionInheritedHeadStarts && companion >= 0 && waiter.set == 0 && waiter.slots == 0 {
		return companion + 1
	}
	return len(claims)
}

// slotsOf returns the lock's slot count as last reported, or else fallback.
func (hc *historyChecker) slotsOf(lock string, fallback uint32) uint32 {
	for _, h := range hc.live {
		if h.lock == lock {
			return h.slots
		}
	}
	for _, p := range hc.place {
		if p.lock == lock {
			return p.slots
		}
	}
	return fallback
}

// sameSlots records the slot count that a grant reports. It limits new grants but not existing
// leases.
func (hc *historyChecker) sameSlots(e Event) {
	for _, h := range hc.live {
		if h.lock == e.Lock && e.Slots > 0 {
			h.slots, h.over = e.Slots, false
		}
	}
}

// resized records a new limit. With 0, the limit is removed, and the lock keeps its slots or the
// permits in use, whichever is greater.
func (hc *historyChecker) resized(lock string, slots uint32) {
	taken := uint32(0)
	for _, h := range hc.live {
		if h.lock == lock {
			taken += h.permits.Take
		}
	}
	for _, h := range hc.live {
		if h.lock == lock && slots > 0 {
			h.slots, h.over = slots, taken > slots
		} else if h.lock == lock {
			h.slots, h.over = max(h.slots, taken), false
		}
	}
	for _, p := range hc.place {
		if p.lock == lock && slots > 0 {
			p.slots = slots
		} else if p.lock == lock {
			p.slots = max(p.slots, taken)
		}
	}
}
