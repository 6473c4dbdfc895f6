//go:build linux && release

package deploy

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

// actionlint is not a tool in a go.mod, because it needs an older YAML library than the other
// tools.
const actionlint = "github.com/rhysd/actionlint/cmd/actionlint@v1.7.12"

// TestActionlint checks the workflows, and the action's metadata against the manual's example.
func TestActionlint(t *testing.T) {
	prereq.Tool(t, "shellcheck") // without it, actionlint silently skips the scripts
	repository := t.TempDir()
	for _, dir := range []string{".github", "deploy/github"} {
		if err := os.CopyFS(filepath.Join(repository, dir), os.DirFS(filepath.Join(root, dir))); err != nil {
			t.Fatal(err)
		}
	}
	example := regexp.MustCompile(`doubledutch-lock/doubledutch/deploy/github@\S+`).
		ReplaceAllString(manualExample(t, "## GitHub Actions"), "./deploy/github")
	if err := os.WriteFile(filepath.Join(repository, ".github/workflows/example.yml"), []byte(example), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(filepath.Join(repository, ".git"), 0o700); err != nil {
		t.Fatal(err)
	}
	lint := exec.Command("go", "run", actionlint)
	lint.Dir = repository
	if out, err := lint.CombinedOutput(); err != nil {
		t.Errorf("actionlint: %v\n%s", err, out)
	}
}

func TestNothingIsPublishedAfterAFailedBuild(t *testing.T) {
	var workflow struct {
		Jobs map[string]struct {
			Needs any
			If    string
		}
	}
	parseYAML(t, mustRead(t, root+"/.github/workflows/release.yml"), &workflow)
	delete(workflow.Jobs, "build")
	if len(workflow.Jobs) < 5 {
		t.Errorf("got %d publishing jobs, want one for each of five registries", len(workflow.Jobs))
	}
	// A status function in a condition replaces the implicit success().
	statusFunction := regexp.MustCompile(`always\(|cancelled\(|failure\(`)
	for name, job := range workflow.Jobs {
		list, _ := job.Needs.([]any)
		if job.Needs != "build" && !slices.Contains(list, "build") || statusFunction.MatchString(job.If) {
			t.Errorf("job %s can run although the build failed", name)
		}
	}
}

// dryRun returns what make prints for args without running any recipe.
func dryRun(t *testing.T, args ...string) string {
	t.Helper()
	cmd := exec.Command("make", append([]string{"--dry-run", "--directory", root}, args...)...)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH")} // without the variables of a make that runs this test
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("make %v: %v\n%s", args, err, out)
	}
	return string(out)
}

func TestNightWorkflowRunsEveryPartOfMakeNight(t *testing.T) {
	var workflow struct {
		// PyYAML reads the key "on" as a Boolean.
		On   struct{ Schedule []struct{ Cron string } } `json:"true"`
		Jobs struct {
			Part struct {
				Timeout  int `json:"timeout-minutes"`
				Strategy struct {
					Matrix struct {
						Include []struct{ Part, Packages string }
					}
				}
			}
		}
	}
	parseYAML(t, mustRead(t, root+"/.github/workflows/night.yml"), &workflow)
	if len(workflow.On.Schedule) == 0 {
		t.Error("the workflow has no schedule")
	}
	job := workflow.Jobs.Part
	if job.Timeout <= 0 || job.Timeout > 360 {
		t.Errorf("timeout-minutes is %d, but GitHub's runners end a job after 360", job.Timeout)
	}

	var parts []string
	for _, entry := range job.Strategy.Matrix.Include {
		parts = append(parts, entry.Part)
		installed := strings.Fields(entry.Packages)
		for _, needed := range regexp.MustCompile(`system-packages check ([\w-]+)`).FindAllStringSubmatch(dryRun(t, "night", "NIGHT_PARTS="+entry.Part), -1) {
			if !slices.Contains(installed, needed[1]) {
				t.Errorf("the job for %s does not install the packages of the %s tier", entry.Part, needed[1])
			}
		}
	}
	rule := regexp.MustCompile(`(?m)^night: ([^=\n]+)$`).FindStringSubmatch(dryRun(t, "--print-data-base", "help"))
	if rule == nil {
		t.Fatal("make night has no prerequisites")
	}
	if want := strings.Fields(rule[1]); !slices.Equal(parts, want) {
		t.Errorf("the workflow has jobs for\n%v, but make night runs\n%v", parts, want)
	}
}
