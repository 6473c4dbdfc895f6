package grant

import (
	"errors"
	"time"
)

// Permits are what a lease or waiter takes from a semaphore or rate limit. They are zero for a
// read-write lock.
type Permits struct {
	// Take is the number of permits, which is at least 1 on a semaphore or rate limit.
	Take uint32
	// Per is the window of a rate limit, or 0.
	Per time.Duration
	// Numbers says which permits of a semaphore a lease has. It is empty for a lease that takes
	// more than MaxNumbered, or that was granted before numbering was enabled.
	Numbers Numbers
}

// Record returns the fields that a snapshot stores for p. A single permit is the usual case, so it
// is stored as 0, which takes no space.
func (p Permits) Record() (storedTake uint32, numbers []uint32) {
	if p.Take > 1 {
		storedTake = p.Take
	}
	return storedTake, p.Numbers.List()
}

// RestorePermits is the inverse of Permits.Record. lockSize is the number of permits that the lock
// has, or 0 for a read-write lock. Per is left at 0, because snapshots store it separately.
func RestorePermits(lockSize, storedTake uint32, numbers []uint32) (Permits, error) {
	if lockSize == 0 {
		if storedTake != 0 || len(numbers) > 0 {
			return Permits{}, errors.New("a claim has permits, but its lock is not a semaphore")
		}
		return Permits{}, nil
	}

	// Equal tables have equal snapshots, so accept only what Permits.Record can return.
	if storedTake == 1 || len(numbers) > MaxNumbered {
		return Permits{}, errors.New("the permits of a claim are not canonically encoded")
	}
	return Permits{Take: max(1, storedTake), Numbers: ToNumbers(numbers)}, nil
}

// bytesPerNumber is the maximum size of a permit number in a snapshot: a uint32 as a varint.
const bytesPerNumber = 5

// PermitBytes returns how many bytes a claim for take permits adds to the table's stored text,
// which a server limit bounds. Each permit number after the first counts. A waiter has no numbers
// yet, but counts the same, because a grant from the queue cannot be rejected.
func PermitBytes(take uint32) int {
	if take > MaxNumbered {
		return 0 // such a lease gets no numbers
	}
	numbersAfterFirst := int(max(1, take) - 1) // take is 0 for a read-write lock
	return numbersAfterFirst * bytesPerNumber
}
