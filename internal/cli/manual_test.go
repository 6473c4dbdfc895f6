package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/alecthomas/kong"

	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
	"github.com/doubledutch-lock/doubledutch/internal/cli/run"
	"github.com/doubledutch-lock/doubledutch/internal/command"
)

// A printedCommand is a command line in the manual or in the help.
type printedCommand struct {
	args []string
	// complete means that it is in a code block. A mention in a sentence may omit arguments, but
	// not if it has the binary's name and an argument, because readers then copy it.
	complete, named bool
}

var (
	codeSpan = regexp.MustCompile("`([^`\n]+)`")
	// invocation matches the binary's name and the word after it.
	invocation = regexp.MustCompile(`(?:^|[\s(/])doubledutch +([a-z-]+)`)
	// shellWord matches the next word of a simple command, and nothing at the command's end.
	shellWord = regexp.MustCompile(`^ +((?:"[^"]*"|'[^']*'|\$\([^()]*(?:\([^()]*\))?[^()]*\)|[^\s"'()|;&<>#])+)(>?)`)
	// omission matches what stands for arguments that are left out.
	omission = regexp.MustCompile(`(^| )(…|\.\.\.|\[flags\])(\s|$)`)
	// placeholder matches what the shell or the reader replaces with a value.
	placeholder = regexp.MustCompile(`\$\(.*\)|\$\{.*\}|\$\w+|…|^[A-Z_]+$`)
)

// printedCommands returns the commands in a Markdown page.
func printedCommands(page string) (found []printedCommand) {
	fenced := false
	for line := range strings.Lines(strings.ReplaceAll(page, "\\\n", " ")) {
		switch {
		case strings.HasPrefix(strings.TrimSpace(line), "```"):
			fenced = !fenced
		case fenced || strings.HasPrefix(line, "    "):
			code, _, _ := strings.Cut(line, "# ")
			for _, args := range invocations(strings.TrimSpace(code)) {
				found = append(found, printedCommand{args: args, complete: !omission.MatchString(code)})
			}
		default:
			for _, span := range codeSpan.FindAllStringSubmatch(line, -1) {
				code := span[1]
				named := invocation.MatchString(code) && !omission.MatchString(code)
				if verb, _, more := strings.Cut(code, " "); more && isCommand(verb) {
					code = "doubledutch " + code
				}
				for _, args := range invocations(code) {
					found = append(found, printedCommand{args: args, named: named})
				}
			}
		}
	}
	return found
}

func isCommand(name string) bool {
	_, is := commandField(name)
	return is
}

// invocations returns the arguments of each call of the binary in a line of shell code. It replaces
// placeholders with 1, which is a valid name, number and duration.
func invocations(code string) (all [][]string) {
	for _, at := range invocation.FindAllStringSubmatchIndex(code, -1) {
		if at[0] > 0 && !isCommand(code[at[2]:at[3]]) {
			continue // an image, a unit or a package with the same name
		}
		var args []string
		for rest := code[at[2]-1:]; ; {
			word := shellWord.FindStringSubmatch(rest)
			if word == nil || word[2] != "" { // "2>" starts a redirection
				break
			}
			rest = rest[len(word[0]):]
			if !omission.MatchString(word[1]) || (len(args) > 0 && takesValue(args[len(args)-1])) {
				args = append(args, placeholder.ReplaceAllString(strings.NewReplacer(`"`, "", `'`, "").Replace(word[1]), "1"))
			}
		}
		all = append(all, args)
	}
	return all
}

func takesValue(arg string) bool { return strings.HasPrefix(arg, "--") && !strings.Contains(arg, "=") }

// check parses the command without running it.
func (c printedCommand) check() error {
	args := translateAliases(c.args)
	if slices.Contains(args, "--help") || slices.Contains(args, "--config") {
		return nil // the parser would exit, or read a file
	}
	parser := newParser(grammarFor(args), &cmdutil.Console{})
	args, _ = run.SplitCommand(args, parser.Model)
	if c.complete {
		_, err := parser.Parse(args)
		return err
	}
	ctx, err := kong.Trace(parser, args)
	if err == nil && ctx.Error != nil && strings.HasPrefix(ctx.Error.Error(), "un") { // unknown flag, unexpected argument
		err = ctx.Error
	}
	if err == nil && c.named && slices.ContainsFunc(ctx.Path, func(p *kong.Path) bool { return p.Positional != nil }) {
		return printedCommand{args: c.args, complete: true}.check()
	}
	return err
}

func TestCommandsInTheManualAndTheHelpParse(t *testing.T) {
	pages := map[string]string{}
	for _, pattern := range []string{"README.md", "docs/*.md", "docs/*/*.md", "SECURITY.md"} {
		paths, err := filepath.Glob("../../" + pattern)
		if err != nil {
			t.Fatal(err)
		}
		for _, path := range paths {
			text, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			pages[path] = string(text)
		}
	}
	delete(pages, "../../docs/reference/log-messages.md") // "cluster version raised" is not a command
	for _, leaf := range newParser(&grammar{}, &cmdutil.Console{}).Model.Leaves(true) {
		pages["the help of "+leaf.Path()] = leaf.Detail
	}
	checked := 0
	for name, page := range pages {
		for _, c := range printedCommands(page) {
			checked++
			if err := c.check(); err != nil {
				t.Errorf("%s: %q: %v", name, c.args, err)
			}
		}
	}
	if checked < 300 {
		t.Errorf("found only %d commands", checked)
	}
}

func TestWrongCommandsInAPageAreFound(t *testing.T) {
	for _, page := range []string{
		"    doubledutch handover\n",
		"    doubledutch relase db KEY\n",
		"```sh\n0 3 * * * root /usr/bin/doubledutch backup \\\n  --no-such-flag x\n```\n",
		"    KEY=$(doubledutch acquire --ttl soon db)\n",
		"Run `cluster status --no-such-flag`.\n",
		"Run `doubledutch break prod`.\n",
	} {
		if found := printedCommands(page); len(found) != 1 || found[0].check() == nil {
			t.Errorf("%q: found %v, want one command that fails", page, found)
		}
	}
}

// An operator compares this number with the output of "cluster status".
func TestManualNamesTheCurrentClusterVersion(t *testing.T) {
	const path = "docs/operate/upgrades.md"
	page, err := os.ReadFile("../../" + path)
	if err != nil {
		t.Fatal(err)
	}
	if want := fmt.Sprintf("The current cluster version is %d.", command.Version); !strings.Contains(string(page), want) {
		t.Errorf("%s must say %q", path, want)
	}
}
