//go:build linux && compat

package compat

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestGoModulesHaveNoIncompatibleChanges(t *testing.T) {
	apidiff := strings.TrimSpace(mustRun(t, current.root, "go", "tool", "-modfile=tools/go.mod", "-n", "apidiff"))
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
