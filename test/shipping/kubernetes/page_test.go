package kubernetes

import (
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

const page = "../../../docs/operate/kubernetes.md"

// namedBlock matches a code block after a line such as <!-- kubernetes: install -->.
var namedBlock = regexp.MustCompile("(?s)<!-- kubernetes: ([a-z-]+) -->\n```sh\n(.*?)```")

// readPage returns the page's named code blocks, and the number of all its code blocks.
func readPage(t *testing.T) (named map[string]string, all int) {
	t.Helper()
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	named = map[string]string{}
	for _, match := range namedBlock.FindAllStringSubmatch(string(text), -1) {
		named[match[1]] = match[2]
	}
	return named, strings.Count(string(text), "```") / 2
}

// This test needs no cluster, so a new code block that nothing runs fails "make test".
func TestEveryCodeBlockOfThePageIsRun(t *testing.T) {
	named, all := readPage(t)
	if len(named) != all {
		t.Errorf("%d of %d code blocks have a name of their own", len(named), all)
	}
	files, err := filepath.Glob("*_test.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for name := range named {
			if strings.Contains(string(source), ".follow(t, "+strconv.Quote(name)+")") {
				delete(named, name)
			}
		}
	}
	for name := range named {
		t.Errorf("no test runs the code block %s", name)
	}
}
