package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// marks are the two lines that enclose a generated section of a page.
type marks struct{ begin, end string }

var peerMarks = marks{
	begin: "<!-- bench-peers: written by `make bench SUITE=peers` from here on -->",
	end:   "<!-- bench-peers: end -->",
}

// The generated files, relative to the root of the repository.
const (
	pagePath    = "docs/reference/performance.md"
	detailsPath = "bench/RESULTS.md"
	readmePath  = "README.md"
	plotsDir    = "docs/plots"
)

// A report is the results of a run, ready to be published.
type report interface {
	summary() string // for the manual's performance page
	details() string // for RESULTS.md
	plots() map[string]string
}

// publish writes the plots, and puts the report between the marks of both pages.
func publish(o *options, m marks, r report) error {
	for name, svg := range r.plots() {
		if err := writeFile(filepath.Join(o.out, plotsDir, name), svg); err != nil {
			return err
		}
	}
	return errors.Join(m.rewrite(o, pagePath, r.summary()), m.rewrite(o, detailsPath, r.details()))
}

// publish updates both pages and, if the run has compared DoubleDutch with etcd, the README's table.
func (r *results) publish(o *options) error {
	if err := publish(o, peerMarks, r); err != nil || !r.hasHeadline() {
		return err
	}
	return peerMarks.rewrite(o, readmePath, r.headline())
}

// rewrite puts text between the marks of a file. If o.out does not have the file yet, it starts
// from the one in o.root.
func (m marks) rewrite(o *options, path, text string) error {
	old, err := os.ReadFile(filepath.Join(o.out, path))
	if errors.Is(err, os.ErrNotExist) {
		old, err = os.ReadFile(filepath.Join(o.root, path))
	}
	if err != nil {
		return err
	}
	page, err := m.replaceBetween(string(old), text)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return writeFile(filepath.Join(o.out, path), page)
}

// replaceBetween replaces the text between the marks.
func (m marks) replaceBetween(page, text string) (string, error) {
	before, rest, ok1 := strings.Cut(page, m.begin)
	_, after, ok2 := strings.Cut(rest, m.end)
	if !ok1 || !ok2 {
		return "", fmt.Errorf("the marks %q and %q are missing", m.begin, m.end)
	}
	return before + m.begin + "\n\n" + strings.TrimSpace(text) + "\n\n" + m.end + after, nil
}

// summary returns the generated section of the performance page.
func (r *results) summary() string {
	var b strings.Builder
	p := func(format string, args ...any) { _, _ = fmt.Fprintf(&b, format+"\n", args...) }
	r.Machine.describe(p, r.Version, r.Date)
	r.Monitor.describe(p)
	p("Each figure is the median of %d measurements of %g s, with the lowest and the highest in parentheses.\n", r.Rounds, r.Seconds)
	r.ratiosTable(p)
	r.cyclesTable(p)
	if renewals := r.clientRuns(renewalName); len(renewals) > 0 {
		p("On three nodes with TLS, a renewal takes %s µs of server CPU.", figuresOf(renewals, serverCPU).withRange())
	}
	return b.String()
}

// details returns the generated section of RESULTS.md.
func (r *results) details() string {
	var b strings.Builder
	p := func(format string, args ...any) { _, _ = fmt.Fprintf(&b, format+"\n", args...) }
	p("The raw results are in [peers.json](../docs/plots/peers.json).\n")
	p("![Server CPU per cycle](../docs/plots/cpu.svg)\n")
	r.clientsTable(p)
	r.handoffTable(p)
	r.idleTable(p)
	r.settingsTable(p)
	listFailures(p, r.Failures)
	return b.String()
}

// printer appends a formatted line to the page.
type printer func(format string, args ...any)

func (m machine) describe(p printer, version, date string) {
	p("Version `%s` was measured on %s, on %d cores (%s) with Linux %s and %s.", version, date, m.Cores, m.CPU, m.Kernel, m.Go)
	p("The load average before the run was %.1f. Appending and syncing 4 KiB took %.0f µs.", m.Load, m.SyncUS)
}

// headlinePairs are the rows of the README's table. Both systems of a pair are equally durable.
var headlinePairs = []struct{ ours, theirs string }{
	{productionName, etcdName},
	{productionName, etcdLeaderName},
	{singleServerName, durableRedisName},
}

func (r *results) hasHeadline() bool {
	return r.hasCycles(productionName) && r.hasCycles(etcdName)
}

func (r *results) hasCycles(system string) bool {
	return len(r.system(system).cycles(compared, perSecond)) > 0
}

// headline returns the generated section of the README. It has ratios instead of rates, because the
// machine's speed changes so much between rounds that the medians of two rates mislead.
func (r *results) headline() string {
	var b strings.Builder
	p := func(format string, args ...any) { _, _ = fmt.Fprintf(&b, format+"\n", args...) }
	p("Acquire/release cycles with %d clients, each system through its own Go client, on %d cores that the clients and all nodes share. Each ratio divides DoubleDutch's figure", compared, r.Machine.Cores)
	p("by the other system's in the same round. The table has the median of %d rounds, and their range ([rates, method and full results](%s)):\n", r.Rounds, pagePath)

	p("| System | Compared with | Ratio of cycles/s | Ratio of server CPU per cycle |\n|---|---|---|---|")
	for _, pair := range headlinePairs {
		ours, theirs := r.system(pair.ours), r.system(pair.theirs)
		throughput := ratiosByRound(ours.cycles(compared, perSecond), theirs.cycles(compared, perSecond))
		cpu := ratiosByRound(ours.cycles(compared, serverCPU), theirs.cycles(compared, serverCPU))
		if len(throughput) > 0 {
			p("| %s | %s | %s | %s |", pair.ours, pair.theirs, throughput.withRange(), cpu.withRange())
		}
	}
	return b.String()
}

func (r *results) cyclesTable(p printer) {
	p("### Acquire and release\n")
	p("Cycles on uncontended locks, with %d clients that each have their own connections. The last column is for a single client.\n", compared)
	p("| System | Durable | Cycles/s | Server CPU per cycle, µs | Acquire p50 / p99, ms | Cycles/s of one client |")
	p("|---|---|---|---|---|---|")
	for _, s := range r.Systems {
		p("| %s | %s | %s | %s | %s / %s | %s |", s.title(), s.Durable, s.cycles(compared, perSecond).withRange(), s.cycles(compared, serverCPU).withRange(),
			positive(median(s.cycles(compared, acquireP50))), positive(median(s.cycles(compared, acquireP99))), s.cycles(1, perSecond).withRange())
	}
	p("")
}

func (r *results) clientsTable(p printer) {
	if len(r.Workloads) == 0 {
		return
	}
	p("### Clients and protocols\n")
	p("Three nodes with TLS and an access token. Unless a row says otherwise, %d concurrent workers are spread over the nodes. The Python,", compared)
	p("TypeScript and Java workers run in one process each, which can limit their throughput. `SET NX PX` is released with the usual")
	p("compare-and-delete script.\n")
	p("| Client | Cycles/s | Server CPU per cycle, µs |\n|---|---|---|")
	for _, w := range r.Workloads {
		p("| %s | %s | %s |", w.Workload, figuresOf(w.Runs, perSecond).withRange(), figuresOf(w.Runs, serverCPU).withRange())
	}
	p("")
}

func (r *results) handoffTable(p printer) {
	p("### Hand-off\n")
	p("%d clients compete for one lock. A hand-off lasts from the start of a release until another client has the lock. Fairness is the", r.HandoffClients)
	p("number of grants to the most successful client divided by the number to the least successful one, so 1 is ideal. A slow system")
	p("makes only a few grants per client in one measurement, which inflates its figure even if it is perfectly fair.\n")
	p("| System | Hand-offs/s | p50 / p99, ms | Server CPU per hand-off, µs | Fairness |")
	p("|---|---|---|---|---|")
	for _, s := range r.Systems {
		h := s.handoff()
		if h == nil {
			p("| %s | - | - | - | - |", s.title())
			continue
		}
		fairness := "a client starved"
		if h.Least > 0 {
			fairness = fmt.Sprintf("%.2f", float64(h.Most)/float64(h.Least))
		}
		p("| %s | %s | %s / %s | %s | %s |", s.title(), s.handoffRates().withRange(), digits(h.P50), digits(h.P99), digits(h.ServerCPU), fairness)
	}
	p("\n![Hand-off latency](../docs/plots/handoff.svg)\n")
}

func (r *results) settingsTable(p printer) {
	p("### Versions and settings\n")
	p("Settings that are not listed have their default values.\n")
	p("| System | Version | Settings |")
	p("|---|---|---|")
	for _, s := range r.Systems {
		p("| %s | %s | %s |", s.Name, orDash(s.Version), s.Settings)
	}
	p("")
}

func listFailures(p printer, failures []string) {
	for _, f := range failures {
		p("Not measured: %s.\n", f)
	}
}

// title returns the system's name for a table, in bold for DoubleDutch.
func (s *systemResult) title() string {
	if s.Ours {
		return "**" + s.Name + "**"
	}
	return s.Name
}

// withRange formats the median, the lowest and the highest value, or returns a dash for no values.
func (f figures) withRange() string {
	if len(f) == 0 {
		return "-"
	}
	return fmt.Sprintf("%s (%s–%s)", digits(median(f)), digits(slices.Min(f)), digits(slices.Max(f)))
}

// positive formats a figure, or returns a dash if it was not measured or is negative, as when a
// server shrinks during a memory measurement.
func positive(n float64) string {
	if n <= 0 {
		return "-"
	}
	return digits(n)
}

func orDash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}

// thousands formats a rounded number with thousands separators.
func thousands(n float64) string {
	text := strconv.FormatFloat(n, 'f', 0, 64)
	for at := len(text) - 3; at > 0 && text[at-1] != '-'; at -= 3 {
		text = text[:at] + "," + text[at:]
	}
	return text
}

// digits formats a number with about three significant digits.
func digits(n float64) string {
	switch {
	case n >= 100 || n <= -100:
		return thousands(n)
	case n >= 10:
		return strconv.FormatFloat(n, 'f', 1, 64)
	default:
		return strconv.FormatFloat(n, 'f', 2, 64)
	}
}
