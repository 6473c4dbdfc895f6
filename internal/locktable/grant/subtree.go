package grant

import (
	"iter"
	"slices"

	"github.com/tidwall/btree"
)

// subtree indexes the delays, leases and waiters below a tree, so that no operation on an existing
// tree has to scan the locks that it covers. It is derived state and not part of a snapshot.
type subtree struct {
	delayed btree.Map[string, *Lock]
	held    [2]btree.Map[string, *Lock]    // by the mode of the holders
	waiting [2]*btree.BTreeG[rankedWaiter] // by mode
}

// rankedWaiter is a waiter with a copy of its sort key.
type rankedWaiter struct {
	rank  Rank
	seq   uint64
	name  string
	claim *Claim
}

func rankedWaiterOf(c *Claim) rankedWaiter { return rankedWaiter{c.Rank(), c.seq, c.lock.name, c} }

func newWaiterIndex() *btree.BTreeG[rankedWaiter] {
	return btree.NewBTreeGOptions(func(a, b rankedWaiter) bool {
		if order := a.rank.compare(b.rank); order != 0 {
			return order < 0
		}
		return a.seq < b.seq || a.seq == b.seq && a.name < b.name
	}, btree.Options{NoLocks: true})
}

// locksBelow yields the locks that a tree with this name covers, in name order.
func (t *Table) locksBelow(tree string) iter.Seq[*Lock] {
	return func(yield func(*Lock) bool) {
		t.locks.Ascend(tree, func(name string, l *Lock) bool { return name == tree || Covers(tree, name) && yield(l) })
	}
}

// indexBelow builds the index for a tree with this name.
func (t *Table) indexBelow(tree string) *subtree {
	s := &subtree{waiting: [2]*btree.BTreeG[rankedWaiter]{newWaiterIndex(), newWaiterIndex()}}
	for l := range t.locksBelow(tree) {
		if l.activeDelay() != nil {
			s.delayed.Load(l.name, l)
		}
		if h := l.holders.head; h != nil {
			s.held[h.mode].Load(l.name, l)
		}
		for c := l.waiters.head; c != nil; c = c.next {
			s.waiting[c.mode].Load(rankedWaiterOf(c))
		}
	}
	return s
}

// IndexTrees prepares the requests among ws that would create a tree. It must be called before they
// are used, and the table must not change in between. It returns false if together they cover more
// than maxLocks locks or maxWaiters waiters.
func (t *Table) IndexTrees(ws []LockRequest, maxLocks, maxWaiters int) bool {
	for i := range ws {
		w := &ws[i]
		if !w.Tree || w.Lock != nil {
			continue
		}
		for l := range t.locksBelow(w.Name) {
			if maxLocks, maxWaiters = maxLocks-1, maxWaiters-l.waiters.Len(); maxLocks < 0 || maxWaiters < 0 {
				return false
			}
		}
		w.below = t.indexBelow(w.Name)
	}
	return true
}

// addTree makes l a tree with the given index.
func (t *Table) addTree(l *Lock, below *subtree) {
	if below == nil {
		panic("grant: the tree has no index")
	}
	l.ensureExtra().below = below
	t.trees[l.name] = l
}

// indexesAbove yields the indexes that include l.
func (t *Table) indexesAbove(l *Lock) iter.Seq[*subtree] {
	return func(yield func(*subtree) bool) {
		if len(t.trees) == 0 || l.manual {
			return
		}
		for tree := range t.treesAbove(l.name) {
			if !yield(tree.subtree()) {
				return
			}
		}
	}
}

// same reports whether two indexes have the same content.
func (s *subtree) same(o *subtree) bool {
	same := slices.Equal(s.delayed.Values(), o.delayed.Values())
	for m := range s.held {
		same = same && slices.Equal(s.held[m].Values(), o.held[m].Values()) && slices.Equal(s.waiting[m].Items(), o.waiting[m].Items())
	}
	return same
}
