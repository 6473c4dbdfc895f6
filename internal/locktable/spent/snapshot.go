package spent

import (
	"errors"
	"math"

	"github.com/doubledutch-lock/doubledutch/internal/command"
	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// Snapshot is a point-in-time view of Keys. Later changes do not affect it.
type Snapshot struct {
	keys    Keys
	written int
}

// Snapshot returns a view of the current keys.
func (s *Keys) Snapshot() Snapshot { return Snapshot{keys: s.clone()} }

// NextKeys returns the number of keys in the next record, or 0 if none are left. build returns the
// record, and may be called while the keys change.
func (s *Snapshot) NextKeys() (n int, build func() *command.SpentRecord) {
	from := s.written
	n = min(recordLen, s.keys.n-from)
	s.written += n
	return n, func() *command.SpentRecord {
		record := &command.SpentRecord{Keys: make([]*command.Spent, 0, n)}
		for i, item := range s.keys.slice(from, n) {
			record.Keys = append(record.Keys, &command.Spent{
				Key:  item.key.Reveal(),
				At:   int64(item.at),
				Mark: uint32(*s.keys.markAt(from + i)),
			})
		}
		return record
	}
}

// NextBroken returns the record of the next broken key, or nil if none are left.
func (s *Snapshot) NextBroken() *command.BrokenRecord {
	list := s.keys.broken.list
	if len(list) == 0 {
		return nil
	}
	broken := list[0]
	s.keys.broken.list = list[1:]
	return &command.BrokenRecord{Key: broken.key.Reveal(), At: int64(broken.at), By: broken.By, Reason: broken.Reason}
}

// RestoreKeys adds the keys of a snapshot record.
func (s *Keys) RestoreKeys(record *command.SpentRecord) error {
	if n := len(record.GetKeys()); n == 0 || n > recordLen || s.n%recordLen != 0 {
		return errors.New("a record of spent keys has the wrong size")
	}

	for _, item := range record.GetKeys() {
		key, ok := grant.ParseKey(item.GetKey())
		if !ok || s.Has(key) || item.GetMark() > math.MaxUint16 {
			return errors.New("a spent key is malformed or duplicated")
		}
		s.Add(key, grant.Time(item.GetAt()), Mark(item.GetMark()))
	}
	return nil
}

// RestoreBroken adds the cause in a snapshot record.
func (s *Keys) RestoreBroken(record *command.BrokenRecord) error {
	key, ok := grant.ParseKey(record.GetKey())
	if !ok || s.Cause(key) != nil {
		return errors.New("a broken key is malformed or duplicated")
	}

	cause := &grant.Cause{By: record.GetBy(), Reason: record.GetReason()}
	if n := s.NumCauses(); n > 0 && *s.broken.list[n-1].Cause == *cause {
		cause = s.broken.list[n-1].Cause // leases that were broken together share one
	}
	s.AddCause(key, grant.Time(record.GetAt()), cause)
	return nil
}
