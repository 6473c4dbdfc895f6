//go:build linux && compat

package compat

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/releases"
)

// A deliberateBreak excuses differences from the previous release that an upgrade step explains.
type deliberateBreak struct {
	test    string // the full name of the test that finds them
	pattern string // a regular expression for the differences, as that test prints them
	step    string // the bold words with which the step starts in the changelog
}

var deliberateBreaks = []deliberateBreak{}

func TestEachBreakHasAnUpgradeStep(t *testing.T) {
	changelog, err := os.ReadFile(filepath.Join(current.root, "CHANGELOG.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, steps, found := strings.Cut(string(changelog), "\n### Upgrading from "+releases.Previous+"\n")
	if !found {
		t.Fatalf("the changelog has no section on upgrading from %s", releases.Previous)
	}
	steps, _, _ = strings.Cut(steps, "\n## ")

	for _, b := range deliberateBreaks {
		if !strings.Contains(steps, "\n- **"+b.step) {
			t.Errorf("the changelog has no step that starts with %q, which %s needs", b.step, b.test)
		}
	}
}

// differences maps each difference from the previous release to its details, which may be empty.
type differences map[string]string

// requireDeliberate fails for each difference that deliberateBreaks does not list for the test, and
// for each of the test's entries that matches no difference.
func requireDeliberate(t *testing.T, found differences) {
	t.Helper()
	names := slices.Sorted(maps.Keys(found))
	unexplained := slices.Clone(names)
	for _, b := range deliberateBreaks {
		if b.test != t.Name() {
			continue
		}
		matches := regexp.MustCompile(b.pattern).MatchString
		if !slices.ContainsFunc(names, matches) {
			t.Errorf("nothing matches %q: remove it from deliberateBreaks", b.pattern)
		}
		unexplained = slices.DeleteFunc(unexplained, matches)
	}

	for _, name := range unexplained {
		t.Errorf("broken since %s: %s\n%s", releases.Previous, name, found[name])
	}
}
