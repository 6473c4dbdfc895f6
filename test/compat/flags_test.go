//go:build linux && compat

package compat

import (
	"regexp"
	"strings"
	"testing"
)

var (
	commandLine  = regexp.MustCompile(`(?m)^  ([a-z]+(?: [a-z-]+)?)  +\S`)
	exitCodeLine = regexp.MustCompile(`(?m)^ +(\d+)  \S`)
	flagStart    = regexp.MustCompile(`(?m)^ {2,6}(?:(-\w), )?--(?:\[no-\])?([a-z0-9-]+)(?:="([^"]*)")?`)
	flagVariable = regexp.MustCompile(`\((\$DOUBLEDUTCH_\w+(?:, \$\w+)*)\)`)
	flagAlias    = regexp.MustCompile(`Alias: --([a-z0-9-]+)`)
	// A literal default is written "(default 30s)", a described one "(default: user@host)".
	flagDefault = regexp.MustCompile(`\(default (\S+?)\)`)
)

func TestCLIKeepsCommandsFlagsAndDefaults(t *testing.T) {
	requireSuperset(t, 1450, cliSurface)
}

// cliSurface reads commands, exit codes, flags, environment variables and defaults from the help.
func cliSurface(t *testing.T, tr tree) surface {
	s := surface{}
	exitCodes := mustRun(t, tr.root, tr.binary, "help", "exit-codes")
	for _, m := range exitCodeLine.FindAllStringSubmatch(exitCodes, -1) {
		s.add("exit code %s", m[1])
	}
	addCommands(t, s, tr, mustRun(t, tr.root, tr.binary, "--help"))
	return s
}

// addCommands adds the commands that a help page lists, with their flags and subcommands.
func addCommands(t *testing.T, s surface, tr tree, help string) {
	for _, m := range commandLine.FindAllStringSubmatch(help, -1) {
		command := m[1]
		s.add("command %s", command)
		page := mustRun(t, tr.root, append([]string{tr.binary}, strings.Fields(command+" --help")...)...)
		if strings.HasPrefix(page, "Usage: doubledutch "+command+" <command>") {
			_, subcommands, _ := strings.Cut(page, "\nFlags:")
			addCommands(t, s, tr, subcommands)
			continue
		}
		_, flags, _ := strings.Cut(page, "\nFlags:")
		addFlags(s, command, flags)
	}
}

func addFlags(s surface, command, help string) {
	starts := flagStart.FindAllStringIndex(help, -1)
	for i, start := range starts {
		end := len(help)
		if i+1 < len(starts) {
			end = starts[i+1][0]
		}
		entry := help[start[0]:end]
		m := flagStart.FindStringSubmatch(entry)
		text := strings.Join(strings.Fields(entry), " ")
		names := []string{m[2]}
		if alias := flagAlias.FindStringSubmatch(text); alias != nil {
			names = append(names, alias[1])
		}
		for _, name := range names {
			addFlag(s, command+" --"+name, m[1], m[3], text)
		}
	}
}

func addFlag(s surface, flag, short, defaultValue, help string) {
	s[flag] = true
	if short != "" {
		s.add("%s has the short form %s", flag, short)
	}
	if defaultValue != "" {
		s.add("%s defaults to %s", flag, defaultValue)
	}
	if m := flagVariable.FindStringSubmatch(help); m != nil {
		for variable := range strings.SplitSeq(m[1], ", ") {
			s.add("%s reads %s", flag, strings.TrimPrefix(variable, "$"))
		}
	}
	if m := flagDefault.FindStringSubmatch(help); m != nil {
		s.add("%s defaults to %s", flag, m[1])
	}
}
