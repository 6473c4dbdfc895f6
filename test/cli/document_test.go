package cli_test

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
)

// The manual must list every command, every flag of serve and every exit code.
func TestManualListsCommandsFlagsAndCodes(t *testing.T) {
	var book string
	for _, page := range []string{"reference/cli.md", "guides/run.md", "operate/server.md", "operate/cluster.md"} {
		text, err := os.ReadFile("../../docs/" + page)
		if err != nil {
			t.Fatal(err)
		}
		book += string(text)
	}
	out := doubledutch(t, "serve", "--help").check(exitcode.OK, "--data-dir").out
	flags := 0
	for line := range strings.Lines(out) {
		words := strings.Fields(line)
		if len(words) == 0 || !strings.HasPrefix(line, "      --") {
			continue
		}
		flags++
		if flag, _, _ := strings.Cut(words[0], "="); !strings.Contains(book, flag) {
			t.Errorf("no page explains %s", flag)
		}
	}
	if flags < 20 {
		t.Fatalf("only %d flags were found", flags)
	}
	for _, m := range exitcode.Meanings {
		if !strings.Contains(book, fmt.Sprintf("\n| %d |", m.Code)) && !strings.Contains(book, fmt.Sprintf(", %d |", m.Code)) && !strings.Contains(book, fmt.Sprintf("\n| %d, ", m.Code)) {
			t.Errorf("no page explains exit code %d", m.Code)
		}
	}
	_, list, _ := strings.Cut(doubledutch(t, "--help").check(exitcode.OK, "Commands:").out, "Commands:\n")
	commands := 0
	for _, m := range regexp.MustCompile(`(?m)^  (\w+(?: \w+)?)  `).FindAllStringSubmatch(list, -1) {
		commands++
		group, command, grouped := strings.Cut(m[1], " ")
		row := regexp.MustCompile(`(?m)^\| .*` + "`" + group + `\b.*$`)
		if !slices.ContainsFunc(row.FindAllString(book, -1), func(r string) bool { return !grouped || regexp.MustCompile(`\b`+command+"`").MatchString(r) }) {
			t.Errorf("no page has the command %s", m[1])
		}
	}
	if commands < 30 {
		t.Fatalf("only %d commands were found", commands)
	}
}
