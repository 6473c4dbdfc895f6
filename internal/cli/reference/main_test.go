package main

import (
	"os"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/internal/cli"
)

func TestPageIsCurrent(t *testing.T) {
	page, err := os.ReadFile(pagePath)
	if err != nil {
		t.Fatal(err)
	}
	current, err := regenerate(string(page))
	if err != nil {
		t.Fatal(err)
	}
	if current != string(page) {
		t.Error("docs/reference/cli.md is out of date; run go generate ./internal/cli/reference")
	}
}

func TestOnlyTheMarkedPartsAreReplaced(t *testing.T) {
	const codes, list = "<!-- generated: exit codes -->\nOLD TEXT\n<!-- end -->\n", "<!-- generated: commands -->\nOLD TEXT\n<!-- end -->\n"
	got, err := regenerate("first\n" + codes + "second\n" + list + "third\n")
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"first\n", "| 0 | success |", "second\n", "### `serve`", "third\n"} {
		if !strings.Contains(got, want) {
			t.Errorf("the page lacks %q", want)
		}
	}
	if strings.Contains(got, "OLD TEXT") {
		t.Error("the page still has the previous text")
	}
	if _, err := regenerate(codes); err == nil {
		t.Error("a page without a place for the commands was accepted")
	}
}

func TestEveryFlagIsListedUnderItsCommand(t *testing.T) {
	app := cli.Grammar()
	page := commands(app)
	common, _, _ := strings.Cut(page, "\n### `")
	for _, command := range app.Leaves(true) {
		_, section, found := strings.Cut(page, "### `"+command.Path()+"`\n")
		if !found {
			t.Errorf("%s has no section", command.Path())
		}
		section, _, _ = strings.Cut(section, "\n### ")
		if strings.Contains(section, "(#common-flags)") {
			section += common
		}
		for _, f := range command.Flags {
			if !hasRow(section, f.Name) {
				t.Errorf("the section of %s has no row for --%s", command.Path(), f.Name)
			}
		}
	}
}

func hasRow(section, flag string) bool {
	for row := range strings.Lines(section) {
		cell, _, _ := strings.Cut(row, " | ")
		if strings.HasPrefix(cell, "| `") && (strings.Contains(cell, "--"+flag+"`") || strings.Contains(cell, "--"+flag+"=")) {
			return true
		}
	}
	return false
}

func TestRowsShowDefaultsAndEnvironmentVariables(t *testing.T) {
	page := commands(cli.Grammar())
	for _, want := range []string{
		"| `--hang-timeout=DURATION`<br>`DOUBLEDUTCH_HANG_TIMEOUT` | 10s | Disk stall timeout",
		"| `--grace=DURATION`<br>`DOUBLEDUTCH_GRACE` | a sixth of `--ttl` |", // only the help has it
		"`DOUBLEDUTCH_ON_LOST` | kill |",                                     // only the grammar has it
		"| `-n, --nonblock`<br>`DOUBLEDUTCH_NONBLOCK` | off |",
		"`DOUBLEDUTCH_REASON` | required |",
	} {
		if !strings.Contains(page, want) {
			t.Errorf("the reference lacks %q", want)
		}
	}
}

func TestHelpTextIsNotTakenForMarkdown(t *testing.T) {
	got := inline("Use lock:* or <name> | --json.")
	if want := "Use lock:\\* or &lt;name> \\| `--json`."; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestSectionsHaveTheLongHelp(t *testing.T) {
	page := commands(cli.Grammar())
	for command, want := range map[string]string{
		"ping":    "```text\nuntil doubledutch ping; do sleep 1; done\n```",
		"serve":   "Exit codes:",
		"bench":   "Each phase has these fields:", // the help of a parent
		"release": "- `[<key>]` or `DOUBLEDUTCH_KEY`: ",
	} {
		_, section, _ := strings.Cut(page, "### `"+command+"`\n")
		section, _, _ = strings.Cut(section, "\n### ")
		if !strings.Contains(section, want) {
			t.Errorf("the section of %s lacks %q", command, want)
		}
	}
}

func TestJSONFlagHasOneRow(t *testing.T) {
	if rows := strings.Count(commands(cli.Grammar()), "| `--json`"); rows != 1 {
		t.Errorf("--json has %d rows, want 1", rows)
	}
}

func TestLongHelpEscapesProseButNotExamples(t *testing.T) {
	got := longHelp("Use lock:* with\n--allow:\n\n    create --allow 'lock:*' \\\n        <file\n\nThen:\n  - one\n  - two")
	want := "Use lock:\\* with `--allow`:\n\n```text\ncreate --allow 'lock:*' \\\n    <file\n```\n\nThen:\n\n- one\n- two\n\n"
	if got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
