package spent

import "github.com/doubledutch-lock/doubledutch/internal/locktable/grant"

// brokenKeys records why leases were broken. Each broken key is also a spent key, and is forgotten
// no later. The list is only appended to and trimmed at the front, so a snapshot can read it
// concurrently.
type brokenKeys struct {
	index map[grant.Key]*grant.Cause
	list  []brokenKey // oldest first
	text  uint64
}

type brokenKey struct {
	key grant.Key
	at  grant.Time
	*grant.Cause
}

// AddCause records why the lease of key was broken. The caller must spend key too.
func (s *Keys) AddCause(key grant.Key, at grant.Time, cause *grant.Cause) {
	broken := &s.broken
	if broken.index == nil {
		broken.index = make(map[grant.Key]*grant.Cause)
	}
	broken.index[key] = cause
	broken.list = append(broken.list, brokenKey{key, at, cause})
	broken.text += cause.TextBytes()
}

// forget drops the reason for key, which is the oldest spent key.
func (b *brokenKeys) forget(key grant.Key) {
	if len(b.list) > 0 && b.list[0].key == key {
		b.drop()
	}
}

// PruneCauses drops the oldest causes until they take at most maxText bytes.
func (s *Keys) PruneCauses(maxText uint64) {
	for s.broken.text > maxText {
		s.broken.drop()
	}
}

func (b *brokenKeys) drop() {
	first := b.list[0]
	delete(b.index, first.key)
	b.text -= first.TextBytes()
	b.list = b.list[1:]
	if len(b.list) == 0 {
		*b = brokenKeys{}
	}
}

// Cause returns why the lease of key was broken, or nil.
func (s *Keys) Cause(key grant.Key) *grant.Cause { return s.broken.index[key] }

// NumCauses returns the number of keys that have a cause.
func (s *Keys) NumCauses() int { return len(s.broken.list) }
