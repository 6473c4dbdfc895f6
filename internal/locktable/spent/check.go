package spent

import (
	"errors"
	"fmt"
)

// Check verifies the indexes, that the broken keys are a subsequence of the spent keys, and that
// their causes take at most maxText bytes.
func (s *Keys) Check(maxText uint64) error {
	b := &s.broken
	text, i := uint64(0), 0
	for _, k := range b.list {
		text += k.TextBytes()
		for i < s.n && *s.at(i) != (entry{k.key, k.at}) {
			i++
		}
		switch {
		case b.index[k.key] != k.Cause:
			return errors.New("a broken key is not in the index")
		case i == s.n:
			return errors.New("a broken key is not spent, or has another time")
		}
		i++
	}
	switch {
	case s.n != s.index.n:
		return fmt.Errorf("%d spent keys, %d in the index", s.n, s.index.n)
	case len(b.index) != len(b.list) || text != b.text:
		return fmt.Errorf("%d broken keys, %d in the index", len(b.list), len(b.index))
	case b.text > maxText:
		return fmt.Errorf("%d bytes of reasons are too many", b.text)
	}
	return nil
}
