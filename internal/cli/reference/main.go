// Command reference rewrites the generated parts of docs/reference/cli.md: the exit codes, and the
// commands with their flags. Run it with "go generate ./internal/cli/reference".
package main

//go:generate go run .

import (
	"cmp"
	"fmt"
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

// commands lists the commands, and then describes each. The connection flags, which most commands
// share, are listed once.
func commands(app *kong.Node) string {
	var connection []*kong.Flag
	var index, sections strings.Builder
	index.WriteString("| Command | Purpose |\n|---|---|\n")

	for _, command := range app.Leaves(true) {
		fmt.Fprintf(&index, "| [`%s`](#%s) | %s |\n",
			command.Path(), strings.ReplaceAll(command.Path(), " ", "-"), inline(command.Help))

		fmt.Fprintf(&sections, "### `%s`\n\n%s\n\n", command.Path(), inline(command.Help))
		fmt.Fprintf(&sections, "```text\ndoubledutch %s\n```\n\n", command.Summary())
		for _, arg := range command.Positional {
			fmt.Fprintf(&sections, "- `%s`: %s\n", arg.Summary(), inline(arg.Help))
		}
		if len(command.Positional) > 0 {
			sections.WriteString("\n")
		}

		for _, group := range flagGroups(command) {
			if connection == nil && groupKey(group[0]) == "connection" {
				connection = group
			}
			if flagTable(group) == flagTable(connection) {
				sections.WriteString("It has the [connection flags](#common-flags).\n\n")
				continue
			}
			if heading := group[0].Group; heading != nil {
				fmt.Fprintf(&sections, "#### %s\n\n", strings.TrimSuffix(heading.Title, ":"))
			}
			sections.WriteString(flagTable(group))
		}
	}

	return index.String() + "\n### Common flags\n\nEvery command has these flags:\n\n" + flagTable(app.Flags) +
		"The commands that call a server have these connection flags:\n\n" + flagTable(connection) + sections.String()
}

// flagGroups returns the flags of a command by group, with those that have no group first.
func flagGroups(command *kong.Node) (groups [][]*kong.Flag) {
	keys, byKey := []string{""}, map[string][]*kong.Flag{}
	for _, flag := range command.Flags {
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
