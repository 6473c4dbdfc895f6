package grant

import "slices"

// Each waiter has a number, so that its position can be computed without walking the queue. Numbers
// ascend from head to tail. Removals and insertions in the middle are recorded as gaps, and the
// position is the distance from the head's number, corrected by the gaps.
//
// For example, a queue has the numbers 10, 11, 12 and 13. Waiter 11 leaves, and X is inserted after
// 12, so that X is 12 too. The position of 13 is then 1 + (13 - 10) - 1 removed + 1 inserted = 4.

// gaps lists, in ascending order, the numbers at which waiters were removed or inserted.
type gaps struct{ removed, inserted []uint64 }

// firstNumber is the number of a waiter in an empty queue. It leaves room for insertions at the
// head.
const firstNumber = 1 << 32

// A queue is renumbered when it has spareGaps more than one gap per waitersPerGap waiters, so that
// renumbering costs a constant per gap.
const (
	spareGaps     = 32
	waitersPerGap = 8
)

// Position returns the position of the waiter, starting at 1 and capped at limit. It walks
// only over waiters with the same queue number, and over at most limit of them.
func (t *Table) Position(waiter *Claim, limit int) int {
	queue := &waiter.lock.waiters
	position := 1
	for at := waiter; at != queue.head && at.prev.extra.queueNumber == waiter.extra.queueNumber &&
		position < limit; at = at.prev {
		position++
	}

	position += int(waiter.extra.queueNumber - queue.head.extra.queueNumber)
	if queueGaps := t.gaps[waiter.lock]; queueGaps != nil {
		removed, _ := slices.BinarySearch(queueGaps.removed, waiter.extra.queueNumber)
		inserted, _ := slices.BinarySearch(queueGaps.inserted, waiter.extra.queueNumber)
		position += inserted - removed
	}
	return min(position, limit)
}

// assignQueueNumber numbers a newly queued waiter. One in the middle shares the number of its
// predecessor.
func (t *Table) assignQueueNumber(waiter *Claim) {
	fields := waiter.ensureExtra()
	switch queue := &waiter.lock.waiters; {
	case queue.n == 1:
		fields.queueNumber = firstNumber
	case waiter == queue.head:
		fields.queueNumber = waiter.next.extra.queueNumber - 1
	case waiter.next == nil:
		fields.queueNumber = waiter.prev.extra.queueNumber + 1
	default:
		fields.queueNumber = waiter.prev.extra.queueNumber
		t.updateGaps(waiter.lock, func(queueGaps *gaps) {
			queueGaps.inserted, queueGaps.removed = addGap(queueGaps.inserted, queueGaps.removed, fields.queueNumber)
		})
	}
}

// retireQueueNumber records that the waiter has left its queue.
func (t *Table) retireQueueNumber(waiter *Claim) {
	lock := waiter.lock
	number := waiter.extra.queueNumber
	queue := &lock.waiters
	if queue.head == nil {
		delete(t.gaps, lock)
		return
	}

	first := queue.head.extra.queueNumber
	last := queue.head.prev.extra.queueNumber
	if first <= number && number <= last {
		t.updateGaps(lock, func(queueGaps *gaps) {
			queueGaps.removed, queueGaps.inserted = addGap(queueGaps.removed, queueGaps.inserted, number)
		})
	}

	if queueGaps := t.gaps[lock]; queueGaps != nil {
		queueGaps.removed = inRange(queueGaps.removed, first, last)
		queueGaps.inserted = inRange(queueGaps.inserted, first, last)
		if len(queueGaps.removed)+len(queueGaps.inserted) == 0 {
			delete(t.gaps, lock)
		}
	}
}

// updateGaps updates the gaps of the lock, and renumbers the queue if there are too many.
func (t *Table) updateGaps(lock *Lock, change func(queueGaps *gaps)) {
	queueGaps := t.gaps[lock]
	if queueGaps == nil {
		queueGaps = new(gaps)
		if t.gaps == nil {
			t.gaps = make(map[*Lock]*gaps)
		}
		t.gaps[lock] = queueGaps
	}

	change(queueGaps)
	if len(queueGaps.removed)+len(queueGaps.inserted) <= lock.waiters.Len()/waitersPerGap+spareGaps {
		return
	}

	delete(t.gaps, lock)
	number := uint64(firstNumber)
	for waiter := lock.waiters.head; waiter != nil; waiter = waiter.next {
		number++
		waiter.extra.queueNumber = number
	}
}

// addGap adds number to one list of gaps. An insertion and a removal at the same number cancel out,
// so if the opposite list has number, it deletes number there instead.
func addGap(list, opposite []uint64, number uint64) (newList, newOpposite []uint64) {
	if i, found := slices.BinarySearch(opposite, number); found {
		return list, slices.Delete(opposite, i, i+1)
	}
	i, _ := slices.BinarySearch(list, number)
	return slices.Insert(list, i, number), opposite
}

// inRange returns the elements of numbers in [first, last].
func inRange(numbers []uint64, first, last uint64) []uint64 {
	low, _ := slices.BinarySearch(numbers, first)
	high, _ := slices.BinarySearch(numbers, last+1)
	return numbers[low:high]
}
