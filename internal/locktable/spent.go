package locktable

import "time"

const spentChunkLen = 256

// spentRecordLen is the number of keys per snapshot record. It is part of the format and must not
// change.
const spentRecordLen = 1024

// spentKeys remembers recently used lock keys, so that a delayed retry cannot acquire a lock again.
// It is a queue of append-only chunks, so a snapshot can read it concurrently.
type spentKeys struct {
	index  spentIndex
	chunks []*spentChunk
	head   int // index of the oldest key in the first chunk
	n      int
	first  uint32 // the sequence number of the oldest key, which may wrap around
	broken brokenKeys
}

type spentChunk [spentChunkLen]spentKey

type spentKey struct {
	key Key
	at  Time
}

func (s *spentKeys) has(k Key) bool {
	for seq := range s.index.candidates(&k) {
		if s.at(int(seq-s.first)).key == k {
			return true
		}
	}
	return false
}

// at returns the ith oldest key.
func (s *spentKeys) at(i int) *spentKey {
	i += s.head
	return &s.chunks[i/spentChunkLen][i%spentChunkLen]
}

func (s *spentKeys) add(k Key, at Time) {
	s.index.add(&k, s.first+uint32(s.n))
	if s.head+s.n == len(s.chunks)*spentChunkLen {
		s.chunks = append(s.chunks, new(spentChunk))
	}
	*s.at(s.n) = spentKey{key: k, at: at}
	s.n++
}

// prune drops keys older than retention, and the oldest ones beyond most.
func (s *spentKeys) prune(now Time, retention time.Duration, most int) {
	for s.n > 0 && (s.n > most || s.at(0).at.Add(retention) <= now) {
		s.index.remove(&s.at(0).key, s.first)
		s.broken.forget(s.at(0).key)
		s.n--
		s.first++
		if s.head++; s.head == spentChunkLen {
			s.chunks[0] = nil
			s.chunks, s.head = s.chunks[1:], 0
		}
	}
	if s.n == 0 {
		*s = spentKeys{}
	}
}

// clone returns a view of the current keys, without the index, that later calls do not change.
func (s *spentKeys) clone() spentKeys {
	c := *s
	c.index, c.broken.index = spentIndex{}, nil
	c.chunks = append([]*spentChunk(nil), s.chunks...)
	return c
}

// slice returns up to most keys, starting with the ith oldest.
func (s *spentKeys) slice(i, most int) []spentKey {
	var out []spentKey
	for ; i < s.n && len(out) < most; i++ {
		out = append(out, *s.at(i))
	}
	return out
}
