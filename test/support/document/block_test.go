package document

import (
	"strings"
	"testing"
)

func TestFindBlocks(t *testing.T) {
	text := strings.Join([]string{
		"```sh", "not run", "```", RunMark, "```sh", "echo 1  # → 1  (one)", "```", "text", RunMark, "", "```python", "```",
	}, "\n")
	blocks, err := Find(text, RunMark)
	if err != nil || len(blocks) != 2 || blocks[0].Line != 6 || blocks[1].Language != "python" {
		t.Fatalf("got %+v, %v", blocks, err)
	}
	if p := blocks[0].expectations(); len(p) != 1 || len(p[0].want) != 1 || p[0].want[0] != "1" {
		t.Errorf("got expectations %+v", p)
	}
	for _, broken := range []string{RunMark, RunMark + "\ntext", RunMark + "\n```sh\necho"} {
		if _, err := Find(broken, RunMark); err == nil {
			t.Errorf("Find(%q) succeeded, want an error", broken)
		}
	}
}

func TestMatches(t *testing.T) {
	for name, c := range map[string]struct {
		want, got []string
		matches   bool
	}{
		"the same lines":                     {[]string{"a", "b"}, []string{"a", "b"}, true},
		"a wrong line":                       {[]string{"a", "b"}, []string{"a", "c"}, false},
		"a missing line":                     {[]string{"a", "b"}, []string{"a"}, false},
		"an extra line":                      {[]string{"a"}, []string{"a", "b"}, false},
		"extra text at the start":            {[]string{"true"}, []string{"untrue"}, false},
		"extra text at the end":              {[]string{"1"}, []string{"10"}, false},
		"a wider column":                     {[]string{"TOKEN   SINCE"}, []string{"TOKEN          SINCE"}, true},
		"one column instead of two":          {[]string{"HELD  FOR"}, []string{"HELD FOR"}, false},
		"a wildcard":                         {[]string{"token … granted"}, []string{"token 17 granted"}, true},
		"wrong text after a wildcard":        {[]string{"token … granted"}, []string{"token 17 lost"}, false},
		"a wildcard for two lines":           {[]string{"…"}, []string{"a", "b"}, false},
		"the syntax of a regular expression": {[]string{"a.c"}, []string{"abc"}, false},
	} {
		if got := matches(c.want, c.got); got != c.matches {
			t.Errorf("%s: matches(%q, %q) = %v", name, c.want, c.got, got)
		}
	}
}
