package bench

import (
	"fmt"
	"io"
	"maps"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/doubledutch-lock/doubledutch/internal/cli/cmdutil"
	"github.com/doubledutch-lock/doubledutch/internal/loadgen"
)

// progress is the status line on a terminal.
type progress struct {
	enabled bool
	mu      sync.Mutex // guards out
	out     io.Writer
}

func newProgress(c *cmdutil.Console) *progress {
	return &progress{enabled: cmdutil.IsTerminal(c.Err), out: c.Err}
}

// show redraws the line.
func (p *progress) show(m loadgen.Moment) {
	text := m.Phase + " " + wholeSeconds(m.Elapsed)
	if m.Planned > 0 {
		text += " of " + wholeSeconds(m.Planned)
	}
	if m.WarmingUp {
		text += ", warming up"
	} else {
		text += fmt.Sprintf("  %s/s  p50 %s  p99 %s  errors %s", grouped(m.Recent), formatLatency(m.Latency.P50), formatLatency(m.Latency.P99), grouped(float64(m.Errors)))
	}
	p.write("\r\x1b[K" + text)
}

// clear removes the line.
func (p *progress) clear() { p.write("\r\x1b[K") }

// println replaces the line by a message.
func (p *progress) println(text string) { p.write("\r\x1b[K" + text + "\n") }

func (p *progress) write(text string) {
	if !p.enabled {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	_, _ = io.WriteString(p.out, text)
}

func wholeSeconds(d time.Duration) string { return d.Round(time.Second).String() }

// formatLatency formats seconds with three significant digits: 850ns, 83.1µs, 1.24ms, 12.3s.
func formatLatency(seconds float64) string {
	for _, unit := range []struct {
		name string
		size float64
	}{{"s", 1}, {"ms", 1e-3}, {"µs", 1e-6}} {
		if n := seconds / unit.size; n >= 1 {
			return strconv.FormatFloat(n, 'f', max(0, 3-digitsOf(n)), 64) + unit.name
		}
	}
	return strconv.FormatFloat(seconds*1e9, 'f', 0, 64) + "ns"
}

// digitsOf returns the number of digits before the decimal point.
func digitsOf(n float64) int { return len(strconv.FormatFloat(n, 'f', 0, 64)) }

// grouped formats a whole number with thousands separators.
func grouped(n float64) string {
	text := strconv.FormatFloat(n, 'f', 0, 64)
	for at := len(text) - 3; at > 0 && text[at-1] != '-'; at -= 3 {
		text = text[:at] + "," + text[at:]
	}
	return text
}

// printReport prints the results as tables.
func printReport(w io.Writer, r *loadgen.Report) error {
	t := cmdutil.NewTable(w)
	t.Line(fmt.Sprintf("%s, %d connections to %s (%s)", r.Workload, r.Connections, strings.Join(r.Endpoints, ", "), underTest(r)))
	t.Line("")
	t.Row("", "COUNT", "PER SECOND", "P50", "P90", "P99", "P99.9", "MAX")
	for i := range r.Phases {
		p := &r.Phases[i]
		if len(p.Latency) == 0 {
			t.Row(p.Name, grouped(float64(p.Operations)), grouped(p.PerSecond))
		}
		for _, l := range p.Latency {
			if l.Count == 0 {
				t.Row(label(r, p, l.Of), "0")
				continue
			}
			t.Row(label(r, p, l.Of), grouped(float64(l.Count)), grouped(float64(l.Count)/p.Seconds),
				formatLatency(l.P50), formatLatency(l.P90), formatLatency(l.P99), formatLatency(l.P999), formatLatency(l.Max))
		}
	}
	t.Flush()
	for i := range r.Phases {
		p := &r.Phases[i]
		t.Line("")
		if len(r.Phases) > 1 {
			t.Line(p.Name + ":")
		}
		for _, row := range remarks(r, p) {
			t.Row(row[0], row[1])
		}
		t.Flush()
	}
	if r.Left > 0 {
		t.Line(fmt.Sprintf("\n%s locks could not be released; they expire within %s", grouped(float64(r.Left)), cmdutil.FormatSeconds(r.Settings.TTL)))
	}
	return t.Done()
}

// label names a row. Several phases of a workload may measure the same operation.
func label(r *loadgen.Report, p *loadgen.Phase, of string) string {
	if len(r.Phases) == 1 || p.Name == of {
		return of
	}
	return p.Name + ": " + of
}

// underTest describes the server that was measured.
func underTest(r *loadgen.Report) string {
	text := "DoubleDutch " + cmdutil.Cell(r.Server.Version) + ", one node"
	if r.Server.Nodes > 1 {
		text = fmt.Sprintf("DoubleDutch %s, %d nodes", cmdutil.Cell(r.Server.Version), r.Server.Nodes)
	}
	if r.Server.Volatile {
		text += ", in memory"
	}
	return text + ", interface " + r.Interface
}

// remarks returns the results of a phase other than its latencies.
func remarks(r *loadgen.Report, p *loadgen.Phase) [][2]string {
	rows := [][2]string{{"time", formatLatency(p.Seconds)}, {"errors", failures(p.Errors)}}
	if p.MostServed > 0 && r.Connections > 1 {
		rows = append(rows, [2]string{"fairness", fmt.Sprintf("%s operations on the busiest connection, %s on the least busy", grouped(float64(p.MostServed)), grouped(float64(p.LeastServed)))})
	}
	client := cost(p.ClientCPU, p)
	if p.ClientCPU > 0.7*p.Seconds*float64(runtime.NumCPU()) {
		client += "; the load generator may be the bottleneck"
	}
	rows = append(rows, [2]string{"client CPU", client})
	if p.ServerCPU != nil {
		rows = append(rows,
			[2]string{"server CPU", cost(*p.ServerCPU, p)},
			[2]string{"server memory", fmt.Sprintf("%s, from %s", megabytes(*p.ServerMemory), megabytes(*p.ServerMemoryBefore))})
	}
	return rows
}

func megabytes(n int64) string { return fmt.Sprintf("%.1f MB", float64(n)/1e6) }

// cost formats CPU time in total, in cores, and per operation.
func cost(cpu float64, p *loadgen.Phase) string {
	text := fmt.Sprintf("%s (%.2f cores)", formatLatency(cpu), cpu/p.Seconds)
	if p.Operations > 0 && cpu > 0 && p.Name != "stay" { // in this phase, clients only wait
		text += ", " + formatLatency(cpu/float64(p.Operations)) + " per operation"
	}
	return text
}

// failures lists the error counts by error code.
func failures(errors map[string]int64) string {
	var all []string
	for _, code := range slices.Sorted(maps.Keys(errors)) {
		all = append(all, fmt.Sprintf("%s %s", grouped(float64(errors[code])), cmdutil.Cell(code)))
	}
	if len(all) == 0 {
		return "none"
	}
	return strings.Join(all, ", ")
}
