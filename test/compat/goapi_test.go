//go:build linux && compat

package compat

import (
	"path/filepath"
	"testing"
)

func TestGoModulesHaveNoIncompatibleChanges(t *testing.T) {
	// "go tool" would ignore GOFLAGS, and compile the standard library again.
	apidiff := filepath.Join(t.TempDir(), "apidiff")
	mustRun(t, current.root, "go", "build", "-modfile=tools/go.mod", "-o", apidiff, "golang.org/x/exp/cmd/apidiff")
	for _, module := range []string{"client", "client/ddtest"} {
		t.Run(module, func(t *testing.T) {
			export := func(tr tree) string {
				file := filepath.Join(t.TempDir(), "api")
				mustRun(t, filepath.Join(tr.root, module), apidiff, "-m", "-w", file,
					"github.com/doubledutch-lock/doubledutch/"+module)
				return file
			}
			if report := mustRun(t, current.root, apidiff, "-m", "-incompatible", export(previous), export(current)); report != "" {
				t.Errorf("incompatible changes since %s:\n%s", previousRelease, report)
			}
		})
	}
}
