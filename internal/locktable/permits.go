package locktable

import (
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// Numbers are those of some permits, in ascending order.
type Numbers = grant.Numbers

// ToNumbers returns list, which is in ascending order, as Numbers.
func ToNumbers(list []uint32) Numbers { return grant.ToNumbers(list) }

// MaxNumbered is how many permits a hold may take at most to be told their numbers.
const MaxNumbered = grant.MaxNumbered

// Permits are the permits of a semaphore that a hold has or a place asks for. They are zero for a readers-writer lock.
type Permits struct {
	Take uint32
	// After how long they come back, whatever becomes of the hold, or 0: with the hold.
	Per time.Duration
	// Which permits a hold has; none if it takes more than MaxNumbered, or was granted below level 4. An outcome about a set has those of
	// all its locks, joined by JoinNumbers, and no Take.
	Numbers Numbers
}

func permitsOf(c *grant.Claim) Permits {
	if c.Lock().Slots() == 0 {
		return Permits{}
	}
	return Permits{c.Take(), c.Lock().Per(), c.Numbers()}
}

// permitsInOutcome returns what an outcome says about the permits of c.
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

// JoinNumbers makes one text of the permits of each lock of a set, in the order of the names. It is empty if there are none.
func JoinNumbers(all []Numbers) (joined Numbers) {
	if !slices.ContainsFunc(all, func(n Numbers) bool { return n != "" }) {
		return ""
	}
	for _, n := range all {
		joined += ToNumbers([]uint32{uint32(n.Len())}) + n
	}
	return joined
}

// SplitNumbers is the reverse of JoinNumbers.
func SplitNumbers(joined Numbers) (all []Numbers) {
	for joined != "" {
		var count, n Numbers
		count, joined = joined.Cut(1)
		n, joined = joined.Cut(int(count.List()[0]))
		all = append(all, n)
	}
	return all
}

// taking is how many permits a command with take n asks for.
func taking(n uint32) uint32 { return max(1, n) }

// record returns the form in a snapshot, where take is left out for a single permit.
func (p Permits) record() (take uint32, numbers []uint32) {
	if p.Take > 1 {
		take = p.Take
	}
	return take, p.Numbers.List()
}

// restorePermits reads those of a lock with so many slots.
func restorePermits(slots, take uint32, numbers []uint32) (Permits, error) {
	if slots == 0 {
		if take != 0 || len(numbers) > 0 {
			return Permits{}, bad("a claim has permits of a lock without any")
		}
		return Permits{}, nil
	}
	if take == 1 || len(numbers) > MaxNumbered {
		return Permits{}, bad("the permits of a claim are not in the form in which they are written")
	}
	return Permits{Take: taking(take), Numbers: ToNumbers(numbers)}, nil
}

// A number in a snapshot takes up to so many bytes.
const permitBytes = 5

// permitText is how much of MaxTextBytes the numbers of that many permits take, except for the first. A place already counts it.
func permitText(take uint32) int {
	if take > MaxNumbered {
		return 0
	}
	return int(taking(take)-1) * permitBytes
}

// checkPer checks after how long permits come back.
func checkPer(slots uint32, per time.Duration) error {
	switch {
	case per == 0:
		return nil
	case slots == 0:
		return errors.New("per says after how long the slots come back: say how many slots there are")
	}
	return checkDuration("per", per, MinTTL, int64(maxPer))
}

// checkTake checks how many of the slots somebody wants.
func checkTake(slots, take uint32) error {
	if slots > 0 && take > slots { // without slots, a limit may say how many there are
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

// raiseLevel lifts the level to v.
func (t *Table) raiseLevel(v uint32) {
	if t.level = max(t.level, v); t.level >= 4 {
		t.grants.EnableNumbering()
	}
}

// wanted is what an acquire of a single lock, or a member of one of a set, says about the lock.
type wanted interface {
	GetName() string
	GetMode() command.Mode
	GetSlots() uint32
	GetTake() uint32
	GetPer() int64
}

// lockRequest is what w asks for. If the lock has a limit, the limit counts, not the slots of w.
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

// is reports whether c, on its one lock, is what w asks for. From level 4 on, a limit may have changed the slots of a semaphore.
func (t *Table) is(c *grant.Claim, w wanted) bool {
	l := c.Lock()
	return l.Name() == w.GetName() && (l.Slots() == w.GetSlots() || t.level >= 4 && l.Slots() > 0) && Mode(c.Mode()) == w.GetMode() && c.Take() == taking(w.GetTake())
}
