package node_test

import (
	"testing"

	"github.com/doubledutch-lock/doubledutch/internal/locktable"
	"github.com/doubledutch-lock/doubledutch/internal/node"
)

func TestNewKeyIsValidUniqueAndUniform(t *testing.T) {
	seen := make(map[string]bool)
	counts := make(map[rune]int)
	for range 20_000 {
		k := node.NewKey()
		if _, ok := locktable.ParseKey(k); !ok || seen[k] {
			t.Fatalf("got key %q", k)
		}
		seen[k] = true
		for _, r := range k {
			counts[r]++
		}
	}
	// Of 640,000 characters, 10,323 of each are expected. Six standard deviations are about 600.
	for r, n := range counts {
		if n < 9700 || n > 10950 {
			t.Errorf("character %c came %d times", r, n)
		}
	}
	if len(counts) != 62 {
		t.Errorf("got %d characters in use", len(counts))
	}
}
