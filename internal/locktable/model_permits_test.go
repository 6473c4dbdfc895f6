package locktable

import (
	"slices"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// This file models weighted and numbered permits.

// mTake returns the number of permits for a requested take of n.
func mTake(n uint32) uint32 { return max(1, n) }

// freeNumbers returns the lowest free permit numbers, if c gets any.
func (m *model) freeNumbers(c *mClaim) []uint32 {
	if m.level < 4 || c.slots == 0 || c.per > 0 || c.take > 1000 {
		return nil
	}
	var out []uint32
	for n := uint32(1); len(out) < int(c.take); n++ {
		if !slices.ContainsFunc(m.holders(c.lock), func(h *mClaim) bool { return slices.Contains(h.permits, n) }) {
			out = append(out, n)
		}
	}
	return out
}

func (m *model) taken(lock string) uint64 {
	n := uint64(0)
	if r := m.rate(lock); r != nil {
		for _, u := range r.uses {
			n += u.n
		}
		return n
	}
	for _, h := range m.holders(lock) {
		if h.slots > 0 {
			n += uint64(h.take)
		}
	}
	return n
}

// permitsOf returns c's permits as shown to other clients.
func (c *mClaim) permitsOf() Permits {
	if c.slots == 0 {
		return Permits{}
	}
	return Permits{Take: c.take, Per: c.per, Numbers: grant.ToNumbers(c.permits)}
}

// allPermits returns c's permits as shown to its own client.
func (c *mClaim) allPermits() Permits {
	if c.group == nil {
		return c.permitsOf()
	}
	var list []uint32
	any := false
	for _, x := range c.group {
		list = append(append(list, uint32(len(x.permits))), x.permits...)
		any = any || x.permits != nil
	}
	if !any {
		return Permits{}
	}
	return Permits{Numbers: grant.ToNumbers(list)}
}

// mPermitText returns the text bytes charged for take permits.
func mPermitText(take uint32) int {
	if take < 2 || take > 1000 {
		return 0
	}
	return 5 * int(take-1)
}

func (m *model) mismatch(lock string) Outcome {
	o := Outcome{Code: ModeMismatch}
	if m.level >= 4 {
		o.Slots, o.Permits.Per, _ = m.kind(lock)
	}
	return o
}

// mLockSpec is the part of an acquire that concerns one lock.
type mLockSpec interface {
	GetMode() command.Mode
	GetSlots() uint32
	GetTake() uint32
	GetPer() int64
	GetTree() bool
}

func (m *model) okKind(w mLockSpec) bool {
	shared := w.GetMode() == Shared && w.GetSlots() == 0
	most := m.settings.GetMaxSlots()
	if w.GetPer() != 0 {
		most = 1e9
		if w.GetSlots() == 0 || w.GetPer() < 1e6 || w.GetPer() > 366*24*3600*1e9 {
			return false
		}
	}
	return (w.GetMode() == Exclusive || shared) && w.GetSlots() <= most && (w.GetSlots() == 0 || w.GetTake() <= w.GetSlots())
}

// takes returns the Take field of a retry of c.
func (c *mClaim) takes() uint32 {
	if c.take == 1 {
		return 0
	}
	return c.take
}

// sameSlots reports whether a retry of c may use this slot count.
func (m *model) sameSlots(c *mClaim, slots uint32) bool {
	return c.slots == slots || m.level >= 4 && c.slots > 0
}

// members returns Outcome.Members for c.
func (c *mClaim) members() *Members {
	if !slices.ContainsFunc(c.group, func(x *mClaim) bool { return x.slots > 0 || x.tree }) {
		return nil
	}
	out := &Members{}
	for _, x := range c.group {
		out.Locks = append(out.Locks, Member{Name: x.lock, Slots: x.slots, Per: x.per, Tree: x.tree})
	}
	return out
}
