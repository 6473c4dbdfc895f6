package membership

import (
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/internal/command"
)

func TestCompareChecksums(t *testing.T) {
	// A word has one member's checksums after the entries 1, 2, …, with "-" for none. The members are
	// called A, B, …, and A is this node.
	for name, c := range map[string]struct {
		checksums, disagreeing string
		compared               uint64
	}{
		"all agree":                    {"ab ab ab", "", 2},
		"one differs":                  {"ab ab ax", "C", 2},
		"all differ":                   {"a b c", "ABC", 1},
		"two of five differ":           {"a x a x a", "BD", 1},
		"a tie":                        {"a a x x", "ABCD", 1},
		"one abstains, and two agree":  {"ab -- ab", "", 2},
		"one abstains, and two differ": {"ab -- ax", "AC", 2},
		"this node abstains":           {"- a a", "", 0},
		"no common entry":              {"a-- -b- --c", "", 0},
		"a cluster of one":             {"ab", "", 0},
		"one is still hashing":         {"ab a- xy", "C", 2},
		"one that lags hides nothing":  {"abc a-- abx", "AC", 3},
		"the difference has gone":      {"ab ab xb", "C", 2},
	} {
		var members []Status
		for i, word := range strings.Fields(c.checksums) {
			m := Status{Name: string(rune('A' + i)), Self: i == 0}
			for j, sum := range []byte(word) {
				if sum != '-' {
					m.checksums = append(m.checksums, &command.Checksum{Index: uint64(j + 1), Sha256: []byte{sum}})
				}
			}
			members = append(members, m)
		}
		compared, disagreeing := compareChecksums(members), ""
		for _, m := range members {
			if m.Diverged {
				disagreeing += m.Name
			}
		}
		if disagreeing != c.disagreeing || compared != c.compared {
			t.Errorf("%s: got %q up to entry %d, want %q up to entry %d", name, disagreeing, compared, c.disagreeing, c.compared)
		}
	}
}
