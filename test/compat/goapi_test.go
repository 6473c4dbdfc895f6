//go:build linux && compat

package compat

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestGoModulesHaveNoIncompatibleChanges(t *testing.T) {
	t.Parallel()
	// "go tool" would ignore GOFLAGS, and compile the standard library again.
	apidiff := filepath.Join(t.TempDir(), "apidiff")
	mustRun(t, current.root, "go", "build", "-modfile=tools/go.mod", "-o", apidiff, "golang.org/x/exp/cmd/apidiff")
	for _, module := range []string{"client", "client/ddtest"} {
		t.Run(module, func(t *testing.T) {
			before, after := exportAPI(t, apidiff, previous, module), exportAPI(t, apidiff, current, module)
			changes := differences{}
			for line := range strings.Lines(mustRun(t, current.root, apidiff, "-m", "-incompatible", before, after)) {
				changes[strings.TrimSpace(strings.TrimPrefix(line, "- "))] = ""
			}
			requireDeliberate(t, changes)
		})
	}
}

// exportAPI writes the API of the module in dir to a file. In a workspace with the server's module,
// the server's packages come from the build cache. As ddtest's dependency, they would be compiled again.
func exportAPI(t *testing.T, apidiff string, tr tree, dir string) (file string) {
	t.Helper()
	scratch := t.TempDir()
	file, workspace := filepath.Join(scratch, "api"), "GOWORK="+filepath.Join(scratch, "go.work")
	mustRun(t, scratch, "env", workspace, "go", "work", "init", tr.root, filepath.Join(tr.root, dir))
	mustRun(t, tr.root, "env", workspace, apidiff, "-m", "-w", file, "github.com/doubledutch-lock/doubledutch/"+dir)
	return file
}
