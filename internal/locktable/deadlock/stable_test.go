package deadlock

import (
	"crypto/sha256"
	"fmt"
	"testing"

	"github.com/doubledutch-lock/doubledutch/internal/locktable/grant"
)

// Every release must give the same answer to a request, report the same one of several shortest
// cycles, and give up at the same point. Otherwise the nodes of a mixed cluster would diverge. The
// released logs are too small for a search to give up, so this test also hashes the number of visits.
//
// An intended change needs a new cluster version, and must keep these hashes for the older ones. To
// find the search that differs, print the trace before and after the change.
func TestSearchesAreStable(t *testing.T) {
	for _, c := range []struct {
		name          string
		long          bool
		scenes, steps int
		// leases is the size of the first session. It shrinks by one from each scene to the next.
		leases int
		want   string
	}{
		{name: "small tables", scenes: 200, steps: 80, want: "08467766ee61177f"},
		{name: "many small tables", long: true, scenes: 5000, steps: 80, want: "88305c1e09ee48fe"},
		{name: "a session is too large for the cheap test", scenes: 4, steps: 80, leases: 66, want: "2c9e1112cfca4aa3"},
		{name: "a session uses up most visits", long: true, scenes: 40, steps: 200, leases: 32768, want: "b45c968fa38300d0"},
	} {
		t.Run(c.name, func(t *testing.T) {
			if c.long && testing.Short() {
				t.Skip("long test")
			}
			trace := sha256.New()
			for i := range c.scenes {
				s := newScene(int64(i), trace)
				s.enlargeSession(max(0, c.leases-i))
				for range c.steps {
					s.step()
				}
				if err := s.table.Check(nil, nil, func(*grant.Lock) {}); err != nil {
					t.Fatalf("scene %d: %v", i, err)
				}
			}
			if got := fmt.Sprintf("%x", trace.Sum(nil)[:8]); got != c.want {
				t.Errorf("got the hash %s, want %s", got, c.want)
			}
		})
	}
}
