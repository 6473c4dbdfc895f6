//go:build linux && compat

package compat

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/releases"
)

// The examples stand for programs whose authors have upgraded both the server and the library.
func TestPreviousManualRunsOnTheCurrentBuild(t *testing.T) {
	root := currentTreeWithPreviousManual(t)
	for _, runner := range []struct{ name, pkg, tests string }{
		{"shell-Go-Python", "./test/manual/readme", "^Test(DocumentedExamples|Example|Transcripts|QuickStart)"},
		{"TypeScript", "./test/clients/typescript", "^TestTypeScriptClient$/install: from a tarball"},
		{"Java", "./test/clients/java", "^TestJavaClient$/ManualTest"},
	} {
		t.Run(runner.name, func(t *testing.T) { requireGoTestsPass(t, root, runner.pkg, runner.tests) })
	}
}

// The scenarios stand for programs that still use the previous libraries.
func TestPreviousLibrariesWorkWithTheCurrentServer(t *testing.T) {
	installNodeModules(t, previous.root)
	requireGoTestsPass(t, previous.root, "./test/clients/conformance", "^TestConformance$/^(go|python-.*|typescript|java)$")
}

// previousManual is the manual, its example programs, and the tests that list their runnable blocks.
const previousManual = "README.md docs examples tools/site/front.md test/manual/readme"

// currentTreeWithPreviousManual returns a copy of the working tree that has the previous manual.
func currentTreeWithPreviousManual(t *testing.T) (root string) {
	t.Helper()
	root = t.TempDir()
	mustRun(t, current.root, "bash", "-euo", "pipefail", "-c", `
		git ls-files -z --cached --others --exclude-standard | tar -c --null --ignore-failed-read -T - | tar -x -C "$0"
		(cd "$0" && rm -r $2)
		git archive "$1" $2 | tar -x -C "$0"
		git init --quiet "$0" # the Java tests list their sources with git
		mkdir -p bin
		ln -s "$PWD/bin" "$0/bin" # and keep their Maven repository in bin`,
		root, releases.Previous, previousManual)
	installNodeModules(t, root)
	return root
}

// installNodeModules installs the TypeScript client's build tools in a tree, unless it has them.
func installNodeModules(t *testing.T, root string) {
	t.Helper()
	dir := filepath.Join(root, "clients/typescript")
	if _, err := os.Stat(filepath.Join(dir, "node_modules/typescript")); err != nil {
		mustRun(t, dir, "npm", "ci", "--ignore-scripts", "--no-audit", "--no-fund", "--loglevel=error")
	}
}
