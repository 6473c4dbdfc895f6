//go:build clients

package readme

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/doubledutch-lock/doubledutch/test/support/document"
	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

// expiryRow matches a table row whose last cell is a Python call, and captures that call.
var expiryRow = regexp.MustCompile("(?m)^\\|.*\\| `(dd\\..*)` \\|$")

// expiryChecks names the function of testdata/cutover_expiry.py that checks each row, in order.
var expiryChecks = []string{
	"ends_a_hung_hold",
	"succeeds_once_per_period",
	"starts_once_per_period",
	"leads_until_it_resigns",
	"holds_until_it_releases",
}

// TestReplacementsForAnExpiry runs each call in the cutover page's table, and checks that it does
// what the old lock's expiry did.
func TestReplacementsForAnExpiry(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile(filepath.Join(document.Root, "docs/migrate/cutover.md"))
	if err != nil {
		t.Fatal(err)
	}
	script, err := os.ReadFile("testdata/cutover_expiry.py")
	if err != nil {
		t.Fatal(err)
	}

	_, section, _ := strings.Cut(string(page), "\n## Replace the old lock's expiry\n")
	section, _, _ = strings.Cut(section, "\n## ")
	rows := expiryRow.FindAllStringSubmatch(section, -1)
	if len(rows) != len(expiryChecks) {
		t.Fatalf("the table has %d calls, but there are %d checks", len(rows), len(expiryChecks))
	}

	runner := startServer(t)
	if runner.Python == "" {
		prereq.Missing(t, "python3 with requests")
	}

	// Not t.Parallel, which runs only one test per processor: these mostly wait.
	var tests sync.WaitGroup
	for i, check := range expiryChecks {
		call := rows[i][1]
		tests.Go(func() {
			t.Run(check, func(t *testing.T) {
				if _, err := runner.Execute([]string{string(script)}, runner.Python, "-", check, call); err != nil {
					t.Errorf("%s: %v", call, err)
				}
			})
		})
	}
	tests.Wait()
}
