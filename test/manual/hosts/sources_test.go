//go:build linux && clients

package hosts

import (
	"path/filepath"
	"testing"
)

// onlyMatch returns the one file that matches a pattern.
func onlyMatch(t *testing.T, pattern string) string {
	t.Helper()

	files, err := filepath.Glob(pattern)
	must(t, err)
	if len(files) != 1 {
		t.Fatalf("%s matches %q, want one file", pattern, files)
	}
	return files[0]
}
