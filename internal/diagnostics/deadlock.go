package diagnostics

import (
	"fmt"
	"slices"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// The lock table rejects a deadlock only between sessions. Without them, the only link between a
// client's lease and its next request is the owner name, which several threads or processes may
// share. A cycle of owners therefore proves nothing, and busy workers form one all the time. It is
// reported only if every lease in it is already suspiciously long.

const (
	// maxCycleWaiters is the number of a stuck lock's waiters that are searched for a cycle.
	maxCycleWaiters = 256
	// maxCycleSteps is the number of steps of a cycle that its finding describes.
	maxCycleSteps = 16
)

const deadlockAdvice = "If each owner is one thread of work, none can proceed: stop one of them, or force-release its lease. " +
	"Then acquire these locks in the same order everywhere, or in one multi-lock acquire."

// WaitGraph records which owners wait for stuck locks, and which owners hold those locks. The zero
// value is empty.
type WaitGraph struct {
	holders   map[string][]string       // the owners of each stuck lock
	heldSince map[string]locktable.Time // the start of each owner's oldest stuck lease
	waits     map[string][]wait         // by owner
	waiters   []string                  // the keys of waits, in a reproducible order
}

// wait is a request for lock that a lease on blocker holds up. They differ because of a subtree lock.
type wait struct {
	lock, blocker string
	since         locktable.Time
}

// Add records a lock, given its findings.
func (g *WaitGraph) Add(lock *locktable.LockInfo, found []Finding, table Table, now locktable.Time) {
	// Any holder of a semaphore may make room, so no single one blocks its waiters.
	stuck := HasLongHold(found) && (lock.Slots == 0 || lock.NumHolders == 1)
	waiters := lock.Waiters
	if stuck {
		g.addHolders(lock, now)
		if lock.NumWaiters > len(waiters) {
			more, _ := table.Lock(lock.Name, maxCycleWaiters)
			waiters = more.Waiters
		}
	}

	for i := range waiters {
		waiter := &waiters[i]
		isPool := waiter.Needed > 0 // which may get another lock instead
		if waiter.Owner == "" || isPool || now.Sub(waiter.Since) <= shortDelay {
			continue
		}

		if stuck {
			g.addWait(waiter.Owner, wait{lock.Name, lock.Name, waiter.Since})
		}
		if blocker := waiter.BlockedBy; blocker != nil && blocker.Token != 0 {
			g.addWait(waiter.Owner, wait{lock.Name, blocker.Name, waiter.Since})
		}
	}
}

// HasLongHold reports whether the findings of a lock allow it to be part of a probable deadlock.
func HasLongHold(found []Finding) bool {
	return slices.ContainsFunc(found, func(f Finding) bool { return f.Kind == LongHold })
}

func (g *WaitGraph) addHolders(lock *locktable.LockInfo, now locktable.Time) {
	if g.holders == nil {
		g.holders, g.heldSince = map[string][]string{}, map[string]locktable.Time{}
	}

	for i := range lock.Holders {
		holder := &lock.Holders[i]
		if now.Sub(holder.Since) <= shortDelay {
			continue
		}
		g.holders[lock.Name] = append(g.holders[lock.Name], holder.Owner)
		if since, seen := g.heldSince[holder.Owner]; !seen || holder.Since < since {
			g.heldSince[holder.Owner] = holder.Since
		}
	}
}

func (g *WaitGraph) addWait(owner string, w wait) {
	if g.waits == nil {
		g.waits = map[string][]wait{}
	}
	if g.waits[owner] == nil {
		g.waiters = append(g.waiters, owner)
	}
	g.waits[owner] = append(g.waits[owner], w)
}

// edges returns the steps from an owner to the other owners that it waits for.
func (g *WaitGraph) edges(owner string) (steps []locktable.Wait) {
	for _, request := range g.waits[owner] {
		if request.since < g.heldSince[owner] {
			continue // a nested request follows the outer lease
		}

		for _, holder := range g.holders[request.blocker] {
			// An owner that waits for itself is usually the next run of a slow job on the same host.
			if holder == owner {
				continue
			}

			step := locktable.Wait{Owner: owner, Lock: request.lock, HeldBy: holder}
			if request.blocker != request.lock {
				step.Via = request.blocker
			}
			steps = append(steps, step)
		}
	}
	return steps
}

// Deadlocks returns a finding for each cycle of a depth-first search. No owner is in two of them,
// and no two have the same name. It takes time linear in the size of the graph.
func (g *WaitGraph) Deadlocks() (found []Finding) {
	const finished = -1
	depth := map[string]int{} // of each owner on the current path
	var path []locktable.Wait

	// visit returns the depth at which the search resumes after a cycle, or finished.
	var visit func(owner string) int
	visit = func(owner string) int {
		here := len(path)
		depth[owner] = here
		defer func() { path, depth[owner] = path[:here], finished }()

		for _, step := range g.edges(owner) {
			path = append(path[:here], step)
			start, seen := depth[step.HeldBy]
			if !seen {
				start = visit(step.HeldBy)
			} else if start != finished {
				found = append(found, deadlockOf(path[start:]))
			}
			if start != finished && start <= here {
				return start
			}
		}
		return finished
	}

	for _, owner := range g.waiters {
		if _, seen := depth[owner]; !seen {
			visit(owner)
		}
	}

	slices.SortStableFunc(found, byImportance)
	return slices.CompactFunc(found, func(a, b Finding) bool { return a.Lock == b.Lock }) // a shared lock
}

// deadlockOf describes a cycle. The finding is named after the first of its held locks in name order.
func deadlockOf(cycle []locktable.Wait) Finding {
	finding := Finding{
		Kind:    ProbableDeadlock,
		Weight:  1000,
		Advice:  deadlockAdvice,
		Figures: []Figure{{"clients", float64(len(cycle))}},
	}
	for _, step := range cycle {
		finding.Others = append(finding.Others, step.Lock)
		held := step.Lock
		if step.Via != "" {
			finding.Others, held = append(finding.Others, step.Via), step.Via
		}
		finding.cycle = append(finding.cycle, held)
	}

	slices.Sort(finding.cycle)
	finding.cycle = slices.Compact(finding.cycle)
	finding.Lock = finding.cycle[0]

	finding.Summary = fmt.Sprintf("%s and %s wait for each other", Owner(cycle[0].Owner), Owner(cycle[1].Owner))
	if len(cycle) > 2 {
		finding.Summary = fmt.Sprintf("%s and %d other clients wait for each other", Owner(cycle[0].Owner), len(cycle)-1)
	}

	finding.Text = "The owners of these leases wait for each other: " + Chain(cycle[:min(len(cycle), maxCycleSteps)])
	if len(cycle) > maxCycleSteps {
		finding.Text += "; and so on"
	}
	finding.Text += "."
	return finding
}

// ByLock indexes probable deadlocks by each of the locks that are held in them.
func ByLock(deadlocks []Finding) map[string]*Finding {
	index := map[string]*Finding{}
	for i := range deadlocks {
		for _, name := range deadlocks[i].cycle {
			index[name] = &deadlocks[i]
		}
	}
	return index
}

// BlameDeadlocks corrects the advice for the stuck locks that are in a probable deadlock, whose
// holders are neither slow nor dead.
func BlameDeadlocks(found []Finding, byLock map[string]*Finding) {
	for i := range found {
		if f := &found[i]; f.IsStuck() && f.Kind != ProbableDeadlock && byLock[f.Lock] != nil {
			f.Advice = "The holder is probably deadlocked."
		}
	}
}
