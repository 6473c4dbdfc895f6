//go:build linux && torture && clients

package torture

import (
	"flag"
	"fmt"
	"math"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

const silentFailuresPage = "silent-failures.md"

var (
	publishTables = flag.Bool("torture.publish", false, "write the tables of silent failures to "+silentFailuresPage)

	measuredTime = regexp.MustCompile(` \(\d+ s\)`)
)

// silentResults has the time for each row, by the name of the failure. It has only the failures
// that have passed with all ways.
type silentResults map[string]map[*tableRow]time.Duration

// longest returns the time for a cell, and whether all failures of its column have a result.
func (r silentResults) longest(row *tableRow, c column) (longest time.Duration, complete bool) {
	for _, f := range silentFailures {
		if !slices.Contains(c.kinds, f.kind) {
			continue
		}
		if r[f.name] == nil {
			return 0, false
		}
		longest = max(longest, r[f.name][row])
	}
	return longest, true
}

func markdownRow(cells ...string) string { return "| " + strings.Join(cells, " | ") + " |\n" }

// onPage matches the table on its page.
func (t *fateTable) onPage() *regexp.Regexp {
	return regexp.MustCompile(`(?m)^\| ` + t.title + ` \| Connects to \|.*\n(\|.*\n)+`)
}

// markdown renders a table. A column without complete results keeps the times that it has in
// published, so that a single failure can be run again.
func (r silentResults) markdown(t *fateTable, published string) string {
	titles := []string{t.title, "Connects to"}
	for _, c := range t.columns {
		titles = append(titles, c.title)
	}
	text := markdownRow(titles...) + strings.Repeat("|---", len(titles)) + "|\n"
	for _, row := range t.rows {
		cells := []string{row.title, row.routes.title}
		for i, c := range t.columns {
			cell := row.fates[i].text
			took, complete := r.longest(row, c)
			if old := publishedCell(published, row, c); !complete && measuredTime.ReplaceAllString(old, "") == cell {
				cell = old
			} else if took > 0 && !slices.Contains(row.fates[i].effects, stuck) { // beside "Stays held", it would describe the other locks
				cell += fmt.Sprintf(" (%.0f s)", math.Ceil(took.Seconds()))
			}
			cells = append(cells, cell)
		}
		text += markdownRow(cells...)
	}
	return text
}

// publishedCell returns a cell of a Markdown table, or "" if there is none.
func publishedCell(published string, row *tableRow, c column) string {
	split := func(line string) []string { return strings.Split(strings.Trim(line, "| "), " | ") }
	lines := strings.Split(published, "\n")
	i := slices.Index(split(lines[0]), c.title)
	for _, line := range lines {
		if cells := split(line); i >= 2 && i < len(cells) && cells[0] == row.title && cells[1] == row.routes.title {
			return cells[i]
		}
	}
	return ""
}

// publish writes the tables to their page if -torture.publish is set.
func (r silentResults) publish(t *testing.T) {
	if !*publishTables {
		return
	}
	page := readSilentFailures(t)
	for _, tb := range tables {
		page = tb.onPage().ReplaceAllStringFunc(page, func(published string) string { return r.markdown(tb, published) })
	}
	if err := os.WriteFile(silentFailuresPage, []byte(page), 0o600); err != nil {
		t.Error(err)
	}
	for _, f := range silentFailures {
		if r[f.name] == nil {
			t.Logf("the page keeps its times for %q, which has not passed with all ways", f.name)
		}
	}
}

func readSilentFailures(t *testing.T) string {
	page, err := os.ReadFile(silentFailuresPage)
	if err != nil {
		t.Fatal(err)
	}
	return string(page)
}

func TestManualHasTheFatesThatAreTested(t *testing.T) {
	page := readSilentFailures(t)
	for _, tb := range tables {
		got := measuredTime.ReplaceAllString(tb.onPage().FindString(page), "")
		if want := (silentResults{}).markdown(tb, ""); got != want {
			t.Errorf("run \"make silent-failures SILENT_FLAGS=-torture.publish\"; without its times, the page's table should be:\n%s", want)
		}
	}
}
