//go:build linux && release

package deploy

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/doubledutch-lock/doubledutch/test/support/harness"
	"github.com/doubledutch-lock/doubledutch/test/support/prereq"
)

// dashboardTimeout is a deadline that only a wrong dashboard exceeds.
const dashboardTimeout = 2 * time.Minute

// dashboard has the parts of a Grafana dashboard that decide what its panels show.
type dashboard struct {
	Templating struct {
		List []struct{ Name, AllValue string }
	}
	Panels []panel
}

type panel struct {
	Type, Title string
	Panels      []panel // of a collapsed row
	Targets     []target
	Options     struct{ ColorMode string }
	FieldConfig struct {
		Defaults struct {
			Thresholds struct {
				Steps []struct {
					Color string
					Value float64 // ignored in the first step
				}
			}
		}
	}
}

// A target is one query of a panel.
type target struct {
	Expr, LegendFormat string
	Instant            bool
}

// readDashboard returns the dashboard with its rows expanded.
func readDashboard(t *testing.T) (d dashboard) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(root, "deploy/monitoring/dashboard.json"))
	if err == nil {
		err = json.Unmarshal(text, &d)
	}
	if err != nil {
		t.Fatal(err)
	}

	for _, row := range d.Panels {
		d.Panels = append(d.Panels, row.Panels...)
	}
	return d
}

// color returns the color of the last threshold that value reaches.
func (p *panel) color(value float64) string {
	color := "green" // Grafana's default
	for i, step := range p.FieldConfig.Defaults.Thresholds.Steps {
		if i == 0 || value >= step.Value {
			color = step.Color
		}
	}
	return color
}

// A tile with a range query keeps showing the last value of a node that has died, and a tile without
// data has the color of its first threshold.
func TestDashboardTilesShowThePresentAndAreNotGreenByDefault(t *testing.T) {
	for _, p := range readDashboard(t).Panels {
		if p.Type != "stat" {
			continue
		}
		for _, q := range p.Targets {
			if !q.Instant {
				t.Errorf("%s has a range query", p.Title)
			}
		}
		if p.Options.ColorMode != "none" && p.color(0) != "red" {
			t.Errorf("%s shows 0 in %s", p.Title, p.color(0))
		}
	}
}

// monitoredCluster is three nodes, and a Prometheus that scrapes them.
type monitoredCluster struct {
	*site
	dashboard  dashboard
	prometheus string                      // its address
	addresses  map[string]string           // the client addresses of the nodes to scrape, by name
	nodes      map[string]*harness.Process // by name
}

func startMonitoredCluster(t *testing.T) *monitoredCluster {
	prometheus, free := prereq.Tool(t, "prometheus"), harness.FreeAddresses(7)
	c := &monitoredCluster{
		site: &site{T: t, dir: t.TempDir()}, dashboard: readDashboard(t), prometheus: free[6],
		addresses: map[string]string{}, nodes: map[string]*harness.Process{},
	}
	members := fmt.Sprintf("n1=%s,n2=%s,n3=%s", free[0], free[1], free[2])
	for i, name := range []string{"n1", "n2", "n3"} {
		c.addresses[name] = free[3+i]
		c.nodes[name] = c.background("env", "GOMEMLIMIT=1GiB", program, "serve", "--name", name, "--data-dir", filepath.Join(c.dir, name),
			"--listen", free[3+i], "--cluster-listen", free[i], "--cluster", members, "--cluster-timing", "wan", "--metrics-prefix", "web/",
			"--max-locks", "2000000")
	}
	c.writeTargets()
	// Two targets are not nodes: one in the same job, which is down, and Prometheus itself.
	config := c.write("prometheus.yaml", `
global: {scrape_interval: 2s}
scrape_configs:
  - job_name: doubledutch
    file_sd_configs: [{files: [targets.json], refresh_interval: 1s}]
    static_configs: [{targets: ["`+c.prometheus+`"], labels: {instance: other, __metrics_path__: /missing}}]
  - job_name: prometheus
    static_configs: [{targets: ["`+c.prometheus+`"]}]
`)
	c.background(prometheus, "--config.file", config, "--storage.tsdb.path", filepath.Join(c.dir, "tsdb"), "--web.listen-address", c.prometheus)
	return c
}

func (c *monitoredCluster) writeTargets() {
	var groups []string
	for name, address := range c.addresses {
		groups = append(groups, fmt.Sprintf(`{"targets": [%q], "labels": {"instance": %q}}`, address, name))
	}
	c.write("targets.json", "["+strings.Join(groups, ",")+"]")
}

var legendLabel = regexp.MustCompile(`{{\w+}}`)

// evaluate runs the queries of p with "All" selected in every variable. It returns the current value
// of each series, by its legend.
func (c *monitoredCluster) evaluate(p *panel) (map[string]float64, error) {
	variables := []string{"$__rate_interval", "1h"} // so that no event leaves the range during a test
	for _, v := range c.dashboard.Templating.List {
		variables = append(variables, "$"+v.Name, v.AllValue)
	}
	values := map[string]float64{}
	for _, q := range p.Targets {
		resp, err := http.PostForm("http://"+c.prometheus+"/api/v1/query", url.Values{"query": {strings.NewReplacer(variables...).Replace(q.Expr)}})
		if err != nil {
			return nil, err
		}
		var body struct {
			Error string
			Data  struct {
				Result []struct {
					Metric map[string]string
					Value  [2]any // the time, and the value as a string
				}
			}
		}
		err = json.NewDecoder(resp.Body).Decode(&body)
		_ = resp.Body.Close()
		if err != nil || resp.StatusCode != http.StatusOK {
			return nil, fmt.Errorf("%s: %s %s (%v)", q.Expr, resp.Status, body.Error, err)
		}
		for _, series := range body.Data.Result {
			legend := legendLabel.ReplaceAllStringFunc(q.LegendFormat, func(label string) string { return series.Metric[strings.Trim(label, "{}")] })
			legend = strings.Join(strings.Fields(legend), " ") // as a browser shows it if a label is missing
			if values[legend], err = strconv.ParseFloat(fmt.Sprint(series.Value[1]), 64); err != nil {
				return nil, err
			}
		}
	}
	return values, nil
}

// await waits until the whole text that describe makes of a panel's series matches pattern, and
// returns the submatches.
func (c *monitoredCluster) await(title, pattern string, describe func(p *panel, legend string, value float64) string) []string {
	c.Helper()
	p := &c.dashboard.Panels[slices.IndexFunc(c.dashboard.Panels, func(p panel) bool { return p.Title == title })]

	var match []string
	err := harness.Poll(dashboardTimeout, 200*time.Millisecond, func() error {
		values, err := c.evaluate(p)
		var series []string
		for _, legend := range slices.Sorted(maps.Keys(values)) {
			series = append(series, describe(p, legend, values[legend]))
		}

		match = regexp.MustCompile("^" + pattern + "$").FindStringSubmatch(strings.Join(series, ", "))
		if match == nil || err != nil {
			return fmt.Errorf("%s shows %q (error: %v), want %q", title, series, err, pattern)
		}
		return nil
	})
	if err != nil {
		c.Fatal(err)
	}
	return match
}

func withColor(p *panel, legend string, value float64) string { return legend + " " + p.color(value) }

func withValue(_ *panel, legend string, value float64) string { return fmt.Sprint(legend, " ", value) }

func TestDashboardFollowsFailures(t *testing.T) {
	t.Parallel()
	c := startMonitoredCluster(t)
	const healthy = "n1 green, n2 green, n3 green"
	c.await("Ready", healthy, withColor)
	first := c.await("Leader", `(n\d) green`, withColor)[1]
	c.address = c.addresses[first]
	c.doubledutch(0, "acquire", "db", "--ttl", "1h")
	c.await("Locks held", "held 1", withValue)
	for _, title := range []string{"Memory", "CPU", "Leader changes"} {
		c.await(title, `n1 \S+, n2 \S+, n3 \S+`, withValue)
	}
	c.await("Follower lag", "n1 0, n2 0, n3 0", withValue)
	c.await("Use of the memory limit", `n1 0\.\d+, n2 0\.\d+, n3 0\.\d+`, withValue)
	c.await("Use of server limits", `.*doubledutch: locks 5e-07.*`, withValue) // one of 2,000,000
	for i := range c.dashboard.Panels {
		if _, err := c.evaluate(&c.dashboard.Panels[i]); err != nil {
			t.Error(err)
		}
	}

	c.nodes[first].KillAll()
	c.await("Ready", strings.Replace(healthy, first+" green", first+" red, "+first+" unreachable red", 1), withColor)
	second := c.await("Leader", `(n[^`+first[1:]+`]) green`, withColor)[1]

	// Service discovery drops a machine that is gone.
	delete(c.addresses, first)
	c.writeTargets()
	c.await("Ready", strings.Replace(healthy, first+" green", first+" unreachable red", 1), withColor)

	if err := c.nodes[second].Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	c.await("Leader", "no leader red", withColor)
	c.await("Follower lag", `n\d \(no leader\) 0`, withValue)
	c.await("Ready", `(n\d( unreachable)? red(, )?){4}`, withColor)

	for _, n := range c.nodes {
		n.KillAll()
	}
	c.await("Ready", `n\d red, n\d red`, withColor)
	c.await("Leader", "", withColor)
	c.await("Locks held", "", withValue)
}
