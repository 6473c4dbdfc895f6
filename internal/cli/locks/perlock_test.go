package locks

import (
	"maps"
	"testing"

	"github.com/alecthomas/kong"
)

func TestPerLockFlagAccumulatesOccurrences(t *testing.T) {
	var flag perLockCount
	for _, value := range []string{"3", "a=1,b=2", "a=010"} {
		if err := flag.Decode(&kong.DecodeContext{Scan: kong.Scan(value)}); err != nil {
			t.Fatalf("%s: %v", value, err)
		}
	}
	if want := (map[string]permitCount{"": 3, "a": 10, "b": 2}); !maps.Equal(flag.byName, want) {
		t.Errorf("got %v, want %v", flag.byName, want)
	}
}
