package harness

import (
	"os"
	"path/filepath"
)

// InRepository returns the absolute form of a path that is relative to the repository's root. It
// panics if the working directory is outside the repository.
func InRepository(path string) string {
	dir, err := os.Getwd()
	for ; err == nil && dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "cmd/doubledutch/main.go")); err == nil {
			return filepath.Join(dir, path)
		}
	}
	panic("the working directory is outside the repository")
}
