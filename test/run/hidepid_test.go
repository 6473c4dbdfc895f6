//go:build linux && torture

package run

import "testing"

// Each cell that differs from the table of leftover_test.go fails as a subtest in the log. The row for
// su is skipped, because it needs root.
func TestHidepidChangesNoFate(t *testing.T) {
	runWithHidepid(t, "^TestFateOfEachProcessAtEachEnding$")
}
