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

// AddCause records why the lease of k was broken. The caller must spend k too.
func (s *Keys) AddCause(k grant.Key, at grant.Time, o *grant.Cause) {
	b := &s.broken
	if b.index == nil {
		b.index = make(map[grant.Key]*grant.Cause)
	}
	b.index[k] = o
	b.list = append(b.list, brokenKey{k, at, o})
	b.text += o.TextBytes()
}

// forget drops the reason for k, which is the oldest spent key.
func (b *brokenKeys) forget(k grant.Key) {
	if len(b.list) > 0 && b.list[0].key == k {
		b.drop()
	}
}

// PruneCauses drops the oldest causes until they take at most text bytes.
func (s *Keys) PruneCauses(text uint64) {
	for s.broken.text > text {
		s.broken.drop()
	}
}

func (b *brokenKeys) drop() {
	first := b.list[0]
	delete(b.index, first.key)
	b.text -= first.TextBytes()
	if b.list = b.list[1:]; len(b.list) == 0 {
		*b = brokenKeys{}
	}
}

// Cause returns why the lease of k was broken, or nil.
func (s *Keys) Cause(k grant.Key) *grant.Cause { return s.broken.index[k] }

// Causes returns the number of keys that have a cause.
func (s *Keys) Causes() int { return len(s.broken.list) }
