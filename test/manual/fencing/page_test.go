package fencing

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const page = "docs/concepts/fencing.md"

var marked = regexp.MustCompile("(?ms)^<!-- ([a-z][^\n]*) -->\n+```[a-z]+\n(.*?)^```$")

// A block is a code block that follows a <!-- mark --> comment in a Markdown page.
type block struct{ mark, text string }

func findBlocks(t *testing.T, path string) []block {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("../../..", path))
	if err != nil {
		t.Fatal(err)
	}
	var found []block
	for _, m := range marked.FindAllStringSubmatch(string(text), -1) {
		found = append(found, block{m[1], m[2]})
	}
	return found
}

// recipe returns the code block with the given mark, so that tests run exactly what is documented.
func recipe(t *testing.T, page, mark string) string {
	t.Helper()
	for _, b := range findBlocks(t, page) {
		if b.mark == mark {
			return b.text
		}
	}
	t.Fatalf("%s has no block %q any more", page, mark)
	return ""
}

// example returns the contents of a file in examples/.
func example(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("../../../examples", file))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// A code block marked "from FILE" must appear verbatim in FILE, where it is compiled and tested.
func TestDocumentedCodeMatchesSource(t *testing.T) {
	for path, least := range map[string]int{page: 1, "docs/guides/testing-your-application.md": 2} {
		shown := 0
		for _, m := range findBlocks(t, path) {
			file, ok := strings.CutPrefix(m.mark, "from ")
			if !ok {
				continue
			}
			shown++
			source, err := os.ReadFile(filepath.Join("../../..", file))
			if err != nil {
				t.Fatal(err)
			}
			if !strings.Contains(string(source), m.text) {
				t.Errorf("%s does not contain the code that %s quotes from it:\n%s", file, path, m.text)
			}
		}
		if shown < least {
			t.Errorf("%s quotes only %d source files", path, shown)
		}
	}
}
