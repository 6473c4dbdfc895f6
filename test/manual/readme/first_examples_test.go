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

// The quick start's first two blocks run at the same time. Instead of sleeping, Alice's command ends
// when Bob is in the queue.
func TestQuickStartTerminalsTakeTurns(t *testing.T) {
	t.Parallel()
	blocks, err := document.Read("docs/getting-started/quickstart.md", "<!-- run in a terminal -->")
	if err != nil || len(blocks) != 2 {
		t.Fatalf("the page has %d blocks for terminals, want 2: %v", len(blocks), err)
	}

	const untilBobWaits = `sh -c 'touch held; until doubledutch show report | grep -q "1 waiting"; do sleep 0.05; done'`
	alice := strings.Replace(blocks[0].Code[0], "-- sleep 30", "--reason sleep -- "+untilBobWaits, 1)
	code := []string{alice + " & ALICE=$!", "until [ -e held ]; do kill -0 $ALICE; sleep 0.05; done"}

	// The page pads each wildcard to the width of its column, and has no space after the arrow of
	// an empty line.
	padding := regexp.MustCompile(`… +`)
	for _, line := range blocks[1].Code {
		code = append(code, padding.ReplaceAllString(line, "… ")+" ")
	}
	code = append(code, "wait $ALICE")

	if err := startServer(t).Run(&document.Block{Line: 1, Language: "sh", Code: code}); err != nil {
		t.Error(err)
	}
}
