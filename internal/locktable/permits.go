package locktable

import (
	"errors"
	"slices"
	"strconv"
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

// Permits are the semaphore permits of a lease or waiter. They are zero for a read-write lock.
type Permits struct {
	Take uint32
	// Per is the window of a rate limit, or 0.
	Per time.Duration
	// Numbers is empty for a lease that takes more than MaxNumbered or was granted below level 4.
	// In the outcome for a set, it has the numbers of all locks (see JoinNumbers), and Take is 0.
	Numbers Numbers
}

func permitsOf(c *grant.Claim) Permits {
	if c.Lock().Slots() == 0 {
		return Permits{}
	}
	return Permits{c.Take(), c.Lock().Per(), c.Numbers()}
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
func JoinNumbers(all []Numbers) (joined Numbers) {
	if !slices.ContainsFunc(all, func(n Numbers) bool { return n != "" }) {
		return ""
	}
	for _, n := range all {
		joined += ToNumbers([]uint32{uint32(n.Len())}) + n
	}
	return joined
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

// record converts p for a snapshot, which omits take for a single permit.
func (p Permits) record() (take uint32, numbers []uint32) {
	if p.Take > 1 {
		take = p.Take
	}
	return take, p.Numbers.List()
}

// restorePermits is the inverse of record, for a lock with the given size.
func restorePermits(slots, take uint32, numbers []uint32) (Permits, error) {
	if slots == 0 {
		if take != 0 || len(numbers) > 0 {
			return Permits{}, bad("a claim has permits, but its lock is not a semaphore")
		}
		return Permits{}, nil
	}
	if take == 1 || len(numbers) > MaxNumbered {
		return Permits{}, bad("the permits of a claim are not canonically encoded")
	}
	return Permits{Take: taking(take), Numbers: ToNumbers(numbers)}, nil
}

// permitBytes is the maximum size of a permit number in a snapshot.
const permitBytes = 5

// permitText returns how much of MaxTextBytes the numbers of take permits use, beyond the first. It
// is reserved while the claim waits.
func permitText(take uint32) int {
	if take > MaxNumbered {
		return 0
	}
	return int(taking(take)-1) * permitBytes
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
		return errors.New("to take " + strconv.FormatUint(uint64(take), 10) + " of " + strconv.FormatUint(uint64(slots), 10) + " slots is impossible")
	}
	return nil
}

// mismatch refuses an acquire that says other slots than those of l, or none.
func (t *Table) mismatch(l *grant.Lock) Outcome {
	o := Outcome{Code: ModeMismatch}
	if t.level >= 4 {
		o.Slots, o.Permits.Per = l.Slots(), l.Per()
	}
	return o
}

// raiseLevel raises the cluster version to at least v.
func (t *Table) raiseLevel(v uint32) {
	if t.level = max(t.level, v); t.level >= 4 {
		t.grants.EnableNumbering()
	}
}

// wanted describes one requested lock. It is a *command.Acquire or a *command.SetMember.
type wanted interface {
	GetName() string
	GetMode() command.Mode
	GetSlots() uint32
	GetTake() uint32
	GetPer() int64
}

// lockRequest resolves w. An operator's limit overrides its slots and per.
func (t *Table) lockRequest(w wanted) grant.LockRequest {
	out := grant.LockRequest{
		Name: w.GetName(), Slots: w.GetSlots(), Per: time.Duration(w.GetPer()), Mode: grant.Mode(w.GetMode()), Take: taking(w.GetTake()),
		Lock: t.grants.Lock(w.GetName()),
	}
	if out.Lock != nil && out.Lock.Limited() {
		out.Slots, out.Per = out.Lock.Slots(), out.Lock.Per()
	}
	return out
}

// is reports whether the single claim c matches w. From level 4, a limit may have changed the size
// of a semaphore since the original request.
func (t *Table) is(c *grant.Claim, w wanted) bool {
	l := c.Lock()
	return l.Name() == w.GetName() && (l.Slots() == w.GetSlots() || t.level >= 4 && l.Slots() > 0) && Mode(c.Mode()) == w.GetMode() && c.Take() == taking(w.GetTake())
}
