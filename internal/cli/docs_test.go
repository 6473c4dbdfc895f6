package cli

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/alecthomas/kong"

	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

var update = flag.Bool("update", false, "rewrite the generated option table of the manual")

func TestRunOptionTableIsCurrent(t *testing.T) {
	const (
		page  = "../../docs/guides/run.md"
		start = "<!-- Generated from the flags by: go test ./internal/cli -run OptionTable -update -->\n"
		end   = "<!-- End of the generated table. -->\n"
	)
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, _ := strings.Cut(string(text), start)
	got, after, found := strings.Cut(rest, end)
	if !found {
		t.Fatalf("%s lacks the markers of the generated table", page)
	}
	want := "\n" + runOptionTable() + "\n"
	if *update {
		if err := os.WriteFile(page, []byte(before+start+want+end+after), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if got != want {
		t.Errorf("the option table of %s is out of date; run: go test ./internal/cli -run OptionTable -update", page)
	}
}

var flagInHelp = regexp.MustCompile(`--[a-z][a-z-]*(=\w+)?|--`)

// runOptionTable returns a Markdown table of the flags of run, except for the connection flags that
// all client commands have.
func runOptionTable() string {
	app := newParser(&grammar{}, &cmdutil.Console{}).Model
	common := map[string]bool{}
	for _, f := range cmdutil.FindCommand(app.Node, "show").Flags {
		common[f.Name] = true
	}
	table := "| Flag | Description |\n|---|---|\n"
	for _, f := range cmdutil.FindCommand(app.Node, "run").Flags {
		if !common[f.Name] {
			table += fmt.Sprintf("| %s | %s |\n", flagSyntax(f), flagInHelp.ReplaceAllString(f.Help, "`$0`"))
		}
	}
	return table
}

func flagSyntax(f *kong.Flag) string {
	syntax := "--" + f.Name
	switch {
	case f.Enum != "":
		syntax += " " + strings.Join(f.EnumSlice(), `\|`)
	case !f.IsBool():
		syntax += " " + f.FormatPlaceHolder()
	}
	if f.Short != 0 {
		return fmt.Sprintf("`-%c`, `%s`", f.Short, syntax)
	}
	return "`" + syntax + "`"
}
