//go:build clients

package readme

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"unicode"
)

var (
	link    = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	heading = regexp.MustCompile(`(?m)^#+ (.*)$`)
)

// anchors returns the anchors that GitHub generates for a page's headings.
func anchors(text string) map[string]bool {
	found := map[string]bool{}
	for _, h := range heading.FindAllStringSubmatch(text, -1) {
		name := strings.Map(func(r rune) rune {
			switch {
			case r == ' ':
				return '-'
			case unicode.IsLetter(r), unicode.IsDigit(r), r == '-', r == '_':
				return unicode.ToLower(r)
			}
			return -1
		}, h[1])
		found[name] = true
	}
	return found
}

// TestLinks checks the target and the anchor of every relative link in the Markdown files.
func TestLinks(t *testing.T) {
	const root = "../../.."
	var pages []string
	for _, pattern := range []string{"*.md", "docs/*.md", "docs/*/*.md", "clients/*/*.md", "test/*.md", "test/*/*.md", "test/*/*/*.md", "bench/*.md", "examples/*/*.md", "tools/site/front.md"} {
		found, err := filepath.Glob(filepath.Join(root, pattern))
		if err != nil {
			t.Fatal(err)
		}
		pages = append(pages, found...)
	}
	followed := 0
	for _, page := range pages {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range link.FindAllStringSubmatch(string(text), -1) {
			path, anchor, _ := strings.Cut(m[1], "#")
			if strings.Contains(path, ":") {
				continue // an external link
			}
			target := page
			if path != "" {
				target = filepath.Join(filepath.Dir(page), path)
			}
			followed++
			there, err := os.Stat(target)
			if err != nil {
				t.Errorf("%s: the target of %s does not exist", page, m[1])
				continue
			}
			if anchor == "" || there.IsDir() {
				continue
			}
			to, err := os.ReadFile(target)
			if err != nil {
				t.Fatal(err)
			}
			if !anchors(string(to))[anchor] {
				t.Errorf("%s: %s has no heading for %s", page, target, m[1])
			}
		}
	}
	if followed < 30 {
		t.Fatalf("checked only %d links, want at least 30", followed)
	}
}
