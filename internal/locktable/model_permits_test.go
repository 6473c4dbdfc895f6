package locktable

import (
	"slices"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/legacy"
)

// This file models weighted and numbered permits.

// mTake returns the number of permits for a requested take of n.
func mTake(n uint32) uint32 { return max(1, n) }

// freeNumbers returns the lowest free permit numbers, if claim gets any.
func (m *model) freeNumbers(claim *mClaim) []uint32 {
	if m.level < legacy.VersionNumberedPermits ||
		claim.slots == 0 ||
		claim.per > 0 ||
		claim.take > 1000 {
		return nil
	}

	var numbers []uint32
	for number := uint32(1); len(numbers) < int(claim.take); number++ {
		hasNumber := func(h *mClaim) bool { return slices.Contains(h.permits, number) }
		if !slices.ContainsFunc(m.holders(claim.lock), hasNumber) {
			numbers = append(numbers, number)
		}
	}
	return numbers
}

func (m *model) taken(lock string) uint64 {
	total := uint64(0)
	if rate := m.rate(lock); rate != nil {
		for _, use := range rate.uses {
			total += use.permits
		}
		return total
	}

	for _, holder := range m.holders(lock) {
		if holder.slots > 0 {
			total += uint64(holder.take)
		}
	}
	return total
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
	hasNumbers := false
	for _, member := range c.group {
		list = append(append(list, uint32(len(member.permits))), member.permits...)
		hasNumbers = hasNumbers || member.permits != nil
	}
	if !hasNumbers {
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
	outcome := Outcome{Code: ModeMismatch}
	if m.level >= legacy.VersionLimits {
		outcome.Slots, outcome.Permits.Per, _ = m.kind(lock)
	}
	return outcome
}

// mLockSpec is the part of an acquire that concerns one lock.
type mLockSpec interface {
	GetMode() command.Mode
	GetSlots() uint32
	GetTake() uint32
	GetPer() int64
	GetTree() bool
}

func (m *model) okKind(spec mLockSpec) bool {
	shared := spec.GetMode() == Shared && spec.GetSlots() == 0
	most := m.settings.GetMaxSlots()
	if spec.GetPer() != 0 {
		most = 1e9
		if spec.GetSlots() == 0 || spec.GetPer() < 1e6 || spec.GetPer() > 366*24*3600*1e9 {
			return false
		}
	}

	return (spec.GetMode() == Exclusive || shared) &&
		spec.GetSlots() <= most &&
		(spec.GetSlots() == 0 || spec.GetTake() <= spec.GetSlots())
}

// takes returns the Take field of a retry of c.
func (c *mClaim) takes() uint32 {
	if c.take == 1 {
		return 0
	}
	return c.take
}

// sameSlots reports whether a retry of claim may use this slot count.
func (m *model) sameSlots(claim *mClaim, slots uint32) bool {
	return claim.slots == slots || m.level >= legacy.VersionLimits && claim.slots > 0
}

// members returns Outcome.Members for c.
func (c *mClaim) members() *Members {
	if !slices.ContainsFunc(c.group, func(x *mClaim) bool { return x.slots > 0 || x.tree }) {
		return nil
	}

	members := &Members{}
	for _, member := range c.group {
		members.Locks = append(members.Locks, Member{
			Name:  member.lock,
			Slots: member.slots,
			Per:   member.per,
			Tree:  member.tree,
		})
	}
	return members
}
