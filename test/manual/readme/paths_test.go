//go:build clients

package readme

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/document"
)

// releasedPaths are the pages that the alerts, deployment files and packages of earlier releases
// name. Users keep their copies of those files.
var releasedPaths = []string{
	"docs/clients/python.md", "docs/guides/deployments.md", "docs/operate/cluster.md", "docs/operate/kubernetes.md",
	"docs/operate/membership.md", "docs/operate/server.md", "docs/operate/tls.md",
}

func TestPagesThatFilesNameExist(t *testing.T) {
	grep := exec.CommandContext(t.Context(), "git", "grep", "-ohE", `docs/[A-Za-z0-9/-]+\.md`, "--", ":!*.md", ":!test/compat")
	grep.Dir = document.Root
	named, err := grep.Output()
	if err != nil {
		t.Fatal(err)
	}
	for _, path := range append(strings.Fields(string(named)), releasedPaths...) {
		if _, err := os.Stat(filepath.Join(document.Root, path)); err != nil {
			t.Errorf("%s is named outside the manual, but does not exist", path)
		}
	}
}

// The command parses without --yes too, but then fails in a test, which has no terminal.
func TestInlineBreakWorksWithoutATerminal(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile(filepath.Join(document.Root, "docs/guides/testing-your-application.md"))
	if err != nil {
		t.Fatal(err)
	}
	command := regexp.MustCompile("`(doubledutch break NAME[^`]*)`").FindSubmatch(page)
	if command == nil {
		t.Fatal("the page has no break command")
	}

	before, after, namesServer := strings.Cut(string(command[1]), "--server ADDRESS")
	if !namesServer {
		t.Fatalf("%s names no server, so it could break a lock on a shared one", command[1])
	}

	code := []string{
		"doubledutch acquire NAME >/dev/null",
		before + `--server "$DOUBLEDUTCH_SERVER"` + after + " 2>/dev/null | tail -1 # → broke the lease on …",
	}
	if err := startServer(t).Run(&document.Block{Line: 1, Language: "sh", Code: code}); err != nil {
		t.Error(err)
	}
}
