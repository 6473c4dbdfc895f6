package cmdutil

import (
	"strings"
	"testing"
	"unicode/utf8"
)

func TestTablesFitATerminal(t *testing.T) {
	long := "payments/settlement/2026-12-18/europe-west/zurich"
	rows := [][]string{
		{"LOCK", "HOLDER", "MODE", "METADATA"},
		{long, "deploy-pipeline@build-worker-17.example.org", "exclusive", "the nightly settlement of all payments of the day before; see the runbook"},
		{"db", "-", "-", "-"},
	}
	fitting := fit(rows, []int{0, 1, LastColumn}, 80)
	widths := columnWidths(fitting)
	total := columnGap * (len(widths) - 1)
	for _, w := range widths {
		total += w
	}
	if total > 80 {
		t.Errorf("got a width of %d, want at most 80:\n%q", total, fitting)
	}
	var text []string
	for _, cells := range fitting {
		text = append(text, cells[3])
	}
	if got := strings.Join(text, " "); got != "METADATA "+rows[1][3]+" -" {
		t.Errorf("got the last column %q", got)
	}
	if name := fitting[1][0]; !strings.HasPrefix(long, strings.TrimSuffix(name, "…")) || utf8.RuneCountInString(name) < minColumn {
		t.Errorf("got name %q, want a truncated prefix of %q", name, long)
	}
	if rows[1][0] != long {
		t.Error("fit modified its input")
	}
	for _, same := range [][][]string{fit(rows, []int{0}, 0), fit(rows, nil, 80), fit(rows, []int{0, 1, LastColumn}, 1000)} {
		if same[1][0] != long || len(same) != len(rows) {
			t.Errorf("the table was shortened unnecessarily: %q", same)
		}
	}
}

func TestWrap(t *testing.T) {
	for text, want := range map[string]string{
		"":                        "",
		"short":                   "short",
		"one two three four":      "one two|three four",
		"ooooooooooooooooooooone": "oooooooooo|oooooooooo|one",
		"ünï çødë wörds":          "ünï çødë|wörds",
	} {
		if got := strings.Join(wrap(text, 10), "|"); got != want {
			t.Errorf("%q was wrapped to %q, want %q", text, got, want)
		}
	}
}
