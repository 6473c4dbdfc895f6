//go:build linux && torture && clients

package torture

import (
	"flag"
	"fmt"
	"math"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/test/shipping/recipes"
)

const failureModesPage = "../../docs/concepts/failure-modes.md"

var (
	publishTable = flag.Bool("torture.publish", false, "write the table of silent failures to the manual")

	columnTitles = [columnCount]string{
		"A node is frozen or partitioned", "Rolling restart", "10 s of packet loss", "30 s of packet loss",
		"The client's machine vanishes", "The credential is rotated or expires",
	}
	publishedTable = regexp.MustCompile(`(?m)^\| Holder \| Connects to \|.*\n(\|.*\n)+`)
	measuredTime   = regexp.MustCompile(` \(\d+ s\)`)
)

// silentResults collects the measurements of all failures.
type silentResults struct {
	finished int // failures
	// blocked has the longest time from the start of a failure until a lost lock was free, by row
	// and column.
	blocked map[[2]int]time.Duration
}

func (r *silentResults) addLoss(row int, c column, blocked time.Duration) {
	cell := [2]int{row, int(c)}
	r.blocked[cell] = max(r.blocked[cell], blocked)
}

func (r *silentResults) markdown() string {
	lines := []string{"| Holder | Connects to | " + strings.Join(columnTitles[:], " | ") + " |", "|---|---" + strings.Repeat("|---", int(columnCount)) + "|"}
	for i, row := range waysIn {
		cells := []string{row.holder, row.proxy.Name}
		if row.proxy == direct {
			cells[1] = map[bool]string{true: "All nodes", false: "One node"}[row.libraries[0].protocol == httpProtocol]
		}
		for c, f := range row.fates {
			cell := string(f)
			if blocked, ok := r.blocked[[2]int{i, c}]; ok {
				cell += fmt.Sprintf(" (%.0f s)", math.Ceil(blocked.Seconds()))
			}
			cells = append(cells, cell)
		}
		lines = append(lines, "| "+strings.Join(cells, " | ")+" |")
	}
	return strings.Join(lines, "\n") + "\n"
}

// publish prints the table of a complete, passing run. With -torture.publish, it also writes the
// table to the manual.
func (r *silentResults) publish(t *testing.T) {
	if t.Failed() || r.finished != len(silentFailures) || recipes.Traefik.IsOptionalAndMissing() {
		if *publishTable {
			t.Error("the manual is unchanged: it needs a passing run of all failures, with Traefik installed")
		}
		return
	}
	fmt.Print(r.markdown())
	if *publishTable {
		page := publishedTable.ReplaceAllLiteralString(readFailureModes(t), r.markdown())
		if err := os.WriteFile(failureModesPage, []byte(page), 0o600); err != nil {
			t.Error(err)
		}
	}
}

func readFailureModes(t *testing.T) string {
	page, err := os.ReadFile(failureModesPage)
	if err != nil {
		t.Fatal(err)
	}
	return string(page)
}

func TestManualHasTheFatesThatAreTested(t *testing.T) {
	got := measuredTime.ReplaceAllString(publishedTable.FindString(readFailureModes(t)), "")
	if want := new(silentResults).markdown(); got != want {
		t.Errorf("run \"make silent-failures-report\"; without its times, the manual's table should be:\n%s", want)
	}
}
