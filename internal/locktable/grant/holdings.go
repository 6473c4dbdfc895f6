package grant

import (
	"slices"

	"github.com/tidwall/btree"
)

// holdings are the leases that one session has below one tree. They are a cache, so that a session
// with thousands of leases is not scanned for each request or release below the tree.
type holdings struct {
	tree   string
	leases [2]*btree.BTreeG[*Claim] // by mode, oldest request first
}

// maxHoldings is the number of trees for which a session caches its holdings.
const maxHoldings = 128

// leasesBelow returns the leases of s below the named tree, by mode.
func (t *Table) leasesBelow(s *Session, tree string) [2]*btree.BTreeG[*Claim] {
	i := slices.IndexFunc(s.holdings, func(h holdings) bool { return h.tree == tree })
	if i >= 0 {
		return s.holdings[i].leases
	}
	if len(s.holdings) == maxHoldings {
		s.holdings = slices.Delete(s.holdings, 0, 1)
	}
	t.CountSteps(s.n)
	h := s.findHoldings(tree)
	s.holdings = append(s.holdings, h)
	return h.leases
}

func (s *Session) findHoldings(tree string) holdings {
	older := func(a, b *Claim) bool { return a.seq < b.seq || (a.seq == b.seq && a.lock.name < b.lock.name) }
	h := holdings{tree: tree}
	for m := range h.leases {
		h.leases[m] = btree.NewBTreeGOptions(older, btree.Options{NoLocks: true})
	}
	for c := s.head; c != nil; c = c.extra.sessionNext {
		if !c.Waiting() && h.covers(c) {
			h.leases[c.mode].Load(c)
		}
	}
	return h
}

func (h *holdings) covers(c *Claim) bool { return !c.lock.manual && Covers(h.tree, c.lock.name) }

// addHolding adds the new lease c to the holdings of its session.
func (c *Claim) addHolding() {
	for _, h := range c.sessionHoldings() {
		if h.covers(c) {
			h.leases[c.mode].Set(c)
		}
	}
}

// removeHolding is the inverse of addHolding.
func (c *Claim) removeHolding() {
	for _, h := range c.sessionHoldings() {
		if h.covers(c) {
			h.leases[c.mode].Delete(c)
		}
	}
}

func (c *Claim) sessionHoldings() []holdings {
	if c.session == nil {
		return nil
	}
	return c.session.holdings
}
