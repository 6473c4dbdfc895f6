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

func newProgress(console *cmdutil.Console) *progress {
	return &progress{enabled: cmdutil.IsTerminal(console.Err), out: console.Err}
}

// show redraws the line.
func (p *progress) show(moment loadgen.Moment) {
	text := moment.Phase + " " + wholeSeconds(moment.Elapsed)
	if moment.Planned > 0 {
		text += " of " + wholeSeconds(moment.Planned)
	}
	if moment.WarmingUp {
		text += ", warming up"
	} else {
		text += fmt.Sprintf("  %s/s  p50 %s  p99 %s  errors %s",
			grouped(moment.Recent), formatLatency(moment.Latency.P50), formatLatency(moment.Latency.P99),
			grouped(float64(moment.Errors)))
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
func printReport(w io.Writer, report *loadgen.Report) error {
	table := cmdutil.NewTable(w)
	table.Line(fmt.Sprintf("%s, %d connections to %s (%s)",
		report.Workload, report.Connections, strings.Join(report.Endpoints, ", "), underTest(report)))
	table.Line("")

	table.Row("", "COUNT", "PER SECOND", "P50", "P90", "P99", "P99.9", "MAX")
	for i := range report.Phases {
		phase := &report.Phases[i]
		if len(phase.Latency) == 0 {
			table.Row(phase.Name, grouped(float64(phase.Operations)), grouped(phase.PerSecond))
		}
		for _, latency := range phase.Latency {
			if latency.Count == 0 {
				table.Row(label(report, phase, latency.Of), "0")
				continue
			}
			table.Row(
				label(report, phase, latency.Of),
				grouped(float64(latency.Count)),
				grouped(float64(latency.Count)/phase.Seconds),
				formatLatency(latency.P50),
				formatLatency(latency.P90),
				formatLatency(latency.P99),
				formatLatency(latency.P999),
				formatLatency(latency.Max),
			)
		}
	}
	table.Flush()

	for i := range report.Phases {
		phase := &report.Phases[i]
		table.Line("")
		if len(report.Phases) > 1 {
			table.Line(phase.Name + ":")
		}
		for _, row := range remarks(report, phase) {
			table.Row(row[0], row[1])
		}
		table.Flush()
	}

	if report.Left > 0 {
		table.Line(fmt.Sprintf("\n%s locks could not be released; they expire within %s",
			grouped(float64(report.Left)), cmdutil.FormatSeconds(report.Settings.TTL)))
	}
	return table.Done()
}

// label names a row. Several phases of a workload may measure the same operation.
func label(report *loadgen.Report, phase *loadgen.Phase, operation string) string {
	if len(report.Phases) == 1 || phase.Name == operation {
		return operation
	}
	return phase.Name + ": " + operation
}

// underTest describes the server that was measured.
func underTest(report *loadgen.Report) string {
	text := "DoubleDutch " + cmdutil.Cell(report.Server.Version) + ", one node"
	if report.Server.Nodes > 1 {
		text = fmt.Sprintf("DoubleDutch %s, %d nodes", cmdutil.Cell(report.Server.Version), report.Server.Nodes)
	}
	if report.Server.Volatile {
		text += ", in memory"
	}
	return text + ", interface " + report.Interface
}

// remarks returns the results of a phase other than its latencies.
func remarks(report *loadgen.Report, phase *loadgen.Phase) [][2]string {
	rows := [][2]string{{"time", formatLatency(phase.Seconds)}, {"errors", failures(phase.Errors)}}
	if phase.MostServed > 0 && report.Connections > 1 {
		rows = append(rows, [2]string{"fairness", fmt.Sprintf(
			"%s operations on the busiest connection, %s on the least busy",
			grouped(float64(phase.MostServed)), grouped(float64(phase.LeastServed)))})
	}

	client := cost(phase.ClientCPU, phase)
	if phase.ClientCPU > 0.7*phase.Seconds*float64(runtime.NumCPU()) {
		client += "; the load generator may be the bottleneck"
	}
	rows = append(rows, [2]string{"client CPU", client})

	if phase.ServerCPU != nil {
		rows = append(rows,
			[2]string{"server CPU", cost(*phase.ServerCPU, phase)},
			[2]string{"server memory", fmt.Sprintf("%s, from %s",
				megabytes(*phase.ServerMemory), megabytes(*phase.ServerMemoryBefore))})
	}
	return rows
}

func megabytes(n int64) string { return fmt.Sprintf("%.1f MB", float64(n)/1e6) }

// cost formats CPU time in total, in cores, and per operation.
func cost(cpu float64, phase *loadgen.Phase) string {
	text := fmt.Sprintf("%s (%.2f cores)", formatLatency(cpu), cpu/phase.Seconds)
	if phase.Operations > 0 && cpu > 0 && phase.Name != "stay" { // in this phase, clients only wait
		text += ", " + formatLatency(cpu/float64(phase.Operations)) + " per operation"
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
