//go:build linux && clients

package transactions

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/document"
	"github.com/doubledutch-lock/doubledutch/test/support/drivers"
	"github.com/doubledutch-lock/doubledutch/test/support/harness"
	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

const (
	guide               = "docs/guides/transactions.md"
	frameworksPage      = "docs/clients/frameworks.md"
	languagesPage       = "docs/clients/other-languages.md"
	tasksGuide          = "docs/guides/tasks.md"
	troubleshootingPage = "docs/operate/troubleshooting.md"
)

// A stack is one of the manual's examples, with the application that calls it.
type stack struct {
	sources string // the application's directory in testdata
	blocks  []block
	// build returns the command line of the application whose sources are in dir.
	build func(t *testing.T, dir string) []string
	// cases run in addition to lockCases.
	cases []testCase
}

// A block is a code block of the manual that becomes a file of an application.
type block struct{ page, mark, file string }

var stacks = map[string]stack{
	"django": {
		sources: "python",
		blocks: []block{
			{guide, "django", "with_django/example.py"},
			{guide, "django models", "with_django/models.py"},
		},
		build: pythonModule("with_django"),
		cases: fenceCases,
	},
	"sqlalchemy": {
		sources: "python",
		blocks: []block{
			{guide, "sqlalchemy", "with_sqlalchemy/example.py"},
			{guide, "sqlalchemy models", "with_sqlalchemy/models.py"},
		},
		build: pythonModule("with_sqlalchemy"),
		cases: fenceCases,
	},
	"fastapi": {
		sources: "python",
		blocks: []block{
			{frameworksPage, "fastapi", "with_fastapi/example.py"},
			{guide, "sqlalchemy models", "with_fastapi/models.py"},
		},
		build: pythonModule("with_fastapi"),
	},
	"rails": {
		sources: "rails",
		blocks: []block{
			{languagesPage, "run rails", "example.rb"},
			{languagesPage, "rails check", "check.rb"},
		},
		build: buildRails,
		cases: []testCase{{"a repeated check notices a lost lock", testLossBetweenChecks}},
	},
	"spring": {
		sources: "spring",
		blocks:  []block{{guide, "spring", "CounterService.java"}},
		build:   buildSpring,
		cases:   fenceCases,
	},
	"spring annotation": {
		sources: "spring",
		blocks:  []block{{guide, "spring annotation", "CounterService.java"}},
		build:   buildSpringWithStarter,
		cases:   slices.Concat(fenceCases, commitCases),
	},
	"spring jpa": {
		sources: "spring",
		build:   buildSpringWithJPA,
		cases:   slices.Concat(fenceCases, commitCases),
	},
	"pg": {
		sources: "node",
		blocks:  []block{{guide, "pg", "example.ts"}},
		build:   buildNode,
		cases:   fenceCases,
	},
	"go": {
		sources: "go",
		blocks:  []block{{guide, "go", "example.go"}},
		build:   buildGo,
		cases:   fenceCases,
	},
}

// assemble returns a directory with the application's sources and the manual's code.
func (s stack) assemble(t *testing.T) string {
	dir := t.TempDir()
	must(t, os.CopyFS(dir, os.DirFS(filepath.Join("testdata", s.sources))))

	for _, block := range s.blocks {
		code := printed(t, block.page, block.mark)
		must(t, os.WriteFile(filepath.Join(dir, block.file), []byte(code), 0o600))
	}
	return dir
}

func pythonModule(name string) func(*testing.T, string) []string {
	return func(t *testing.T, dir string) []string {
		python := installed(t, "bin/frameworks/bin/python")
		path := dir + ":" + harness.InRepository("clients/python")
		return []string{"env", "PYTHONPATH=" + path, python, "-B", "-m", name}
	}
}

// buildRails uses the distribution's Ruby, for which tools/system-packages installs the gems.
func buildRails(t *testing.T, dir string) []string {
	return []string{prereq.Tool(t, "/usr/bin/ruby"), dir + "/main.rb"}
}

func buildSpring(t *testing.T, dir string) []string { return compileSpring(t, dir, "Main") }

func buildSpringWithStarter(t *testing.T, dir string) []string {
	return compileWithStarter(t, dir, "Main", springJars)
}

func buildSpringWithJPA(t *testing.T, dir string) []string {
	return compileWithStarter(t, dir, "JpaMain", springJarsWithJPA)
}

func buildNode(t *testing.T, dir string) []string {
	installed(t, "test/manual/transactions/testdata/node/node_modules/pg")
	library := harness.InRepository("clients/typescript/src/node.ts")

	bundle := dir + "/bundle.mjs"
	drivers.BundleTypeScript(t, dir+"/main.mjs", bundle, "--external:pg", "--alias:@doubledutch-lock/client/node="+library)
	return []string{prereq.Tool(t, "node"), bundle}
}

// buildGo builds in the module of the fencing tests, which has the client and a PostgreSQL driver.
func buildGo(t *testing.T, dir string) []string {
	program := dir + "/application"
	run(t, exec.Command("go", "build", "-C", harness.InRepository("test/manual/fencing"),
		"-o", program, dir+"/main.go", dir+"/example.go"))
	return []string{program}
}

// printed returns the page's code block that follows the comment <!-- mark -->.
func printed(t *testing.T, page, mark string) string {
	t.Helper()
	blocks, err := document.Read(page, "<!-- "+mark+" -->")
	must(t, err)
	if len(blocks) != 1 {
		t.Fatalf("%s has %d blocks marked %q, want 1", page, len(blocks), mark)
	}
	return strings.Join(blocks[0].Code, "\n") + "\n"
}

// installed returns the absolute path of a file that make installs in the repository.
func installed(t *testing.T, file string) string {
	t.Helper()
	path := harness.InRepository(file)
	if _, err := os.Stat(path); err != nil {
		prereq.Missing(t, file+" (tools/install frameworks npm-tools)")
	}
	return path
}

// run runs a command that must succeed, and returns its trimmed output.
func run(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	output, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %v\n%s", cmd, err, output)
	}
	return strings.TrimSpace(string(output))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
