package cmdutil

import (
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf16"
)

// Names, owners, reasons and results are chosen by other clients. Before such text is printed, the
// functions in this file disarm whatever a terminal or a CI runner would execute.

// invisible matches characters that a runner's string comparison may ignore.
const invisible = `\p{Cf}\p{Mn}`

var (
	// inlineCommand matches the start of a command that a runner finds anywhere in a line: "##[" for
	// GitHub Actions, "##vso[" for Azure Pipelines, and "##teamcity[".
	inlineCommand = regexp.MustCompile(`(#[` + invisible + `]*#[a-zA-Z` + invisible + `]*)\[`)
	// lineCommand matches the start of a GitHub Actions command that must begin a line.
	lineCommand = regexp.MustCompile(`^([ ` + invisible + `]*:)([` + invisible + `]*:[` + invisible + `]*[a-zA-Z])`)
)

// isPrintable accepts the zero-width joiner and non-joiner, which Persian and many emoji need.
func isPrintable(r rune) bool { return strconv.IsPrint(r) || r == '\u200c' || r == '\u200d' }

// Printable replaces control characters, and breaks up the commands of CI runners with a space.
func Printable(text string) string {
	text = strings.Map(func(r rune) rune {
		if isPrintable(r) {
			return r
		}
		return '\uFFFD'
	}, text)

	// The expressions are slow, and a listing has millions of cells that cannot match them.
	if strings.Contains(text, "#") {
		text = inlineCommand.ReplaceAllString(text, "$1 [")
	}
	if strings.Count(text, ":") >= 2 {
		text = lineCommand.ReplaceAllString(text, "$1 $2")
	}
	return text
}

// PrintableOnTerminal is for text that a script reads, and that must therefore reach a pipe or a
// file unchanged. If w is a terminal, it applies Printable to each line.
func PrintableOnTerminal(w io.Writer, text string) string {
	if !IsTerminal(w) {
		return text
	}

	lines := strings.Split(strings.NewReplacer("\r\n", "\n", "\t", " ").Replace(text), "\n")
	for i, line := range lines {
		lines[i] = Printable(line)
	}
	return strings.Join(lines, "\n")
}

// PrintableJSON is like Printable for valid JSON. It uses escapes, so the value does not change.
func PrintableJSON(text string) string {
	// Outside strings, JSON has neither "#" nor any unprintable character but white space.
	text = inlineCommand.ReplaceAllString(text, `$1\u005b`)
	if !strings.ContainsFunc(text, func(r rune) bool { return r >= '\x7f' }) {
		return text
	}

	var b strings.Builder
	for _, r := range text {
		if r < '\x7f' || isPrintable(r) {
			b.WriteRune(r)
			continue
		}
		for _, unit := range utf16.AppendRune(nil, r) {
			_, _ = fmt.Fprintf(&b, `\u%04x`, unit)
		}
	}
	return b.String()
}
