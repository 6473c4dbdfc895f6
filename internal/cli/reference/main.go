// Command reference rewrites the generated parts of docs/reference/cli.md: the exit codes, and the
// commands with their help and flags. Run it with "go generate ./internal/cli/reference".
package main

//go:generate go run .

import (
	"cmp"
	"fmt"
	"go/doc/comment"
	"log"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
	"github.com/doubledutch-lock/doubledutch/internal/cli"
)

// pagePath is relative to this directory, in which go generate and go test run.
const pagePath = "../../../docs/reference/cli.md"

func main() {
	page, err := os.ReadFile(pagePath)
	if err != nil {
		log.Fatal(err)
	}
	current, err := regenerate(string(page))
	if err != nil {
		log.Fatal(err)
	}
	if err := os.WriteFile(pagePath, []byte(current), 0o644); err != nil {
		log.Fatal(err)
	}
}

// regenerate returns page with the current text between each pair of markers.
func regenerate(page string) (string, error) {
	for name, text := range map[string]string{"exit codes": exitCodes(), "commands": commands(cli.Grammar())} {
		start, end := "<!-- generated: "+name+" -->\n", "<!-- end -->"
		before, rest, _ := strings.Cut(page, start)
		_, after, found := strings.Cut(rest, end)
		if !found {
			return "", fmt.Errorf("%s lacks the line %q, or the line %q after it",
				pagePath, strings.TrimSpace(start), end)
		}
		page = before + start + "\n" + strings.TrimSpace(text) + "\n\n" + end + after
	}
	return page, nil
}

func exitCodes() string {
	table := "| Code | Meaning |\n|---|---|\n"
	for _, meaning := range exitcode.Meanings {
		table += fmt.Sprintf("| %d | %s |\n", meaning.Code, inline(meaning.Text))
	}
	return table
}

// commands lists the commands, and then describes each. The connection flags and --json, which most
// commands share, are listed once.
func commands(app *kong.Node) string {
	shared := findSharedFlags(app)
	var index, sections strings.Builder
	index.WriteString("| Command | Purpose |\n|---|---|\n")

	for _, command := range app.Leaves(true) {
		fmt.Fprintf(&index, "| [`%s`](#%s) | %s |\n",
			command.Path(), strings.ReplaceAll(command.Path(), " ", "-"), inline(command.Help))

		// A parent such as bench explains what its subcommands have in common.
		if parent := command.Parent; parent != app && parent.Detail != "" && parent.Children[0] == command {
			sections.WriteString(description(parent))
		}
		sections.WriteString(description(command) + flagSections(command, shared))
	}

	return index.String() + "\n### Common flags\n\nEvery command has these flags:\n\n" + flagTable(app.Flags) +
		"The commands that call a server have these connection flags:\n\n" + flagTable(shared.connection) +
		"Most commands can print JSON:\n\n" + flagTable([]*kong.Flag{shared.json}) + sections.String()
}

// description returns a command's heading, usage, arguments and long help.
func description(command *kong.Node) string {
	var text strings.Builder
	fmt.Fprintf(&text, "### `%s`\n\n%s\n\n", command.Path(), inline(command.Help))
	fmt.Fprintf(&text, "```text\ndoubledutch %s\n```\n\n", command.Summary())

	for _, arg := range command.Positional {
		names := append([]string{arg.Summary()}, arg.Tag.Envs...)
		fmt.Fprintf(&text, "- `%s`: %s\n", strings.Join(names, "` or `"), inline(arg.Help))
	}
	if len(command.Positional) > 0 {
		text.WriteString("\n")
	}
	return text.String() + longHelp(command.Detail)
}

// sharedFlags are the flags that the page lists only once.
type sharedFlags struct {
	connection []*kong.Flag
	json       *kong.Flag
}

// findSharedFlags takes each shared flag from the first command that has it.
func findSharedFlags(app *kong.Node) (shared sharedFlags) {
	for _, command := range app.Leaves(true) {
		for _, group := range flagGroups(command.Flags) {
			if shared.connection == nil && groupKey(group[0]) == "connection" {
				shared.connection = group
			}
		}
		if i := slices.IndexFunc(command.Flags, isJSON); shared.json == nil && i >= 0 {
			shared.json = command.Flags[i]
		}
	}
	return shared
}

func isJSON(flag *kong.Flag) bool { return flag.Name == "json" }

// flagSections returns links to the shared flags that a command has, and tables of its other flags.
func flagSections(command *kong.Node, shared sharedFlags) string {
	var links []string
	var tables strings.Builder
	for _, group := range flagGroups(slices.DeleteFunc(slices.Clone(command.Flags), isJSON)) {
		if flagTable(group) == flagTable(shared.connection) {
			links = append(links, "the [connection flags](#common-flags)")
			continue
		}
		if heading := group[0].Group; heading != nil {
			fmt.Fprintf(&tables, "#### %s\n\n", strings.TrimSuffix(heading.Title, ":"))
		}
		tables.WriteString(flagTable(group))
	}

	if slices.ContainsFunc(command.Flags, isJSON) {
		links = append(links, "[`--json`](#common-flags)")
	}
	if len(links) == 0 {
		return tables.String()
	}
	return "This command accepts " + strings.Join(links, " and ") + ".\n\n" + tables.String()
}

// flagGroups returns flags by group, with those that have no group first.
func flagGroups(flags []*kong.Flag) (groups [][]*kong.Flag) {
	keys := []string{""}
	byKey := map[string][]*kong.Flag{}
	for _, flag := range flags {
		if !slices.Contains(keys, groupKey(flag)) {
			keys = append(keys, groupKey(flag))
		}
		byKey[groupKey(flag)] = append(byKey[groupKey(flag)], flag)
	}

	for _, key := range keys {
		if len(byKey[key]) > 0 {
			groups = append(groups, byKey[key])
		}
	}
	return groups
}

func groupKey(flag *kong.Flag) string {
	if flag.Group == nil {
		return ""
	}
	return flag.Group.Key
}

func flagTable(flags []*kong.Flag) string {
	table := "| Flag and environment variable | Default | Description |\n|---|---|---|\n"
	for _, flag := range flags {
		name := "--" + flag.Name
		if flag.Short != 0 {
			name = fmt.Sprintf("-%c, %s", flag.Short, name)
		}
		if !flag.IsBool() {
			name += "=" + cmp.Or(flag.PlaceHolder, "VALUE")
		}

		names := strings.ReplaceAll(strings.Join(append([]string{name}, flag.Envs...), "`<br>`"), "|", `\|`)
		value, help := splitDefault(flag)
		table += fmt.Sprintf("| `%s` | %s | %s |\n", names, inline(value), inline(help))
	}
	return table + "\n"
}

// defaultInHelp matches the remark in which a flag's help gives its default.
var defaultInHelp = regexp.MustCompile(` \((?:the server's )?default:? ([^()]+)\)`)

// splitDefault returns the default of a flag, and its help without that default. The help takes
// precedence over the grammar, because it also describes the defaults that a command computes.
func splitDefault(flag *kong.Flag) (value, help string) {
	switch match := defaultInHelp.FindStringSubmatch(flag.Help); {
	case match != nil:
		return match[1], strings.Replace(flag.Help, match[0], "", 1)
	case flag.Default != "":
		return flag.Default, flag.Help
	case flag.Required:
		return "required", flag.Help
	case flag.IsBool():
		return "off", flag.Help
	}
	return "none", flag.Help
}

var (
	// codeInHelp matches the flags and environment variables in a help text.
	codeInHelp  = regexp.MustCompile(`\B--[a-z][a-z-]*(=\w+)?|\bDOUBLEDUTCH_[A-Z_]+`)
	punctuation = strings.NewReplacer(`\`, `\\`, "`", "\\`", "*", `\*`, "[", `\[`, "|", `\|`, "<", "&lt;", "\n", " ")
)

// inline converts a sentence of the help to Markdown.
func inline(text string) string {
	return codeInHelp.ReplaceAllString(punctuation.Replace(text), "`$0`")
}

// longHelp converts a command's long help to Markdown. Like kong, it reads the help as a Go doc
// comment, so that an indented block is shown verbatim.
func longHelp(help string) string {
	var text strings.Builder
	for _, block := range new(comment.Parser).Parse(help).Content {
		if code, ok := block.(*comment.Code); ok {
			text.WriteString("```text\n" + code.Text + "```\n\n")
			continue
		}

		// Without wrapping, a paragraph or an item of a list is one line.
		printer := comment.Printer{TextWidth: -1}
		for line := range strings.Lines(string(printer.Text(&comment.Doc{Content: []comment.Block{block}}))) {
			text.WriteString(inline(strings.TrimSpace(line)) + "\n")
		}
		text.WriteString("\n")
	}
	return text.String()
}
