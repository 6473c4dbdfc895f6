package locktable

import (
	"errors"
	"fmt"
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

// Permits are the semaphore permits of a lease or waiter. For a whole set, Take is 0, and the
// numbers must be read with SetNumbersOf.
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
	return NewSetNumbers(all...).asPermits()
}

// permitsRequested returns the number of permits that a command's take field requests.
func permitsRequested(take uint32) uint32 { return max(1, take) }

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

// lockRequest resolves spec. An operator's limit overrides its slots and per.
func (t *Table) lockRequest(spec lockSpec) grant.LockRequest {
	out := grant.LockRequest{
		Name: spec.GetName(), Slots: spec.GetSlots(), Per: time.Duration(spec.GetPer()), Mode: grant.Mode(spec.GetMode()),
		Take: permitsRequested(spec.GetTake()), Tree: spec.GetTree(), Lock: t.grants.Lock(spec.GetName()),
	}
	if out.Lock != nil && out.Lock.Limited() {
		out.Slots, out.Per = out.Lock.Slots(), out.Lock.Per()
	}
	return out
}

// matchesRequest reports whether spec requests exactly the single claim c.
func (t *Table) matchesRequest(c *grant.Claim, spec lockSpec) bool {
	l := c.Lock()
	sameLock := l.Name() == spec.GetName() && l.Tree() == spec.GetTree()
	sameAccess := Mode(c.Mode()) == spec.GetMode() && c.Take() == permitsRequested(spec.GetTake())
	// An operator's limit may have changed the size of a semaphore since the original request.
	resizable := t.level >= command.VersionLimits && l.Slots() > 0
	return sameLock && sameAccess && (resizable || l.Slots() == spec.GetSlots())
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
