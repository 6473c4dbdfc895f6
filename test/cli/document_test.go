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

// The manual must list every command and every exit code.
func TestManualListsCommandsAndExitCodes(t *testing.T) {
	var book string
	for _, page := range []string{"reference/cli.md", "reference/run.md"} {
		text, err := os.ReadFile("../../docs/" + page)
		if err != nil {
			t.Fatal(err)
		}
		book += string(text)
	}
	for _, m := range exitcode.Meanings {
		if !strings.Contains(book, fmt.Sprintf("\n| %d |", m.Code)) && !strings.Contains(book, fmt.Sprintf(", %d |", m.Code)) && !strings.Contains(book, fmt.Sprintf("\n| %d, ", m.Code)) {
			t.Errorf("no page explains exit code %d", m.Code)
		}
	}
	var list string
	for _, parent := range []string{"", "task", "limit", "token", "cluster", "bench"} {
		list += doubledutch(t, strings.Fields(parent+" --help")...).check(exitcode.OK, "Usage:").out
	}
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
