package grant

import "container/heap"

// Alarm is something with a deadline: a claim, a shared session, the delay of a lock, or something of the user's, which embeds a
// timerSlot.
type Alarm interface {
	// Due is the deadline as it is now.
	Due() Time
	// TieBreak says which of two equal deadlines is first: that with the smaller number.
	TieBreak() uint64
	heapIndex() *int32
}

// HeapIndex is where the heap keeps the position of an alarm, plus one; 0 means that it is not armed.
type HeapIndex struct{ index int32 }

func (s *HeapIndex) heapIndex() *int32 { return &s.index }

// Armed reports whether the alarm is to ring.
func (s *HeapIndex) Armed() bool { return s.index > 0 }

// timers is the one heap of deadlines. A deadline that moves to later, as every renewal makes it, is left where it is for half of its time,
// so that most renewals cost nothing here. It is moved at the latest when it comes to the top.
type timers struct{ items timerHeap }

type timer struct {
	at   Time
	what Alarm
}

// arm makes sure that x fires at x.Due(). It does not leave all of them until they come to the top: after a restore, a million equal
// deadlines would be moved in one step.
func (t *timers) arm(x Alarm, now Time) {
	if i := int(*x.heapIndex()); i > 0 {
		if due, item := x.Due(), t.items.at(i-1); due < item.at || item.at-now <= due-item.at {
			item.at = due
			heap.Fix(&t.items, i-1)
		}
		return
	}
	i := t.items.push(timer{at: x.Due(), what: x})
	*x.heapIndex() = int32(i + 1)
	heap.Fix(&t.items, i)
}

// disarm removes x.
func (t *timers) disarm(x Alarm) {
	if i := *x.heapIndex(); i > 0 {
		t.remove(int(i - 1))
	}
}

// remove takes out the item at i. (heap.Push and heap.Pop would allocate for each timer.)
func (t *timers) remove(i int) {
	last := t.items.n - 1
	t.items.Swap(i, last)
	*t.items.at(last).what.heapIndex() = 0
	t.items.cut()
	if i < last {
		heap.Fix(&t.items, i)
	}
}

// next returns a time before which nothing is due: the earliest deadline, unless more than most deadlines that have moved are to
// be put in their places to find it.
func (t *timers) next(limit int) (Time, bool) {
	for range limit {
		if t.items.n == 0 || t.isExact() {
			break
		}
	}
	if t.items.n == 0 {
		return 0, false
	}
	return t.items.at(0).at, true
}

// isExact reports whether the deadline at the top is the earliest, or puts it in its place.
func (t *timers) isExact() bool {
	top := t.items.at(0)
	due := top.what.Due()
	if due == top.at {
		return true
	}
	top.at = due
	heap.Fix(&t.items, 0)
	return false
}

// pop takes out the thing with the earliest (deadline, tie-break) if it is due by now.
func (t *timers) pop(now Time) Alarm {
	for t.items.n > 0 && t.items.at(0).at <= now {
		if t.isExact() {
			what := t.items.at(0).what
			t.remove(0)
			return what
		}
	}
	return nil
}

const timerChunkLen = 1024

// timerHeap implements heap.Interface; only heap.Fix is used on it. It lives in chunks: a slice would be copied when it grows,
// 24 MB with a million deadlines, while the table stands still.
type timerHeap struct {
	chunks []*[timerChunkLen]timer
	n      int
}

func (h *timerHeap) at(i int) *timer { return &h.chunks[i/timerChunkLen][i%timerChunkLen] }

// push adds x at the end and returns its position.
func (h *timerHeap) push(x timer) int {
	if h.n == len(h.chunks)*timerChunkLen {
		h.chunks = append(h.chunks, new([timerChunkLen]timer))
	}
	*h.at(h.n) = x
	h.n++
	return h.n - 1
}

// cut takes the last one out. A chunk that is empty is kept for the next ones, a second one is not.
func (h *timerHeap) cut() {
	h.n--
	*h.at(h.n) = timer{}
	if last := len(h.chunks) - 1; h.n+timerChunkLen <= last*timerChunkLen {
		h.chunks[last] = nil
		h.chunks = h.chunks[:last]
	}
}

func (h *timerHeap) Len() int { return h.n }

func (h *timerHeap) Less(i, j int) bool {
	a, b := h.at(i), h.at(j)
	if a.at != b.at {
		return a.at < b.at
	}
	return a.what.TieBreak() < b.what.TieBreak()
}

func (h *timerHeap) Swap(i, j int) {
	a, b := h.at(i), h.at(j)
	*a, *b = *b, *a
	*a.what.heapIndex() = int32(i + 1)
	*b.what.heapIndex() = int32(j + 1)
}

func (*timerHeap) Push(any) { panic("grant: timers are pushed by arm") }

func (*timerHeap) Pop() any { panic("grant: timers are popped by remove") }
