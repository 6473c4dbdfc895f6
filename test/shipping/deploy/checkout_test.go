//go:build linux && release

package deploy

import (
	"io/fs"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// With the default setting of Git for Windows, a clone must have the same bytes as on Linux, because
// "docker build" and WSL run its scripts.
func TestCheckoutKeepsLineEndingsOnWindows(t *testing.T) {
	checkOut := func(autocrlf string) string {
		dir := t.TempDir()
		git := exec.Command("git", "-C", root, "-c", "core.autocrlf="+autocrlf, "checkout-index", "--all", "--prefix="+dir+"/")
		if out, err := git.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return dir
	}
	linux, windows := checkOut("false"), checkOut("true")
	err := filepath.WalkDir(linux, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		if name := strings.TrimPrefix(path, linux+"/"); mustRead(t, path) != mustRead(t, filepath.Join(windows, name)) {
			t.Fatalf("%s differs on Windows", name)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
