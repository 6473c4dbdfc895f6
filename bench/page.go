package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// marks are the two lines that enclose a generated section of the performance page.
type marks struct{ begin, end string }

var peerMarks = marks{
	begin: "<!-- bench-peers: written by `make bench-peers` from here on -->",
	end:   "<!-- bench-peers: end -->",
}

// The generated files, relative to the root of the repository.
const (
	pagePath = "docs/reference/performance.md"
	plotsDir = "docs/plots"
)

// publish writes the plots, and puts text between the marks of the performance page. If o.out has
// no page yet, it starts from the one in o.root.
func publish(o *options, m marks, text string, plots map[string]string) error {
	old, err := os.ReadFile(filepath.Join(o.out, pagePath))
	if errors.Is(err, os.ErrNotExist) {
		old, err = os.ReadFile(filepath.Join(o.root, pagePath))
	}
	if err != nil {
		return err
	}
	page, err := m.replaceBetween(string(old), text)
	if err != nil {
		return fmt.Errorf("%s: %w", pagePath, err)
	}
	for name, svg := range plots {
		if err := writeFile(filepath.Join(o.out, plotsDir, name), svg); err != nil {
			return err
		}
	}
	return writeFile(filepath.Join(o.out, pagePath), page)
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

// text returns the generated section of the page.
func (r *results) text() string {
	var b strings.Builder
	p := func(format string, args ...any) { _, _ = fmt.Fprintf(&b, format+"\n", args...) }
	r.Machine.describe(p, r.Date)
	rounds := fmt.Sprintf("%d rounds", r.Rounds)
	if r.PeerRounds != r.Rounds {
		rounds += fmt.Sprintf(" (%d in the tables that include other systems than Redis)", r.PeerRounds)
	}
	p("Throughput, latency and CPU figures are medians of %s. A measurement lasts %g s, or twice as long with a shared connection.", rounds, r.Seconds)
	p("The raw results are in [peers.json](../plots/peers.json).\n")
	r.ratioTables(p)
	r.cyclesTable(p)
	r.handoffTable(p)
	r.holdTable(p)
	r.settingsTable(p)
	listFailures(p, r.Failures)
	return b.String()
}

// printer appends a formatted line to the page.
type printer func(format string, args ...any)

func (m machine) describe(p printer, date string) {
	p("Measured on %s, on %d cores (%s) with Linux %s and %s. The load average before the run was %.1f.", date, m.Cores, m.CPU, m.Kernel, m.Go, m.Load)
	p("Appending and syncing 4 KiB took %.0f µs.", m.SyncUS)
}

// compared is the number of clients for which the tables show CPU time and latency.
const compared = 64

func (r *results) cyclesTable(p printer) {
	var names []string
	for _, n := range clientCounts {
		names = append(names, strconv.Itoa(n))
	}
	p("### Acquire and release\n")
	p("Cycles on uncontended locks, with one connection per client. CPU time and latency are for %d clients.\n", compared)
	p("| System | Durable | Cycles/s with %s clients | Server CPU per cycle, µs | Acquire p50 / p99, ms |", strings.Join(names, " / "))
	p("|---|---|---|---|---|")
	for _, s := range r.Systems {
		var rates []string
		for _, n := range clientCounts {
			rates = append(rates, rate(s.cycles(n)))
		}
		at := s.cycles(compared)
		if at == nil {
			p("| %s | %s | %s | - | - |", s.title(), s.Durable, strings.Join(rates, " / "))
			continue
		}
		p("| %s | %s | %s | %s | %s / %s |", s.title(), s.Durable, strings.Join(rates, " / "), digits(at.ServerCPU), digits(at.P50), digits(at.P99))
	}
	p("\n![Cycles per second by number of clients](../plots/cycles.svg)\n")
	p("![Server CPU per cycle](../plots/cpu.svg)\n")
}

func (r *results) handoffTable(p printer) {
	p("### Hand-off\n")
	p("%d clients compete for one lock. A hand-off lasts from the start of a release until another client has the lock. Fairness is the", handoffClients)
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
		p("| %s | %s | %s / %s | %s | %s |", s.title(), thousands(h.PerSecond), digits(h.P50), digits(h.P99), digits(h.ServerCPU), fairness)
	}
	p("\n![Hand-off latency](../plots/handoff.svg)\n")
}

func (r *results) holdTable(p printer) {
	p("### Held locks and waiters\n")
	p("%d clients acquire up to %s locks within %g s and renew them. Separately, %d clients wait for one lock. Memory is the growth of", holders, thousands(heldLocks), acquirePeriods*r.Seconds, waiterCount)
	p("the server processes in a single run, so it is coarse; \"n/a\" means that the client does not renew locks explicitly.\n")
	p("| System | Bytes per lock | Renewals/s (server CPU, µs) | KiB per waiter | Server CPU while all wait, %% of a core |")
	p("|---|---|---|---|---|")
	for _, s := range r.Systems {
		bytes, renewals, waiting, cpu := "-", "-", "-", "-"
		if h := s.Hold; h != nil {
			bytes, renewals = positive(h.Bytes), "n/a"
			if h.Renewals > 0 {
				renewals = fmt.Sprintf("%s (%s)", thousands(h.Renewals), digits(h.RenewCPU))
			}
		}
		if w := s.Wait; w != nil {
			waiting, cpu = positive(w.Bytes/1024), digits(w.CPU*100)
		}
		p("| %s | %s | %s | %s | %s |", s.title(), bytes, renewals, waiting, cpu)
	}
	p("")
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

func rate(p *cycleRun) string {
	if p == nil {
		return "-"
	}
	return thousands(p.PerSecond)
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
