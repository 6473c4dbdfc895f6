package supervise

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// A Windows program receives one command line, and splits it itself. Go quotes arguments for the C
// runtime, but cmd.exe, which also runs batch files, has other rules: every quote opens or closes a
// quoted part, even after a backslash, and metacharacters outside such a part are syntax.
//
// This file has the quoting for cmd.exe. It builds on every system, so that every system tests it.

const metacharacters = "&|<>^"

// operator matches the arguments of a batch file that stay syntax. Lines in the Task Scheduler, which
// has no shell, rely on them. Version constraints such as ">=1.2" and "<2" are text.
var operator = regexp.MustCompile(`^(` + strings.Join([]string{
	`&&?`, `\|\|?`, `2>&1`, `1?>&2`,
	`[12]?>>?([^&|<>^=][^&|<>^]*)?`, // with an optional path
	`<([^&|<>^=0-9][^&|<>^]*)?`,
}, "|") + `)$`)

// commandSwitch matches the switches of cmd.exe after which the rest of the line is a command.
var commandSwitch = regexp.MustCompile(`(?i)^/[ckr]`)

// shellLine returns the command line for a call of cmd.exe with exactly one argument after /c, which
// then means what it means at a prompt. For other calls, it returns "".
//
// It adds no switch: /s would break a line that is only a path with spaces, and /d would skip AutoRun.
func shellLine(argv []string) (string, error) {
	switchAt := 1 + slices.IndexFunc(argv[1:], commandSwitch.MatchString)
	if switchAt != len(argv)-2 || !strings.EqualFold(argv[switchAt], "/c") {
		return "", nil
	}
	if strings.Contains(strings.TrimRight(argv[switchAt+1], " \t\r\n"), "\n") {
		return "", errors.New(
			"the line for cmd.exe has a line break, after which nothing would run; join the commands with &&, or use a batch file")
	}

	var line string
	for _, arg := range argv[:switchAt+1] {
		line += escapeArg(arg) + " "
	}
	return line + `"` + argv[switchAt+1] + `"`, nil
}

// batchLine returns the command line with which cmd.exe runs the batch file at path, or "" if Go's
// quoting of argv is right. It adds quotes only where they are needed, because the file sees them in
// %1. An error does not contain the argument, which may be a secret.
func batchLine(path string, argv []string) (string, error) {
	needsQuotes := strings.ContainsAny(argv[0], " "+metacharacters)
	line := `"` + path + `"`

	for i, arg := range argv[1:] {
		text := escapeArg(arg)
		switch {
		case strings.Contains(arg, "\n"):
			return "", fmt.Errorf(
				"argument %d of the batch file %s has a line break, at which cmd.exe would cut it off; "+
					"pass the text in a file",
				i+1, argv[0])
		case !operator.MatchString(arg) && strings.ContainsAny(arg, metacharacters):
			if !strings.Contains(text, `"`) {
				text = quote(text)
				needsQuotes = true
			}
			if exposesMetacharacter(line, text) {
				return "", fmt.Errorf(
					"argument %d of the batch file %s would have one of %s outside quotes, where cmd.exe interprets it; "+
						"pass the text in a file, or use -c for shell syntax",
					i+1, argv[0], metacharacters)
			}
		}
		line += " " + text
	}

	if !needsQuotes {
		return "", nil
	}
	return `cmd.exe /s /c "` + line + `"`, nil
}

// exposesMetacharacter reports whether text has a metacharacter outside quotes if it follows line.
func exposesMetacharacter(line, text string) bool {
	quotes := strings.Count(line, `"`)
	for i, part := range strings.Split(text, `"`) {
		if (quotes+i)%2 == 0 && strings.ContainsAny(part, metacharacters) {
			return true
		}
	}
	return false
}

var backslashesAndQuote = regexp.MustCompile(`(\\*)"`)

// escapeArg is syscall.EscapeArg, which exists only on Windows.
func escapeArg(arg string) string {
	text := backslashesAndQuote.ReplaceAllString(arg, `$1$1\"`)
	if arg == "" || strings.ContainsAny(arg, " \t") {
		return quote(text)
	}
	return text
}

// quote puts text between quotes. It doubles final backslashes, which would escape the closing quote.
func quote(text string) string {
	backslashes := text[len(strings.TrimRight(text, `\`)):]
	return `"` + text + backslashes + `"`
}
