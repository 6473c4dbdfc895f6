//go:build linux && release

package deploy

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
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
