// Package spent remembers lock keys and session IDs that must not be used again, and why the leases
// of some of them were broken.
package spent

import (
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

const chunkLen = 256

// recordLen is the number of keys per snapshot record. It is part of the format and must not
// change.
const recordLen = 1024

// Keys remembers recently used lock keys, so that a delayed retry cannot acquire a lock again.
// It is a queue of append-only chunks, so a snapshot can read it concurrently.
type Keys struct {
	index  index
	chunks []*chunk
	head   int // index of the oldest key in the first chunk
	n      int
	first  uint32 // the sequence number of the oldest key, which may wrap around
	broken brokenKeys
}

// chunk keeps the marks apart from the entries, which avoids padding.
type chunk struct {
	entries [chunkLen]entry
	marks   [chunkLen]Mark
}

// Mark is what the caller wants to remember about how a key was spent; 0 for nothing.
type Mark uint16

type entry struct {
	key grant.Key
	at  grant.Time
}

// Len returns the number of keys.
func (s *Keys) Len() int { return s.n }

// Has reports whether key is remembered as spent.
func (s *Keys) Has(key grant.Key) bool { return s.find(key) >= 0 }

// MarkOf returns the mark of key, or 0 if it is not spent.
func (s *Keys) MarkOf(key grant.Key) Mark {
	if i := s.find(key); i >= 0 {
		return *s.markAt(i)
	}
	return 0
}

// find returns the number of keys that are older than key, or -1 if key is not spent.
func (s *Keys) find(key grant.Key) int {
	for seq := range s.index.candidates(&key) {
		if i := int(seq - s.first); s.at(i).key == key {
			return i
		}
	}
	return -1
}

// at returns the ith oldest key.
func (s *Keys) at(i int) *entry {
	i += s.head
	return &s.chunks[i/chunkLen].entries[i%chunkLen]
}

func (s *Keys) markAt(i int) *Mark {
	i += s.head
	return &s.chunks[i/chunkLen].marks[i%chunkLen]
}

// Add spends key, which must not be spent yet.
func (s *Keys) Add(key grant.Key, at grant.Time, mark Mark) {
	s.index.add(&key, s.first+uint32(s.n))
	if s.head+s.n == len(s.chunks)*chunkLen {
		s.chunks = append(s.chunks, new(chunk))
	}
	*s.at(s.n) = entry{key: key, at: at}
	*s.markAt(s.n) = mark
	s.n++
}

// Prune drops keys older than retention, and the oldest ones beyond limit.
func (s *Keys) Prune(now grant.Time, retention time.Duration, limit int) {
	for s.n > 0 && (s.n > limit || s.at(0).at.Add(retention) <= now) {
		s.index.remove(&s.at(0).key, s.first)
		s.broken.forget(s.at(0).key)
		s.n--
		s.first++
		s.head++
		if s.head == chunkLen {
			s.chunks[0] = nil
			s.chunks = s.chunks[1:]
			s.head = 0
		}
	}

	if s.n == 0 {
		*s = Keys{}
	}
}

// clone returns a view of the current keys, without the index, that later calls do not change.
func (s *Keys) clone() Keys {
	view := *s
	view.index = index{}
	view.broken.index = nil
	view.chunks = append([]*chunk(nil), s.chunks...)
	return view
}

// slice returns up to limit keys, starting with the ith oldest.
func (s *Keys) slice(i, limit int) []entry {
	var entries []entry
	for ; i < s.n && len(entries) < limit; i++ {
		entries = append(entries, *s.at(i))
	}
	return entries
}
