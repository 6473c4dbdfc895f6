package cli

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/alecthomas/kong"

	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// outline describes n and its subcommands, with all their flags and arguments.
func outline(n *kong.Node) string {
	var b strings.Builder
	_ = kong.Visit(n, func(at kong.Visitable, next kong.Next) error {
		switch at := at.(type) {
		case *kong.Node:
			fmt.Fprintln(&b, at.FullPath(), at.Summary(), at.Help, at.Detail)
		case *kong.Flag:
			fmt.Fprintln(&b, at.String(), at.Help, at.Envs, at.Default, at.Enum, at.Required)
		case *kong.Value:
			fmt.Fprintln(&b, at.Summary(), at.Help, at.Required)
		}
		return next(nil)
	})
	return b.String()
}

// The partial grammar of a command must match its part of the whole grammar.
func TestGrammarForOneCommand(t *testing.T) {
	c := &cmdutil.Console{Out: io.Discard, Err: io.Discard}
	for _, want := range newParser(&grammar{}, c).Model.Children {
		got := newParser(grammarFor([]string{want.Name}), c).Model.Children
		if len(got) != 1 || outline(got[0]) != outline(want) {
			t.Errorf("%s: the partial grammar has %d commands, and the first is\n%s\nwant\n%s", want.Name, len(got), outline(got[0]), outline(want))
		}
	}
	for _, all := range []string{"", "lock", "Config", "--config x show", "show --help", "show -h", "show --config=x"} {
		if _, is := grammarFor(strings.Fields(all)).(*grammar); !is {
			t.Errorf("%q does not get the whole grammar", all)
		}
	}
	t.Setenv("DOUBLEDUTCH_WAIT", "1m")
	if _, is := grammarFor([]string{"serve"}).(*grammar); !is {
		t.Error("serve does not get the whole grammar, so it would warn about variables of other commands")
	}
	t.Setenv("DOUBLEDUTCH_CONFIG", "x")
	if _, is := grammarFor([]string{"show"}).(*grammar); !is {
		t.Error("a configuration file is not read with the whole grammar")
	}
}
