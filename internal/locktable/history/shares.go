package history

import "container/heap"

// measure is a way to size a share.
type measure int

const (
	byLeases measure = iota
	byText
	numMeasures
)

// share holds the past leases of one access token, or of all clients that have none. It is never
// empty.
type share struct {
	accessToken    string
	oldest, newest *logEntry
	size           [numMeasures]uint64
	heapIndex      [numMeasures]int
}

// exceeds reports whether a full log drops from s rather than from other. Names break ties, so the
// choice depends only on the leases in the log, and a restored log makes the same one.
func (s *share) exceeds(other *share, by measure) bool {
	if s.size[by] != other.size[by] {
		return s.size[by] > other.size[by]
	}
	return s.accessToken < other.accessToken
}

// shares divides the leases of a log by access token. It finds the largest share in constant time,
// and adds or removes a lease in time logarithmic in the number of shares.
type shares struct {
	byName map[string]*share
	heaps  [numMeasures]shareHeap
}

// largest returns the largest share. There must be one.
func (s *shares) largest(by measure) *share { return s.heaps[by].shares[0] }

// add makes entry the newest lease of an access token.
func (s *shares) add(entry *logEntry, accessToken string) {
	own := s.byName[accessToken]
	if own == nil {
		own = s.create(accessToken)
		own.oldest = entry
	} else {
		own.newest.newerInShare = entry
	}
	entry.share = own
	entry.olderInShare = own.newest
	own.newest = entry

	own.size[byLeases]++
	own.size[byText] += entry.textBytes()
	s.reorder(own)
}

func (s *shares) create(accessToken string) *share {
	if s.byName == nil {
		s.byName = make(map[string]*share)
		for by := range numMeasures {
			s.heaps[by].by = by
		}
	}

	own := &share{accessToken: accessToken}
	s.byName[accessToken] = own
	for by := range numMeasures {
		heap.Push(&s.heaps[by], own)
	}
	return own
}

// remove takes entry out of its share, of which it may be any lease.
func (s *shares) remove(entry *logEntry) {
	own := entry.share
	if entry.olderInShare == nil {
		own.oldest = entry.newerInShare
	} else {
		entry.olderInShare.newerInShare = entry.newerInShare
	}
	if entry.newerInShare == nil {
		own.newest = entry.olderInShare
	} else {
		entry.newerInShare.olderInShare = entry.olderInShare
	}

	if own.oldest == nil {
		s.delete(own)
		return
	}
	own.size[byLeases]--
	own.size[byText] -= entry.textBytes()
	s.reorder(own)
}

func (s *shares) delete(own *share) {
	delete(s.byName, own.accessToken)
	for by := range numMeasures {
		heap.Remove(&s.heaps[by], own.heapIndex[by])
	}
}

// reorder must be called after the size of a share has changed.
func (s *shares) reorder(own *share) {
	for by := range numMeasures {
		heap.Fix(&s.heaps[by], own.heapIndex[by])
	}
}

// shareHeap implements heap.Interface, with the largest share on top.
type shareHeap struct {
	by     measure
	shares []*share
}

func (h *shareHeap) Len() int           { return len(h.shares) }
func (h *shareHeap) Less(i, j int) bool { return h.shares[i].exceeds(h.shares[j], h.by) }

func (h *shareHeap) Swap(i, j int) {
	h.shares[i], h.shares[j] = h.shares[j], h.shares[i]
	h.shares[i].heapIndex[h.by] = i
	h.shares[j].heapIndex[h.by] = j
}

func (h *shareHeap) Push(item any) {
	added := item.(*share)
	added.heapIndex[h.by] = len(h.shares)
	h.shares = append(h.shares, added)
}

func (h *shareHeap) Pop() any {
	last := len(h.shares) - 1
	removed := h.shares[last]
	h.shares[last] = nil
	h.shares = h.shares[:last]
	return removed
}
