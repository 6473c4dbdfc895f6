package v1

import (
	"strconv"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// appendPermits appends the number of permits if it exceeds one, and their numbers if they have
// any.
func appendPermits(b []byte, permits locktable.Permits) []byte {
	if permits.Take > 1 {
		b = appendNumber(b, `,"take":`, permits.Take)
	}
	if permits.Numbers == "" {
		return b
	}
	return appendNumbers(b, permits.Numbers)
}

// appendSlots appends the size of a semaphore, and the window if it is a rate limit.
func appendSlots(b []byte, slots uint32, per time.Duration) []byte {
	b = appendNumber(b, `,"slots":`, slots)
	if per == 0 {
		return b
	}
	return appendSeconds(b, `,"per":`, per)
}

// appendNumbers appends permit numbers. It is a separate function because the range-over-func loop
// moves b to the heap.
func appendNumbers(b []byte, numbers locktable.Numbers) []byte {
	b = append(b, `,"permits":[`...)
	for n := range numbers.All() {
		b = append(strconv.AppendUint(b, uint64(n), 10), ',')
	}
	b[len(b)-1] = ']'
	return b
}

// permitsByName returns the permit numbers of each lock of a multi-lock grant.
func permitsByName(set []*command.SetMember, all locktable.SetNumbers) map[string]locktable.Numbers {
	each := all.ByLock()
	if len(each) != len(set) {
		return nil // no lock has numbered permits
	}
	byName := make(map[string]locktable.Numbers)
	for i, lock := range locktable.SortedByName(set) {
		byName[lock.GetName()] = each[i]
	}
	return byName
}

// slotsIn returns the size of a granted semaphore: the operator's limit, or else the requested
// size.
func slotsIn(cmd *command.Acquire, outcome *locktable.Outcome) uint32 {
	if outcome.Slots > 0 {
		return outcome.Slots
	}
	return cmd.GetSlots()
}

// appendUsage appends the size and the current usage of a semaphore or rate limit, and nothing for
// other locks.
func appendUsage(b []byte, slots uint32, per time.Duration, taken uint64, paused bool) []byte {
	switch {
	case paused:
		slots = 0
	case slots == 0:
		return b
	}
	return appendNumber(appendSlots(b, slots, per), `,"taken":`, taken)
}
