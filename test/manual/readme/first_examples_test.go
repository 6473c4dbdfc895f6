//go:build clients

package readme

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/document"
)

// An interactive zsh passes "#" and the words after it to the command, unless this option is set.
// The other tests cannot notice, because they run the examples as bash scripts.
func TestFirstPagesEnableCommentsInZshBeforeUsingThem(t *testing.T) {
	const advice = "setopt interactive_comments"
	comment := regexp.MustCompile(`.*(?: # |# →).*`)
	for _, path := range []string{"README.md", "docs/README.md", "docs/getting-started/quickstart.md", "tools/site/front.md"} {
		page, err := os.ReadFile(filepath.Join(document.Root, path))
		if err != nil {
			t.Fatal(err)
		}
		before, _, found := strings.Cut(string(page), advice)
		if !found {
			t.Errorf("%s does not advise %q", path, advice)
		} else if line := comment.FindString(before); line != "" {
			t.Errorf("%s has a comment before it advises %q: %s", path, advice, line)
		}
	}
}

func TestFirstRequestsReportAMissingServer(t *testing.T) {
	blocks, err := document.Read("README.md", document.RunMark)
	if err != nil {
		t.Fatal(err)
	}
	r, stop := document.StartStoppable(t, program)
	stop()
	for _, line := range blocks[0].Code {
		const couldNotConnect = "curl: (7)"
		if _, err := r.Execute([]string{line}, "bash"); err == nil || !strings.Contains(err.Error(), couldNotConnect) {
			t.Errorf("%s: got %v, want an error containing %q", line, err, couldNotConnect)
		}
	}
}
