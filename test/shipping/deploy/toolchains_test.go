//go:build linux && release

package deploy

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

// The actions that set up the toolchains which tools/system-packages cannot install.
const (
	toolchainsAction = "./.github/actions/toolchains"
	pythonAction     = "actions/setup-python@"
	rustAction       = "dtolnay/rust-toolchain@"
)

// neededToolchains returns the toolchains that the tiers need, such as "JDK 25".
func neededToolchains(t *testing.T, tiers ...string) []string {
	t.Helper()
	// With only the tools that it runs itself on its PATH, tools/system-packages names all others.
	path := t.TempDir()
	for _, tool := range []string{"bash", "sort", "xargs", "echo"} {
		if err := os.Symlink(prereq.Tool(t, tool), filepath.Join(path, tool)); err != nil {
			t.Fatal(err)
		}
	}
	check := exec.Command(root+"/tools/system-packages", append([]string{"check"}, tiers...)...)
	check.Env = []string{"PATH=" + path}
	output, _ := check.CombinedOutput() // fails if anything is missing

	var names []string
	for line := range strings.Lines(string(output)) {
		if strings.HasPrefix(line, "  ") {
			names = append(names, strings.TrimSpace(line))
		}
	}
	return names
}

// toolchains returns the toolchains that the job has for one value of its matrix. A step with a
// condition counts if the condition quotes that value.
func (j workflowJob) toolchains(t *testing.T, matrixValue string) map[string]bool {
	t.Helper()
	has := map[string]bool{}
	if tag, isPython := strings.CutPrefix(j.Container.Image, "python:"); isPython {
		version, _, _ := strings.Cut(tag, "-")
		has["Python "+version] = true
	}

	quoted := regexp.MustCompile(`['"]` + regexp.QuoteMeta(matrixValue) + `['"]`)
	for _, step := range j.Steps {
		if step.If != "" && !quoted.MatchString(step.If) {
			continue
		}
		switch {
		case strings.HasPrefix(step.Uses, pythonAction):
			version := mustRead(t, fmt.Sprint(root, "/", step.With["python-version-file"]))
			has["Python "+strings.TrimSpace(version)] = true
		case strings.HasPrefix(step.Uses, rustAction):
			has[fmt.Sprint("Rust ", step.With["toolchain"])] = true
		case step.Uses == toolchainsAction:
			for _, name := range toolchainsOfAction(t) {
				has[name] = true
			}
		}
	}
	return has
}

func toolchainsOfAction(t *testing.T) []string {
	t.Helper()
	var action struct{ Runs workflowJob }
	parseYAML(t, mustRead(t, filepath.Join(root, toolchainsAction, "action.yml")), &action)
	maven, _, _ := strings.CutLast(action.Runs.step(t, `cd "$RUNNER_TEMP"`).Env["VERSION"], ".")
	return []string{
		fmt.Sprint("Node.js ", action.Runs.step(t, "actions/setup-node@").With["node-version"]),
		fmt.Sprint("JDK ", action.Runs.step(t, "actions/setup-java@").With["java-version"]),
		"Maven " + maven,
	}
}

func TestWorkflowsInstallWhatDebianLacks(t *testing.T) {
	if needed := neededToolchains(t, "clients-full"); len(needed) != 5 {
		t.Fatalf("the clients tier needs %q, want Python, Node.js, a JDK, Maven and Rust", needed)
	}
	check := func(workflow, job, matrixValue string, tiers ...string) {
		has := workflowJobs(t, workflow)[job].toolchains(t, matrixValue)
		for _, name := range neededToolchains(t, tiers...) {
			if !has[name] {
				t.Errorf("%s, job %s: %v needs %s, but the job has %v", workflow, job, tiers, name, has)
			}
		}
	}

	for _, tier := range workflowJobs(t, "test")["tier"].Strategy.Matrix.Tier {
		check("test", "tier", tier, tier+"-full")
	}
	for _, part := range workflowJobs(t, "night")["part"].Strategy.Matrix.Include {
		if part.Packages != "" {
			check("night", "part", part.Packages, strings.Fields(part.Packages)...)
		}
	}
	check("site", "build", "", "site")
	check("release", "build", "", "site") // it builds the clients' packages with the same tools
}
