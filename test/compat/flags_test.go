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
	flagVariable = regexp.MustCompile(`\(\$(DOUBLEDUTCH_\w+)\)`)
	// A literal default is written "(default 30s)", a described one "(default: user@host)".
	flagDefault = regexp.MustCompile(`\(default (\S+?)\)`)
)

func TestCLIKeepsCommandsFlagsAndDefaults(t *testing.T) {
	requireSuperset(t, 500, cliSurface)
}

// cliSurface reads commands, exit codes, flags, environment variables and defaults from --help.
func cliSurface(t *testing.T, tr tree) surface {
	s := surface{}
	intro, commands, _ := strings.Cut(mustRun(t, tr.root, tr.binary, "--help"), "\nFlags:")
	for _, m := range exitCodeLine.FindAllStringSubmatch(intro, -1) {
		s.add("exit code %s", m[1])
	}
	for _, m := range commandLine.FindAllStringSubmatch(commands, -1) {
		command := m[1]
		s.add("command %s", command)
		argv := append([]string{tr.binary}, strings.Fields(command+" --help")...)
		_, flags, _ := strings.Cut(mustRun(t, tr.root, argv...), "\nFlags:")
		addFlags(s, command, flags)
	}
	return s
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
		flag := command + " --" + m[2]
		s[flag] = true
		if m[1] != "" {
			s.add("%s has the short form %s", flag, m[1])
		}
		if m[3] != "" {
			s.add("%s defaults to %s", flag, m[3])
		}
		text := strings.Join(strings.Fields(entry), " ")
		if m := flagVariable.FindStringSubmatch(text); m != nil {
			s.add("%s reads %s", flag, m[1])
		}
		if m := flagDefault.FindStringSubmatch(text); m != nil {
			s.add("%s defaults to %s", flag, m[1])
		}
	}
}
