//go:build linux && release

package deploy

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/doubledutch-lock/doubledutch/cmd/doubledutch/exitcode"
)

// printedQuery returns the line of a code block in the manual that names the metric.
func printedQuery(t *testing.T, page, metric string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, page))
	if err != nil {
		t.Fatal(err)
	}

	for line := range strings.Lines(string(text)) {
		if strings.HasPrefix(line, "    ") && strings.Contains(line, metric) {
			return strings.TrimSpace(line)
		}
	}
	t.Fatalf("%s has no query with %s", page, metric)
	return ""
}

// addPanel adds a panel to the test's copy of the dashboard, so that await can evaluate the query.
func (c *monitoredCluster) addPanel(title, query string) {
	c.dashboard.Panels = append(c.dashboard.Panels, panel{Title: title, Targets: []target{{Expr: query, LegendFormat: "{{prefix}}"}}})
}

// withSign is for rates and quantiles, whose values depend on the times of the scrapes.
func withSign(_ *panel, legend string, value float64) string {
	if value > 0 {
		return legend + " positive"
	}
	return fmt.Sprint(legend, " ", value)
}

func TestDashboardShowsLocksByPrefix(t *testing.T) {
	t.Parallel()
	c := startMonitoredCluster(t)
	c.addPanel("The manual's alert", printedQuery(t, "docs/operate/monitoring.md", "doubledutch_prefix_events_total"))
	c.addPanel("All grants", `sum by (prefix) (doubledutch_prefix_events_total{event="granted"})`)

	c.await("Ready", "n1 green, n2 green, n3 green", withColor)
	c.await("Lost leases", "doubledutch web/ expired 0, doubledutch web/ revoked 0", withSign)
	c.await("The manual's alert", "", withSign)

	c.address = c.addresses["n1"]
	c.doubledutch(0, "acquire", "web/db", "--ttl", "1h")
	c.doubledutch(exitcode.Held, "acquire", "web/db", "--wait", "0")
	c.doubledutch(exitcode.Held, "acquire", "web/db", "--wait", "2s")
	c.doubledutch(0, "acquire", "web/lost", "--ttl", "2s")

	c.await("Grants and waits", "doubledutch web/ granted positive, doubledutch web/ queued positive", withSign)
	c.await("Acquires without a grant", "doubledutch web/ cancelled 0, doubledutch web/ refused positive, doubledutch web/ timed_out positive", withSign)
	c.await("Lost leases", "doubledutch web/ expired positive, doubledutch web/ revoked 0", withSign)
	c.await("Wait time by prefix (p99)", "doubledutch web/ positive", withSign)
	c.await("Hold time by prefix (p99)", "doubledutch web/ positive", withSign)
	c.await("The manual's alert", "web/ positive", withSign)
	c.await("All grants", "web/ 2", withValue) // not 6, although three nodes have applied them

	c.await("Elections with a leader", "doubledutch web/ 0", withValue)
	c.doubledutch(0, "acquire", "web/leader", "--election", "--ttl", "1h")
	c.await("Elections with a leader", "doubledutch web/ 1", withValue) // not 3
}

func TestManualsAlertsByPrefix(t *testing.T) {
	t.Parallel()
	for _, alert := range []struct{ name, selector, duration, tests string }{
		{"LostLeases", `event="expired"`, "0s", "lost_leases_test.yaml"},
		{"MissingLeader", "doubledutch_prefix_leaders", "0s", "missing_leader_test.yaml"},
		{"LeaderChanges", `event="granted"`, "30m", "leader_changes_test.yaml"},
	} {
		t.Run(alert.name, func(t *testing.T) {
			rules := fmt.Sprintf("groups: [{name: manual, rules: [{alert: %s, expr: %q, for: %s}]}]",
				alert.name, printedQuery(t, "docs/operate/monitoring.md", alert.selector), alert.duration)
			tests, err := os.ReadFile(filepath.Join("testdata", alert.tests))
			if err != nil {
				t.Fatal(err)
			}

			dir := t.TempDir()
			for name, text := range map[string][]byte{"rules.yaml": []byte(rules), "tests.yaml": tests} {
				if err := os.WriteFile(filepath.Join(dir, name), text, 0o600); err != nil {
					t.Fatal(err)
				}
			}
			promtool(t, "test", "rules", filepath.Join(dir, "tests.yaml"))
		})
	}
}
