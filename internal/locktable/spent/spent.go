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

type chunk [chunkLen]entry

type entry struct {
	key grant.Key
	at  grant.Time
}

// Len returns the number of keys.
func (s *Keys) Len() int { return s.n }

// Has reports whether k is remembered as spent.
func (s *Keys) Has(k grant.Key) bool {
	for seq := range s.index.candidates(&k) {
		if s.at(int(seq-s.first)).key == k {
			return true
		}
	}
	return false
}

// at returns the ith oldest key.
func (s *Keys) at(i int) *entry {
	i += s.head
	return &s.chunks[i/chunkLen][i%chunkLen]
}

// Add spends k, which must not be spent yet.
func (s *Keys) Add(k grant.Key, at grant.Time) {
	s.index.add(&k, s.first+uint32(s.n))
	if s.head+s.n == len(s.chunks)*chunkLen {
		s.chunks = append(s.chunks, new(chunk))
	}
	*s.at(s.n) = entry{key: k, at: at}
	s.n++
}

// Prune drops keys older than retention, and the oldest ones beyond most.
func (s *Keys) Prune(now grant.Time, retention time.Duration, most int) {
	for s.n > 0 && (s.n > most || s.at(0).at.Add(retention) <= now) {
		s.index.remove(&s.at(0).key, s.first)
		s.broken.forget(s.at(0).key)
		s.n--
		s.first++
		if s.head++; s.head == chunkLen {
			s.chunks[0] = nil
			s.chunks, s.head = s.chunks[1:], 0
		}
	}
	if s.n == 0 {
		*s = Keys{}
	}
}

// clone returns a view of the current keys, without the index, that later calls do not change.
func (s *Keys) clone() Keys {
	c := *s
	c.index, c.broken.index = index{}, nil
	c.chunks = append([]*chunk(nil), s.chunks...)
	return c
}

// slice returns up to most keys, starting with the ith oldest.
func (s *Keys) slice(i, most int) []entry {
	var out []entry
	for ; i < s.n && len(out) < most; i++ {
		out = append(out, *s.at(i))
	}
	return out
}
