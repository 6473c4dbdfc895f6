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

// The steps that explain several entries.
const (
	stepBreakOwner = "Scripts that pass `break --owner`"
	stepClockReset = "Scripts that reset the cluster's wall clock"
	stepPatience   = "Programs that use the name `patience`"
)

var deliberateBreaks = []deliberateBreak{
	{
		"TestCLIKeepsCommandsFlagsAndDefaults",
		`^((acquire|task claim) --(reason|value)|elect --(metadata|reason)|run --value) `,
		"Scripts and configuration files must use each command's own name for the metadata flag",
	},
	{"TestCLIKeepsCommandsFlagsAndDefaults", `^break --owner `, stepBreakOwner},
	{"TestCLIKeepsCommandsFlagsAndDefaults", `--interface accepts seed$`, "Scripts that pass `bench --interface seed`"},
	{"TestCLIKeepsCommandsFlagsAndDefaults", `^serve --max-(connections|locks|task-memory) .*default`, "Servers that do not set `--max-task-memory`"},

	{"TestOpenAPIKeepsBounds", `^GET /getLock/\S+ response [45]`, "Scripts that read the error messages of `/getLock`"},
	{"TestOpenAPIKeepsOperationsAndFields", `^POST /v1/cluster/calendar`, stepClockReset},
	{"TestMetricsKeepNamesTypesAndLabels", `route="POST /v1/cluster/calendar"`, stepClockReset},

	{"TestGoModulesHaveNoIncompatibleChanges/client", `^\./values\.(Duration|Names|Path): removed`, "Go programs that import `client/values`"},
	{"TestGoModulesHaveNoIncompatibleChanges/client", `^WithPatience: removed`, stepPatience},
	{"TestGoModulesHaveNoIncompatibleChanges/client", `^WithAdaptiveThrottling: removed`, "Go programs that call `WithAdaptiveThrottling`"},
	{"TestPythonClientKeepsItsPublicAPI", ` patience=`, stepPatience},
	{"TestTypeScriptClientKeepsItsPublicAPI", `\.patience `, stepPatience},
	{"TestJavaClientKeepsPublicTypesAndMembers", ` patience\(`, stepPatience},

	// These examples print the fencing tokens 1 and 2.
	{
		"TestPreviousManualRunsOnTheCurrentBuild/shell-Go-Python",
		`troubleshooting.md/line_(35|89)$|^TestQuickStartTerminalsTakeTurns$`,
		"Applications that store fencing tokens in 32 bits",
	},
	{
		"TestPreviousManualRunsOnTheCurrentBuild/shell-Go-Python",
		`troubleshooting.md/line_116$|^TestTranscripts/stuck_lock.sh$`,
		stepBreakOwner,
	},
}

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
