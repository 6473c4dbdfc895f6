//go:build linux && compat

package compat

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
	"github.com/doubledutch-lock/doubledutch/test/support/releases"
)

// A tree is a version of the repository with its server binary.
type tree struct {
	name   string // a git revision, or "current"
	root   string
	binary string
}

var previous, current tree

func TestMain(m *testing.M) { os.Exit(harness.Main(m, prepare)) }

// prepare exports the previous release into dir and builds both binaries.
func prepare(dir string) error {
	root, err := filepath.Abs("../..")
	if err != nil {
		return err
	}
	current = tree{name: "current", root: root, binary: filepath.Join(dir, "current", "doubledutch")}

	if previous, err = buildRelease(releases.Previous, dir); err != nil {
		return err
	}

	if err := os.Mkdir(filepath.Dir(current.binary), 0o700); err != nil {
		return err
	}
	return harness.Build(current.binary)
}

// buildRelease exports a git revision into dir, and builds its server there.
func buildRelease(revision, dir string) (tree, error) {
	release := tree{
		name:   revision,
		root:   filepath.Join(dir, "src"),
		binary: filepath.Join(dir, revision, "doubledutch"),
	}
	if err := exportRelease(revision, release.root); err != nil {
		return tree{}, err
	}

	_, err := run(release.root, "go", "build", "-o", release.binary, "./cmd/doubledutch")
	return release, err
}

// exportRelease writes the files of a git revision to the new directory dir, ready to build.
func exportRelease(revision, dir string) error {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	archive := dir + ".tar"
	if _, err := run(current.root, "git", "archive", "--output", archive, revision); err != nil {
		return fmt.Errorf("%w\nIn a shallow clone, run: git fetch --unshallow", err)
	}
	_, err := run(dir, "tar", "-xf", archive)
	return err
}

// serve starts a server of the tree that listens on address, and waits until it is ready.
func (tr tree) serve(t *testing.T, address string, flags ...string) {
	t.Helper()
	n := newNode(t, "server", address)
	n.flags = flags
	group{n}.start(t, tr)
	group{n}.awaitReady(t)
}

// run runs a command in dir and returns its standard output.
func run(dir string, argv ...string) (string, error) {
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Dir = dir
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%v: %w\n%s%s", argv, err, out, &stderr)
	}
	return string(out), nil
}

func mustRun(t *testing.T, dir string, argv ...string) string {
	t.Helper()
	out, err := run(dir, argv...)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// A surface lists a public interface as one line per fact that applications may rely on.
type surface map[string]bool

func (s surface) add(format string, args ...any) { s[fmt.Sprintf(format, args...)] = true }

// requireSuperset fails for each fact of the previous release that the current tree lacks, unless
// that is deliberate. It also fails if fewer than atLeast facts were extracted, which means that the
// extraction is broken.
func requireSuperset(t *testing.T, atLeast int, extract func(*testing.T, tree) surface) {
	t.Helper()
	before, after := extract(t, previous), extract(t, current)
	if len(before) < atLeast {
		t.Fatalf("extracted %d facts from %s, want at least %d", len(before), releases.Previous, atLeast)
	}
	t.Logf("%d facts in %s, %d in the current tree", len(before), releases.Previous, len(after))
	removed := differences{}
	for fact := range before {
		if !after[fact] {
			removed[fact] = ""
		}
	}
	requireDeliberate(t, removed)
}
