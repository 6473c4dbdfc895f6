package grant

import (
	"slices"
	"strconv"
	"testing"
)

// The queue of a busy lock never becomes empty. Its positions stay exact, however many waiters have
// passed through it.
func TestPositionsInQueueThatNeverEmpties(t *testing.T) {
	for name, leaving := range map[string]func(lock *Lock) *Claim{
		"the holder releases":      func(lock *Lock) *Claim { return lock.Holders().First() },
		"the second waiter leaves": func(lock *Lock) *Claim { return lock.Waiters().First().Next() },
	} {
		t.Run(name, func(t *testing.T) {
			table := New(new(recorder))
			lock := table.Grant(LockRequest{Name: "db"}, request("holder", 10)).Lock()
			join := func(key string) {
				table.Queue(LockRequest{Lock: lock}, request(key, 10), WaitDeadlines{Until: Never, Grace: Never}, false)
			}
			join("a")
			join("b")
			join("c")

			for round := range 4 * spareGaps { // enough for the queue to be renumbered
				table.Remove(leaving(lock), Released, true)
				join(strconv.Itoa(round))

				var positions []int
				for waiter := lock.Waiters().First(); waiter != nil; waiter = waiter.Next() {
					positions = append(positions, table.Position(waiter, 1000))
				}
				if want := []int{1, 2, 3}; !slices.Equal(positions, want) {
					t.Fatalf("round %d: got the positions %v, want %v", round, positions, want)
				}
			}
		})
	}
}
