package simulation

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// membersOf returns the locks that a requests.
func membersOf(a *command.Acquire) []*command.SetMember {
	if len(a.GetSet()) == 0 {
		return []*command.SetMember{{Name: a.GetName(), Mode: a.GetMode(), Slots: a.GetSlots()}}
	}
	return a.GetSet()
}

// recordRenewal records a renewal, and checks that renewing a broken lease says so. oc.mu is held.
func (oc *oracle) recordRenewal(i int, key string, ttl time.Duration, o locktable.Outcome) {
	at := oc.entries[i].first
	for _, f := range oc.byKey[key] {
		oc.checkNotRenewed(i, f, o)
		if o.Code == locktable.Renewed {
			f.extended, f.extendedEntry, f.ttl, f.wasRenewed = at, i, cmp.Or(ttl, f.ttl), true
		}
		if n := len(f.grants); n > 0 && f.grants[n-1].how == locktable.EventBroken && f.grants[n-1].end.Before(at) {
			oc.world.count.add("renewals of broken leases", 1)
			if o.Code != locktable.Broken {
				oc.world.violated("S5", "entry %d responds to the renewal of a broken lease of %s with code %d", oc.entries[i].index, f.lock, o.Code)
			}
		}
	}
}

// enqueue adds a waiter behind the last waiter of its session, or else in the order of ranks.
// headStart is the head start that the lock table has applied.
func (oc *oracle) enqueue(i int, queue []string, f *keyRecord, headStart time.Duration) []string {
	if headStart != 0 && headStart != f.headStart && !mayPassWaiters(f) {
		oc.world.violated("S8", "entry %d gives %s a head start of %v instead of %v", oc.entries[i].index, f.key, headStart, f.headStart)
	}
	if f.rank = oc.clock.Add(-headStart); oc.table.Level() < 5 {
		f.rank = math.MinInt64 // cannot be overtaken
	}
	waiter := func(key string) *keyRecord { return oc.keys[keyAndLock{key, f.lock}] }
	for k, key := range slices.Backward(queue) {
		if o := waiter(key); f.session != "" && o.session == f.session {
			f.rank = o.rank
			return slices.Insert(queue, k+1, f.key)
		}
	}
	at := slices.IndexFunc(queue, func(key string) bool { return waiter(key).rank > f.rank })
	if at < 0 {
		return append(queue, f.key)
	}
	oc.world.count.add("waiters overtaken", len(queue)-at)
	return slices.Insert(queue, at, f.key)
}

// isSameMultiGrant reports whether e belongs to the same grant as another lock of the multi-lock.
func (oc *oracle) isSameMultiGrant(f *keyRecord, e locktable.Event) bool {
	return e.Set > 1 && slices.ContainsFunc(oc.byKey[f.key], func(o *keyRecord) bool {
		g := o.live()
		return o != f && g != nil && g.token == e.Token && g.clock == oc.clock
	})
}

// checkMultiLocks checks that a lock key holds either all of its locks (or enough of its pool) with
// one fencing token, or none, and that it waits in all of its queues or in none.
func (oc *oracle) checkMultiLocks(i int, events []locktable.Event) {
	done := map[string]bool{}
	for _, e := range events {
		key := e.Key.Reveal()
		if e.Set < 2 || done[key] || e.Kind == locktable.EventSuperseded {
			continue
		}
		done[key] = true
		held, waiting, tokens := 0, 0, map[uint64]bool{}
		for _, f := range oc.byKey[key] {
			if g := f.live(); g != nil {
				held++
				tokens[g.token] = true
			}
			if slices.Contains(oc.queues[f.lock], key) {
				waiting++
			}
		}
		all := len(oc.byKey[key])
		if n := oc.needed[key]; n > 0 {
			if held != 0 && held != n || waiting != 0 && waiting != all || held > 0 && waiting > 0 || len(tokens) > 1 {
				oc.world.violated("the atomicity of pools", "entry %d leaves a pool of %d with %d of %d leases, and %d queue positions", oc.entries[i].index, all, held, n, waiting)
			}
			continue
		}
		if held != 0 && held != all || waiting != 0 && waiting != all || held > 0 && waiting > 0 || len(tokens) > 1 || all != e.Set {
			oc.world.violated("the atomicity of multi-locks", "entry %d leaves a set of %d with %d leases, %d queue positions and %d tokens", oc.entries[i].index, e.Set,
				held, waiting, len(tokens))
		}
		switch {
		case e.Kind == locktable.EventGranted && e.Waited > 0:
			oc.world.count.add("sets granted from the queue", 1)
		case e.Kind == locktable.EventGranted:
			oc.world.count.add("sets granted at once", 1)
		}
	}
}

// checkDeadlocks checks that no session that has joined a queue waits for itself. It applies from
// cluster version 2, and to locks that are only used exclusively.
func (oc *oracle) checkDeadlocks(i int, events []locktable.Event) {
	if oc.table.Level() < 2 {
		return
	}
	for _, e := range events {
		f := oc.keys[keyAndLock{e.Key.Reveal(), e.Lock}]
		if e.Kind != locktable.EventQueued || f == nil || f.session == "" {
			continue
		}
		oc.world.count.add("waits checked for a deadlock", 1)
		if oc.reaches(f.session, f.session, map[string]bool{}) {
			oc.world.violated("deadlock detection", "entry %d lets session %s wait for itself", oc.entries[i].index, f.session)
		}
	}
}

// reaches reports whether session waits for the session to, directly or indirectly.
func (oc *oracle) reaches(session, to string, seen map[string]bool) bool {
	for _, f := range oc.bySession[session] {
		queue := oc.queues[f.lock]
		position := slices.Index(queue, f.key)
		if position < 0 || f.lock[0] == 'r' || f.lock[0] == 's' || inHierarchy(f.lock) {
			continue
		}
		for _, o := range oc.blockers(f.lock, queue[:position]) {
			if o.session == "" || o.session == session {
				continue
			}
			if o.session == to {
				return true
			}
			if !seen[o.session] {
				seen[o.session] = true
				if oc.reaches(o.session, to, seen) {
					return true
				}
			}
		}
	}
	return false
}

// blockers returns the holders of the lock and the waiters in front.
func (oc *oracle) blockers(lock string, front []string) (who []*keyRecord) {
	for _, key := range front {
		if o := oc.keys[keyAndLock{key, lock}]; o != nil {
			who = append(who, o)
		}
	}
	return append(who, oc.holders[lock]...)
}
