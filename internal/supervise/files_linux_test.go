package supervise

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestFilesFallBackToMemory(t *testing.T) {
	unwritable := []string{filepath.Join(t.TempDir(), "missing", "dir")}
	s := createFiles([]File{{Variable: "KEY_FILE", Name: "key", Content: "secret\n", Collect: true}}, unwritable, nil)
	path := strings.TrimPrefix(s.env[0], "KEY_FILE=")
	for range 2 {
		if got, err := os.ReadFile(path); err != nil || string(got) != "secret\n" {
			t.Errorf("reading %s: got %q, %v; want the content", path, got, err)
		}
	}
	if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("stat %s: got %v, %v; want mode 0600", path, info, err)
	}
	if err := os.WriteFile(path, []byte("7"), 0o600); err != nil || string(s.collected()) != "7" {
		t.Errorf("collected %q after a write (%v), want 7", s.collected(), err)
	}
	s.remove()
	if _, err := os.Stat(path); err == nil {
		t.Errorf("%s still exists after remove", path)
	}
}
