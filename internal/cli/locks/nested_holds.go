package locks

import (
	"context"
	"slices"
)

// This file finds the queues in which a waiter could come between a nested request and its
// enclosing runs; see nested_queue.go. A tree is a subtree lock. A name that ends with a slash may
// be a tree or an ordinary lock, which only its state on the server shows.

// outerHold is a lock that an enclosing run holds, together with one queue whose waiters may both
// wait for that lock and block this request. For example, inside a run of a/x, a request for a/y
// has one outerHold, with the name a/x and the queue a/. A waiter for the tree a/ would wait for
// a/x, and the request would wait for that waiter.
type outerHold struct {
	name   string
	tree   bool // the lock is a tree
	shared bool // it is held in shared mode
	// permits is how many of its permits the enclosing runs hold. If several runs hold the lock,
	// each has its own outerHold, and the last has the total.
	permits uint64

	queue string // the name of the lock whose queue it is
	// onlyTree means that the request neither names nor covers the queue's lock, so its waiters
	// block the request only if that lock is a tree.
	onlyTree bool
}

// outerHolds returns an outerHold for each lock of the enclosing runs and each queue in which a
// waiter could come between that lock and r. keys are the lock keys of those runs.
func (r *Request) outerHolds(ctx context.Context, keys []string) (holds []outerHold) {
	permits := map[string]uint64{}
	for _, key := range keys {
		for _, name := range r.locksOfKey(ctx, key) {
			queues := append(r.commonTrees(name), r.overlaps(name)...)
			if queues == nil {
				continue // the usual case: the lock has nothing to do with r
			}
			lock := r.outerLock(ctx, name, key)
			if lock == nil {
				continue
			}

			weight, _ := lock.ownWeight()
			permits[name] += weight

			slices.Sort(queues)
			for _, queue := range slices.Compact(queues) {
				if covers(name, queue) && !lock.Tree {
					continue // overlaps had to assume that the lock is a tree
				}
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
	return holds
}

// commonTrees returns the prefixes of the lock outer that, as trees, would keep r from being
// granted. For example, inside a run of a/b/x, a request for a/b/y has the common trees a/ and
// a/b/. A request for either of a/b/y and a/z has only a/, because it can do without the locks
// below a/b/.
func (r *Request) commonTrees(outer string) (trees []string) {
	for _, tree := range treeNames(outer) {
		uncovered := 0
		for _, name := range r.Options.names {
			if !covers(tree, name) {
				uncovered++
			}
		}
		if uncovered < r.Options.needed() {
			trees = append(trees, tree)
		}
	}
	return trees
}

// treeNames returns the prefixes of name that end with a slash, such as a/ and a/b/ for a/b/c.
func treeNames(name string) (trees []string) {
	for i := range len(name) {
		if name[i] == '/' {
			trees = append(trees, name[:i+1])
		}
	}
	return trees
}

// overlaps returns the locks whose waiters can conflict both with r and with the holder of outer,
// because r asks for outer itself, for a tree above it, or for a lock below it. It assumes that
// outer is a tree if its name allows that. The result may have duplicates.
//
//	Inside a run of   A request for   Overlaps
//	db                db              db
//	a/x               the tree a/     a/ and a/x
//	a/                a/b/c           a/b/ and a/b/c
//
// A pool has no overlaps, because it may be granted other locks.
func (r *Request) overlaps(outer string) (names []string) {
	if r.Options.IsPool() {
		return nil
	}

	for _, name := range r.Options.names {
		switch {
		case name == outer, r.Options.isTree(name) && covers(name, outer):
			names = append(names, name, outer)
		case covers(outer, name):
			for _, tree := range treeNames(name) {
				if covers(outer, tree) {
					names = append(names, tree)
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

// firstWaiterFor reads the hold's queue, and returns its first waiter that cannot be served until
// the enclosing runs have ended. It returns nil if there is none, or if the queue cannot block r.
func (r *Request) firstWaiterFor(ctx context.Context, hold outerHold) *waiterResponse {
	lock, err := getLock(ctx, r.Server, hold.queue, "")
	if err != nil || (hold.onlyTree && !lock.Tree) { // after an error, the next poll checks again
		return nil
	}

	for i := range lock.Queue {
		if waiter := &lock.Queue[i]; hold.blocks(waiter, lock) {
			return waiter
		}
	}
	return nil
}

// blocks reports whether a waiter has to wait for the end of the enclosing runs. lock is the state
// of the lock that the waiter has queued for, which is h.queue.
func (h *outerHold) blocks(waiter *waiterResponse, lock *lockResponse) bool {
	wantsSamePermits := h.queue == h.name && lock.hasPermits()
	switch {
	case !wantsSamePermits:
		return !h.shared || waiter.Mode != "shared"
	case lock.Per != 0 || lock.paused():
		return false // time or an operator ends this wait, not a release
	}

	// For example, if the runs hold 2 of 4 permits, a request for 3 cannot be served before they
	// end.
	return uint64(max(1, waiter.Take))+h.permits > uint64(lock.Slots)
}
