package spent

import (
	"errors"
	"fmt"
)

// Check verifies the indexes, that the broken keys are a subsequence of the spent keys, and that
// their causes take at most maxText bytes.
func (s *Keys) Check(maxText uint64) error {
	broken := &s.broken
	text := uint64(0)
	i := 0
	for _, item := range broken.list {
		text += item.TextBytes()
		for i < s.n && *s.at(i) != (entry{item.key, item.at}) {
			i++
		}
		switch {
		case broken.index[item.key] != item.Cause:
			return errors.New("a broken key is not in the index")
		case i == s.n:
			return errors.New("a broken key is not spent, or has another time")
		}
		i++
	}

	switch {
	case s.n != s.index.n:
		return fmt.Errorf("%d spent keys, %d in the index", s.n, s.index.n)
	case len(broken.index) != len(broken.list) || text != broken.text:
		return fmt.Errorf("%d broken keys, %d in the index", len(broken.list), len(broken.index))
	case broken.text > maxText:
		return fmt.Errorf("%d bytes of reasons are too many", broken.text)
	}
	return nil
}
