package document

import (
	"errors"
	"fmt"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

// Test runs the blocks that follow mark in a repository file, in order, each as a subtest. It skips
// blocks whose tools are missing. least is the minimum number of blocks per language, which catches
// a marker that was removed by accident.
func Test(t *testing.T, r *Runner, path, mark string, least map[string]int) {
	t.Helper()
	blocks, err := Read(path, mark)
	if err != nil {
		t.Fatal(err)
	}
	count := map[string]int{}
	for _, b := range blocks {
		count[b.Language]++
	}
	for language, n := range least {
		if count[language] < n {
			t.Fatalf("got %d runnable %s blocks, want at least %d", count[language], language, n)
		}
	}
	for _, b := range blocks {
		t.Run(fmt.Sprintf("line_%d", b.Line), func(t *testing.T) {
			err := r.Run(&b)
			switch {
			case errors.Is(err, ErrSkip):
				prereq.Missing(t, err)
			case err != nil:
				t.Error(err)
			}
		})
	}
}
