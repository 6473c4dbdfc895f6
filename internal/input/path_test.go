package input

import (
	"os"
	"testing"
)

// TestSharedCases in package cli runs the table of paths that do not exist.
func TestPathThatExistsIsNotExpanded(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.Mkdir("$HOME", 0o700); err != nil {
		t.Fatal(err)
	}

	if got, err := Path("$HOME"); got != "$HOME" || err != nil {
		t.Errorf("got %q, %v; want $HOME", got, err)
	}
}
