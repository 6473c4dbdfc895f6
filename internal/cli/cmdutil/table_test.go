package cmdutil

import (
	"reflect"
	"strings"
	"testing"
)

func TestOnlyTheLastColumnGivesWayToATerminal(t *testing.T) {
	const name = "payments/settlement/zurich"
	rows := [][]string{{"LOCK", "METADATA"}, {name, "the nightly settlement"}}
	wrapped := [][]string{rows[0], {name, "the nightly"}, {"", "settlement"}}
	for width, want := range map[int][][]string{0: rows, 20: rows, 39: rows, 40: wrapped, 49: wrapped, 50: rows} {
		if got := fit(rows, width); !reflect.DeepEqual(got, want) {
			t.Errorf("at a width of %d, got %q, want %q", width, got, want)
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
