package grant

import (
	"math"
	"testing"
)

// moving is a timer owner whose deadline has changed. It counts the reads of its deadline.
type moving struct {
	at    Time
	id    uint64
	where int32
	asked *int
}

func (m *moving) Due() Time {
	*m.asked++
	return m.at
}
func (m *moving) TieBreak() uint64  { return m.id }
func (m *moving) heapIndex() *int32 { return &m.where }

// armed returns n new timers, armed at time 0.
func armed(ts *timers, n int, asked *int, at func(i int) Time) []*moving {
	all := make([]*moving, n)
	for i := range all {
		all[i] = &moving{at: at(i), id: uint64(i), asked: asked}
		ts.arm(all[i], 0)
	}
	return all
}

// Reordering a million renewed timers is spread over many calls, and loses none of them.
func TestTimersReorderIncrementally(t *testing.T) {
	const n, limit = 10_000, 100
	asked := 0
	var ts timers
	all := armed(&ts, n, &asked, func(i int) Time { return Time(i) })
	for _, m := range all {
		m.at += n
	}
	calls := 0
	for last := Time(-1); ; calls++ {
		asked = 0
		at, ok := ts.next(limit)
		if !ok || at < last || at > n {
			t.Fatalf("call %d: %v %t after %v", calls, at, ok, last)
		}
		if asked > limit {
			t.Fatalf("call %d looked at %d deadlines, at most %d", calls, asked, limit)
		}
		asked = 0
		if due := ts.pop(at - 1); due != nil || asked > 0 {
			t.Fatalf("call %d: %v was due before %v, and %d deadlines were looked at", calls, due, at, asked)
		}
		if last = at; at == n {
			break
		}
	}
	if calls < n/limit-1 || calls > 2*n/limit {
		t.Errorf("it took %d calls", calls)
	}
	for i := range all {
		if got := ts.pop(2 * n); got != all[i] {
			t.Fatalf("got %v due, want %v", got, all[i])
		}
	}
	if at, ok := ts.next(math.MaxInt); ok || ts.pop(math.MaxInt64) != nil {
		t.Errorf("got %v due from an empty timer heap", at)
	}
}

// If a million leases have the same start and the first is never renewed, the others are not
// reordered with it.
func TestExpiryDoesNotReorderRenewedTimers(t *testing.T) {
	const n, life = 10_000, 30
	asked := 0
	var ts timers
	all := armed(&ts, n, &asked, func(int) Time { return life })
	for _, now := range []Time{10, 20} {
		for _, m := range all[1:] {
			m.at = now + life
			ts.arm(m, now)
		}
	}
	asked = 0
	if due := ts.pop(life); due != all[0] || ts.pop(life) != nil || asked > 2 {
		t.Errorf("got %v due after reading %d deadlines", due, asked)
	}
}

// The heap frees its chunks when a burst of deadlines has passed, and must grow again for the next.
func TestTimersGrowAgainAfterShrinking(t *testing.T) {
	const n = 3 * timerChunkLen
	var ts timers
	for burst := range 2 {
		all := armed(&ts, n, new(int), func(i int) Time { return Time(i) })
		for _, want := range all {
			if got := ts.pop(n); got != want {
				t.Fatalf("burst %d: got %v due, want %v", burst, got, want)
			}
		}
		if chunks := len(ts.items.chunks); chunks > 1 {
			t.Errorf("burst %d: the empty heap keeps %d chunks, want at most 1", burst, chunks)
		}
	}
}
