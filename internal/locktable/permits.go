package locktable

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// Numbers is a list of permit numbers.
type Numbers = grant.Numbers

// ToNumbers converts a list to Numbers.
func ToNumbers(list []uint32) Numbers { return grant.ToNumbers(list) }

// MaxNumbered is the largest number of permits for which a lease gets permit numbers.
const MaxNumbered = grant.MaxNumbered

// Permits are the semaphore permits of a lease or waiter. In the outcome for a set, they have the
// numbers of all locks (see JoinNumbers), and Take is 0.
type Permits = grant.Permits

func permitsOf(c *grant.Claim) Permits {
	if c.Lock().Slots() == 0 {
		return Permits{}
	}
	return Permits{Take: c.Take(), Per: c.Lock().Per(), Numbers: c.Numbers()}
}

// permitsInOutcome returns the permits of c, or of its whole set, for an outcome.
func permitsInOutcome(c *grant.Claim) Permits {
	if c.SetSize() == 0 {
		return permitsOf(c)
	}
	all := make([]Numbers, 0, c.SetSize())
	for m := range c.Members() {
		all = append(all, m.Numbers())
	}
	return Permits{Numbers: JoinNumbers(all)}
}

// JoinNumbers joins the permit numbers of the locks of a set, each preceded by their count. The
// result is empty if no lock has any.
func JoinNumbers(all []Numbers) Numbers {
	if !slices.ContainsFunc(all, func(n Numbers) bool { return n != "" }) {
		return ""
	}
	parts := make([]Numbers, 0, 2*len(all))
	for _, n := range all {
		parts = append(parts, grant.Range(uint32(n.Len()), uint32(n.Len())), n)
	}
	return grant.Concat(parts...)
}

// SplitNumbers is the inverse of JoinNumbers.
func SplitNumbers(joined Numbers) (all []Numbers) {
	for joined != "" {
		var count, n Numbers
		count, joined = joined.Cut(1)
		n, joined = joined.Cut(int(count.List()[0]))
		all = append(all, n)
	}
	return all
}

// taking returns the number of permits that a command's take field requests.
func taking(n uint32) uint32 { return max(1, n) }

// storesRanges reports whether a snapshot stores the numbers of a claim as ranges, which keeps the
// image of a lock small.
func (t *Table) storesRanges(take uint32) bool {
	return t.level >= command.VersionPermitRanges && take > 2
}

// putPermits writes the permits of a claim to its snapshot record.
func (t *Table) putPermits(r *command.Claim, p Permits) {
	if !t.storesRanges(p.Take) {
		r.Take, r.Permits = p.Record()
		return
	}
	r.Take = p.Take
	for first, last := range p.Numbers.Ranges() {
		r.PermitRanges = append(r.PermitRanges, first, last)
	}
}

// claimPermits is the inverse of putPermits, for a claim on l.
func (t *Table) claimPermits(l *grant.Lock, x *command.Claim) (Permits, error) {
	p, err := grant.RestorePermits(l.Slots(), x.GetTake(), x.GetPermits())
	if err != nil {
		return p, bad("%w", err)
	}
	var parts []Numbers
	for ranges := x.GetPermitRanges(); len(ranges) >= 2 && ranges[0] <= ranges[1]; ranges = ranges[2:] {
		parts = append(parts, grant.Range(ranges[0], ranges[1]))
	}
	if t.storesRanges(p.Take) {
		p.Numbers = grant.Concat(parts...)
	}
	var again command.Claim
	t.putPermits(&again, p)
	if p.Numbers.Len() > MaxNumbered || !slices.Equal(again.GetPermits(), x.GetPermits()) || !slices.Equal(again.GetPermitRanges(), x.GetPermitRanges()) {
		return p, bad("the permits of a claim are not canonically encoded")
	}
	return p, nil
}

// checkPer validates the window of a rate limit.
func checkPer(slots uint32, per time.Duration) error {
	switch {
	case per == 0:
		return nil
	case slots == 0:
		return errors.New("per sets the window of a rate limit and requires slots")
	}
	return checkDuration("per", per, MinTTL, int64(maxPer))
}

// checkTake validates the number of permits that a request takes.
func checkTake(slots, take uint32) error {
	if slots > 0 && take > slots { // without slots, an operator's limit may set the size
		return fmt.Errorf("cannot take %d of %d slots", take, slots)
	}
	return nil
}

// lockSpec describes one requested lock. It is a *command.Acquire or a *command.SetMember.
type lockSpec interface {
	GetName() string
	GetMode() command.Mode
	GetSlots() uint32
	GetTake() uint32
	GetPer() int64
	GetTree() bool
}

// lockRequest resolves w. An operator's limit overrides its slots and per.
func (t *Table) lockRequest(w lockSpec) grant.LockRequest {
	out := grant.LockRequest{
		Name: w.GetName(), Slots: w.GetSlots(), Per: time.Duration(w.GetPer()), Mode: grant.Mode(w.GetMode()), Take: taking(w.GetTake()),
		Tree: w.GetTree(), Lock: t.grants.Lock(w.GetName()),
	}
	if out.Lock != nil && out.Lock.Limited() {
		out.Slots, out.Per = out.Lock.Slots(), out.Lock.Per()
	}
	return out
}

// is reports whether the single claim c matches w. From level 4, a limit may have changed the size
// of a semaphore since the original request.
func (t *Table) is(c *grant.Claim, w lockSpec) bool {
	l := c.Lock()
	return l.Name() == w.GetName() && l.Tree() == w.GetTree() && Mode(c.Mode()) == w.GetMode() && c.Take() == taking(w.GetTake()) &&
		(l.Slots() == w.GetSlots() || t.level >= command.VersionLimits && l.Slots() > 0)
}

// membersOf describes the locks of the set of c. It returns nil if they are all ordinary locks.
func membersOf(c *grant.Claim) *Members {
	special := false
	for m := range c.Members() {
		special = special || m.Lock().Slots() > 0 || m.Lock().Tree()
	}
	if !special || c.SetSize() == 0 {
		return nil
	}
	locks := make([]Member, 0, c.SetSize())
	for m := range c.Members() {
		l := m.Lock()
		locks = append(locks, Member{Name: l.Name(), Slots: l.Slots(), Per: l.Per(), Tree: l.Tree()})
	}
	return &Members{Locks: locks}
}
