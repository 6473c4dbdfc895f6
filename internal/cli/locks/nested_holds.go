package locks

import (
	"context"
	"slices"
)

// outerHold is a lock of the enclosing runs, together with a queue whose waiters may both wait for
// that lock and block this request.
type outerHold struct {
	name         string
	tree, shared bool
	permits      uint64 // of all enclosing runs together

	queue    string
	onlyTree bool // the queue blocks the request only if its lock is a subtree lock
}

// outerHolds returns the ways in which a waiter could come between the enclosing runs and r.
func (r *Request) outerHolds(ctx context.Context, keys []string) (holds []outerHold) {
	permits := map[string]uint64{}
	for _, key := range keys {
		for _, name := range r.locksOfKey(ctx, key) {
			queues := append(r.commonTrees(name), r.overlaps(name)...)
			if queues == nil {
				continue
			}
			lock := r.outerLock(ctx, name, key)
			if lock == nil {
				continue
			}

			weight, _ := lock.ownWeight()
			permits[name] += weight
			slices.Sort(queues)
			for _, queue := range slices.Compact(queues) {
				if lock.Tree || !covers(name, queue) {
					holds = append(holds, outerHold{
						name:     name,
						tree:     lock.Tree,
						shared:   lock.heldShared(),
						permits:  permits[name],
						queue:    queue,
						onlyTree: !r.includes(queue),
					})
				}
			}
		}
	}
	return holds
}

// commonTrees returns the prefixes of outer that, as trees, would keep r from being granted.
func (r *Request) commonTrees(outer string) (trees []string) {
	for i := range len(outer) {
		if outer[i] != '/' {
			continue
		}
		tree := outer[:i+1]
		outside := slices.DeleteFunc(slices.Clone(r.Options.names), func(name string) bool { return covers(tree, name) })
		if len(outside) < r.Options.needed() {
			trees = append(trees, tree)
		}
	}
	return trees
}

// overlaps returns the locks that r and a holder of outer would both hold or cover, if outer is a
// tree where its name allows that. A pool has none, because it may be granted other locks.
func (r *Request) overlaps(outer string) (names []string) {
	if r.Options.IsPool() {
		return nil
	}

	for _, name := range r.Options.names {
		switch {
		case name == outer, r.Options.isTree(name) && covers(name, outer):
			names = append(names, name, outer)
		case covers(outer, name):
			for i := len(outer); i < len(name); i++ {
				if name[i] == '/' {
					names = append(names, name[:i+1])
				}
			}
			names = append(names, name)
		}
	}
	return names
}

// includes reports whether r asks for the named lock, or for a tree that covers it.
func (r *Request) includes(name string) bool {
	return slices.ContainsFunc(r.Options.names, func(own string) bool {
		return own == name || (r.Options.isTree(own) && covers(own, name))
	})
}

// firstWaiterFor returns the first waiter in the hold's queue that waits for the hold, or nil.
func (r *Request) firstWaiterFor(ctx context.Context, hold outerHold) *waiterResponse {
	lock, err := getLock(ctx, r.Server, hold.queue, "")
	if err != nil || (hold.onlyTree && !lock.Tree) { // after an error, the next poll checks again
		return nil
	}

	conflicts := func(waiter waiterResponse) bool { return !hold.shared || waiter.Mode != "shared" }
	if hold.queue == hold.name && lock.hasPermits() {
		conflicts = func(waiter waiterResponse) bool {
			return lock.Per == 0 && !lock.paused() && uint64(max(1, waiter.Take))+hold.permits > uint64(lock.Slots)
		}
	}
	if i := slices.IndexFunc(lock.Queue, conflicts); i >= 0 {
		return &lock.Queue[i]
	}
	return nil
}
