//go:build linux && clients

package protocols

import (
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/document"
	"github.com/doubledutch-lock/doubledutch/test/support/external"
)

const page = "docs/migrate/client-libraries.md"

var update = flag.Bool("update", false, "write the table of "+page)

// row is a row of the table. It is empty if the client is not installed.
type row struct{ protocol, name, version string }

func rowOf(c client, passed []external.Outcome) row {
	if len(passed) == 0 {
		return row{}
	}
	return row{c.protocol, c.name, passed[0].Text}
}

func (r row) String() string {
	return "| " + strings.Join([]string{r.protocol, r.name, r.version}, " | ") + " |"
}

// readRow parses a line of the page.
func readRow(line string) (r row, ok bool) {
	cells := strings.Split(strings.TrimSuffix(strings.TrimPrefix(line, "| "), " |"), " | ")
	if len(cells) != 3 {
		return row{}, false
	}
	return row{cells[0], cells[1], cells[2]}, true
}

const (
	tableStart = "|---|---|---|\n"
	tableEnd   = "\n\n"
)

// checkTable compares the page's table with the results or, with -update, rewrites it. A client
// that is missing or has another version on this machine does not make the table wrong.
func checkTable(t *testing.T, seen []row) {
	t.Helper()
	path := filepath.Join(document.Root, page)
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, prefix := strings.Cut(string(text), tableStart)
	table, after, ends := strings.Cut(rest, tableEnd)
	if !prefix || !ends {
		t.Fatalf("%s has no table", page)
	}
	old := map[string]row{}
	for line := range strings.Lines(table) {
		if r, ok := readRow(strings.TrimSpace(line)); ok {
			old[r.protocol+r.name] = r
		}
	}
	var lines []string
	for i, r := range seen {
		was := old[clients[i].protocol+clients[i].name]
		if r == (row{}) {
			r = was
		} else if !*update {
			r.version = was.version
		}
		lines = append(lines, r.String())
	}
	now := strings.Join(lines, "\n")
	switch {
	case now == table:
	case *update:
		if err := os.WriteFile(path, []byte(before+tableStart+now+tableEnd+after), 0o644); err != nil {
			t.Fatal(err)
		}
	default:
		t.Errorf("the table of %s does not match the results; run: go test -tags clients ./test/clients/protocols -update\n%s", page, now)
	}
}
