//go:build linux && release

package deploy

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"text/template"
)

// TestDashboardDuringAPartition has promtool evaluate the panels' queries on prepared series.
func TestDashboardDuringAPartition(t *testing.T) {
	t.Parallel()
	selectAll := strings.NewReplacer("$job", ".*", "$instance", ".*", "$prefix", ".*", "$__rate_interval", "5m")
	queries := map[string][]string{} // by the title of the panel
	for _, panel := range readDashboard(t).Panels {
		for _, target := range panel.Targets {
			queries[panel.Title] = append(queries[panel.Title], strconv.Quote(selectAll.Replace(target.Expr)))
		}
	}

	var tests strings.Builder
	if err := template.Must(template.ParseFiles("testdata/partition.yaml.tmpl")).Execute(&tests, queries); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "partition.yaml")
	if err := os.WriteFile(path, []byte(tests.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	promtool(t, "test", "rules", path)
}
