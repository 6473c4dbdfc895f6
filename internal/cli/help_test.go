package cli

import (
	"testing"

	"github.com/alecthomas/kong"

	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
)

// The parser would print the key of an unknown group as its heading.
func TestEveryGroupHasAHeading(t *testing.T) {
	app := newParser(&grammar{}, &cmdutil.Console{}).Model
	check := func(name string, g *kong.Group) {
		if g != nil && headings[g.Key] == "" {
			t.Errorf("%s is in the group %q, which has no heading", name, g.Key)
		}
	}
	for _, command := range app.Children {
		if command.Group == nil {
			t.Errorf("the command %s is in no group", command.Name)
		}
		check(command.Name, command.Group)
	}
	for _, command := range app.Leaves(false) {
		for _, f := range command.Flags {
			check("--"+f.Name, f.Group)
		}
	}
}
