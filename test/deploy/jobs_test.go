//go:build release

package deploy

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestJobsKeepTheirVariables: what the parts for GitHub and GitLab set in a user's job must not have a name that the job may use itself.
func TestJobsKeepTheirVariables(t *testing.T) {
	variable := regexp.MustCompile(`(?m)^ +([A-Z][A-Z_]+): `)
	for _, file := range []string{"github/action.yml", "gitlab.yml"} {
		text, err := os.ReadFile(filepath.Join("../../deploy", file))
		if err != nil {
			t.Fatal(err)
		}
		found := variable.FindAllStringSubmatch(string(text), -1)
		if len(found) == 0 {
			t.Errorf("%s sets no variables", file)
		}
		for _, f := range found {
			if !strings.HasPrefix(f[1], "DOUBLEDUTCH_") && !strings.HasPrefix(f[1], "WITH_LOCK_") {
				t.Errorf("%s sets %s", file, f[1])
			}
		}
	}
}
