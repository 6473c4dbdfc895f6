package harness

import (
	"os/exec"
	"testing"
)

// CopySources copies parts of the repository without their build output, and returns the copy's
// root. Building a package there disturbs no other test.
func CopySources(t *testing.T, paths ...string) string {
	t.Helper()
	const script = `git ls-files -z --cached --others --exclude-standard -- "$@" |
		xargs -0 cp --parents --target-directory "$0"`

	dir := t.TempDir()
	cmd := exec.Command("bash", append([]string{"-o", "pipefail", "-c", script, dir}, paths...)...)
	cmd.Dir = InRepository(".")
	if output, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("copying %q: %v\n%s", paths, err, output)
	}
	return dir
}
