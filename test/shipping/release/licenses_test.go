//go:build linux && release

package release_test

import (
	"debug/buildinfo"
	"fmt"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
)

func TestNoticesNameTheSourceOfEveryLinkedModule(t *testing.T) {
	t.Parallel()
	binary, err := buildinfo.ReadFile(harness.Binary(t))
	if err != nil {
		t.Fatal(err)
	}
	if len(binary.Deps) == 0 {
		t.Fatal("the binary lists no modules")
	}

	notices := t.TempDir()
	shell(t, root, []string{"NOTICES=" + notices}, `sh tools/licenses.sh "$NOTICES"`)
	sources := read(t, notices, "SOURCES")
	for _, dep := range binary.Deps {
		if dep.Path == module+"/client" {
			continue
		}
		line := fmt.Sprintf("\n%[1]s %[2]s https://pkg.go.dev/%[1]s@%[2]s\n", dep.Path, dep.Version)
		if count := strings.Count(sources, line); count != 1 {
			t.Errorf("SOURCES has %q %d times, want once", line, count)
		}
	}
}
