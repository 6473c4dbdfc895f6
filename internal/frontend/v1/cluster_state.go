package v1

import (
	"encoding/hex"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
)

// appendStateHash appends a hash of this node's lock table. Nodes that have applied the same
// entries have the same hash. Hashing blocks the table, so only one request does it at a time. The
// index may lag behind the hash by the entry that is being applied.
func (s *Frontend) appendStateHash(b []byte) []byte {
	s.hashing.Lock()
	defer s.hashing.Unlock()
	var hash [32]byte
	var at uint64
	s.backend.ReadStale(func(t *locktable.Table, index uint64, _ time.Duration) { hash, at = t.Hash(), index })
	b = appendNumber(b, `,"state_hash":{"applied_index":`, at)
	b = append(b, `,"sha256":"`...)
	b = hex.AppendEncode(b, hash[:])
	return append(b, `"}`...)
}
