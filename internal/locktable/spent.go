package locktable

import "time"

const spentChunkLen = 256

// spentRecordLen is the number of keys per snapshot record. It is part of the format and must not
// change.
const spentRecordLen = 1024

// spentKeys remembers recently used lock keys, so that a delayed retry cannot acquire a lock again.
// It is a queue of append-only chunks, so a snapshot can read it concurrently.
type spentKeys struct {
	index  map[Key]struct{}
	chunks []*spentChunk
	head   int // index of the oldest key in the first chunk
	n      int
	broken brokenKeys
}

type spentChunk [spentChunkLen]spentKey

type spentKey struct {
	key Key
	at  Time
}

func (s *spentKeys) has(k Key) bool {
	_, ok := s.index[k]
	return ok
}

func (s *spentKeys) add(k Key, at Time) {
	if s.index == nil {
		s.index = make(map[Key]struct{})
	}
	s.index[k] = struct{}{}
	end := s.head + s.n
	if end == len(s.chunks)*spentChunkLen {
		s.chunks = append(s.chunks, new(spentChunk))
	}
	s.chunks[end/spentChunkLen][end%spentChunkLen] = spentKey{key: k, at: at}
	s.n++
}

// prune drops keys older than retention, and the oldest ones beyond most.
func (s *spentKeys) prune(now Time, retention time.Duration, most int) {
	for s.n > 0 && (s.n > most || s.chunks[0][s.head].at.Add(retention) <= now) {
		delete(s.index, s.chunks[0][s.head].key)
		s.broken.forget(s.chunks[0][s.head].key)
		s.n--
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
	c.index, c.broken.index = nil, nil
	c.chunks = append([]*spentChunk(nil), s.chunks...)
	return c
}

// slice returns up to most keys, starting with the ith oldest.
func (s *spentKeys) slice(i, most int) []spentKey {
	var out []spentKey
	for ; i < s.n && len(out) < most; i++ {
		p := s.head + i
		out = append(out, s.chunks[p/spentChunkLen][p%spentChunkLen])
	}
	return out
}
