package cmdutil

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestPrintable(t *testing.T) {
	for text, want := range map[string]string{
		"ann ##[error]x":             "ann ## [error]x",
		"###[a]##[b]":                "### [a]## [b]",
		"##vso[task.complete]":       "##vso [task.complete]",
		"#\u200d#[error]":            "#\u200d# [error]",
		" ::add-mask::x":             " : :add-mask::x",
		"a\n::error::\x1b[2J\u009b":  "a\uFFFD::error::\uFFFD[2J\uFFFD",
		"::1 std::vector #[derive]":  "::1 std::vector #[derive]",
		"\U000e0041 \u202e می\u200c": "\uFFFD \uFFFD می\u200c",
	} {
		if got := Printable(text); got != want {
			t.Errorf("Printable(%q) = %q, want %q", text, got, want)
		}
		var encoded strings.Builder
		var decoded []string
		if err := PrintJSON(&encoded, []string{text}); err != nil {
			t.Fatal(err)
		}
		if err := json.Unmarshal([]byte(encoded.String()), &decoded); err != nil || decoded[0] != text {
			t.Errorf("%q became %s: %v", text, &encoded, err)
		}
		for line := range strings.SplitSeq(encoded.String(), "\n") {
			if Printable(line) != line {
				t.Errorf("the JSON line %q is not printable", line)
			}
		}
	}
}
