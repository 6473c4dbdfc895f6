package grant

import (
	"errors"
	"time"
)

// Permits are the semaphore permits of a lease or waiter. They are zero for a read-write lock.
type Permits struct {
	Take uint32
	// Per is the window of a rate limit, or 0.
	Per time.Duration
	// Numbers is empty for a lease that takes more than MaxNumbered, or that was granted before
	// numbering was enabled.
	Numbers Numbers
}

// Record converts p for a snapshot, which omits take for a single permit.
func (p Permits) Record() (take uint32, numbers []uint32) {
	if p.Take > 1 {
		take = p.Take
	}
	return take, p.Numbers.List()
}

// RestorePermits is the inverse of Permits.Record, for a lock with the given size.
func RestorePermits(slots, take uint32, numbers []uint32) (Permits, error) {
	if slots == 0 {
		if take != 0 || len(numbers) > 0 {
			return Permits{}, errors.New("a claim has permits, but its lock is not a semaphore")
		}
		return Permits{}, nil
	}
	if take == 1 || len(numbers) > MaxNumbered {
		return Permits{}, errors.New("the permits of a claim are not canonically encoded")
	}
	return Permits{Take: max(1, take), Numbers: ToNumbers(numbers)}, nil
}

// permitBytes is the maximum size of a permit number in a snapshot.
const permitBytes = 5

// PermitText returns how many bytes of text the numbers of take permits count as, beyond the first.
// They are reserved while the claim waits.
func PermitText(take uint32) int {
	if take > MaxNumbered {
		return 0
	}
	return int(max(1, take)-1) * permitBytes
}
