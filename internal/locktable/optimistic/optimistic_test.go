package optimistic

import (
	"strconv"
	"testing"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// The model in package locktable checks the other rules, but never reaches the limits.

func TestTicketsAreBounded(t *testing.T) {
	for locks, want := range map[int]int{1: maxTickets, maxTicketLocks / 4: 4} {
		var q *Tickets
		x := &command.Txn{}
		for range locks {
			x.Locks = append(x.Locks, &command.TxnLock{Name: "a"})
		}
		for x.Ticket = 1; x.Ticket < uint64(2*want); x.Ticket++ {
			q = q.With(x, 0, false)
		}
		if got := len(q.Records()); got != want {
			t.Errorf("with %d locks each: got %d tickets, want %d", locks, got, want)
		}
	}
}

func TestOnlyOldStampsAreDropped(t *testing.T) {
	s := NewStamps()
	s.Watch("old")
	before := s.Of("old")
	for i := range 3 * MaxStamps {
		s.Watch(strconv.Itoa(i))
		if recent := strconv.Itoa(max(0, i-MaxStamps/2+1)); s.Of(recent) == 0 || s.byName.Len() > MaxStamps {
			t.Fatalf("after %d locks: got %d stamps, and the stamp %d for lock %s", i, s.byName.Len(), s.Of(recent), recent)
		}
	}
	if s.Watch("old"); s.Of("old") == before {
		t.Error("a lock whose stamp was dropped got the same stamp again")
	}
}
