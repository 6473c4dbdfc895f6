package main

import (
	"fmt"
	"slices"
	"strings"
)

var scaleMarks = marks{
	begin: "<!-- bench-scale: written by `make bench SUITE=scale` from here on -->",
	end:   "<!-- bench-scale: end -->",
}

// summary returns the generated section of the performance page: the size of each kind of object,
// which capacity planning needs. It uses the largest counts, where fixed overhead matters least.
func (r *scaleResults) summary() string {
	var b strings.Builder
	p := func(format string, args ...any) { _, _ = fmt.Fprintf(&b, format+"\n", args...) }
	r.Machine.describe(p, r.Version, r.Date)
	p("Each figure is a single measurement of one durable node with %d TLS connections.\n", scaleConns)
	p("| Figure | Value | Measured with |\n|---|---|---|")
	row := func(figure, value string, count int, what string) {
		p("| %s | %s | %s %s |", figure, value, thousands(float64(count)), what)
	}
	if w, ok := last(r.Waiting); ok {
		row("Memory per waiter", positive(w.Bytes/1024)+" KiB", w.Waiters, "waiters, each on its own connection")
	}
	if s, ok := last(r.Sessions); ok {
		row("Memory per session", positive(s.Bytes)+" bytes", s.Sessions, "sessions")
	}
	if h, ok := last(r.Held); ok {
		row("Memory per held lock", positive(h.Bytes)+" bytes", h.Locks, "held locks")
		row("Size of a snapshot", positive(float64(h.SnapshotBytes)/1e6)+" MB", h.Locks, "held locks")
	}
	return b.String()
}

func last[T any](all []T) (element T, ok bool) {
	if len(all) == 0 {
		return element, false
	}
	return all[len(all)-1], true
}

// details returns the generated section of RESULTS.md.
func (r *scaleResults) details() string {
	var b strings.Builder
	p := func(format string, args ...any) { _, _ = fmt.Fprintf(&b, format+"\n", args...) }
	p("The raw results are in [scale.json](../docs/plots/scale.json).\n")
	r.lockTableTable(p)
	r.heldTable(p)
	r.snapshotTable(p)
	r.footprintTables(p)
	listFailures(p, r.Failures)
	return b.String()
}

func (r *scaleResults) footprintTables(p printer) {
	p("### Waiters\n")
	p("Clients that wait for one lock, each on its own connection.\n")
	p("| Waiters | Server CPU while all wait, %% of a core | Time to serve all, s |\n|---|---|---|")
	for _, w := range r.Waiting {
		p("| %s | %s | %s |", thousands(float64(w.Waiters)), digits(w.CPU*100), digits(w.DrainSec))
	}
	p("\n### Sessions\n")
	p("| Sessions | Opened/s (server CPU, µs) | Renewals/s (µs) |\n|---|---|---|")
	for _, s := range r.Sessions {
		p("| %s | %s | %s |", thousands(float64(s.Sessions)), s.Open, s.Renew)
	}
	p("\n### Short-lived lock names\n")
	p("The size of one server after each of this many lock names has been acquired and released once.\n")
	p("| Lock names | Cycles/s (server CPU, µs) | Memory, MiB | Data directory, MiB |\n|---|---|---|---|")
	for _, n := range r.Names {
		p("| %s | %s | %d | %d |", thousands(float64(n.Names)), n.Cycle, n.Memory>>20, n.Disk>>20)
	}
	p("")
}

// ops returns the lock table operations in the order in which they were measured.
func (r *scaleResults) ops() (ops []string) {
	seen := map[string]bool{}
	for _, t := range r.Table {
		if !seen[t.What] {
			seen[t.What] = true
			ops = append(ops, t.What)
		}
	}
	return ops
}

func (r *scaleResults) lockTableTable(p printer) {
	p("### The lock table alone\n")
	p("Nanoseconds per operation, without network or disk, by the number of held locks.\n")
	header, rule := "| Operation |", "|---|"
	for _, n := range heldSizes {
		header, rule = header+" "+thousands(float64(n))+" |", rule+"---|"
	}
	p("%s\n%s", header, rule)
	for _, op := range r.ops() {
		row := "| " + op + " |"
		for _, n := range heldSizes {
			cell := "-"
			for _, t := range r.Table {
				if t.What == op && t.Held == n {
					cell = digits(t.NS)
				}
			}
			row += " " + cell + " |"
		}
		p("%s", row)
	}
	p("\n![Time per lock table operation by number of held locks](../docs/plots/scale-table.svg)\n")
}

func (r *scaleResults) heldTable(p printer) {
	p("### Held locks\n")
	p("The server grants the locks, renews them for a while, and then runs cycles on other locks. The last column is the time from a start")
	p("until the first grant, after SIGTERM and after SIGKILL.\n")
	p("| Locks | Acquires/s (server CPU, µs) | Renewals/s (µs) | Cycles/s (µs) | Restart / crash recovery, s |")
	p("|---|---|---|---|---|")
	for _, h := range r.Held {
		p("| %s | %s | %s | %s | %.2f / %.2f |", thousands(float64(h.Locks)), h.Take, h.Renew, h.Cycle, h.Restart, h.Recover)
	}
	p("\n![Server CPU per operation by number of held locks](../docs/plots/scale-held.svg)\n")
}

func (r *scaleResults) snapshotTable(p printer) {
	p("### Snapshots\n")
	p("The longest cycle of one client during each snapshot, and during equally long periods without one, while %d connections renew locks.\n", scaleConns)
	p("| Locks | Snapshots | Duration of one, s | Longest cycle during a snapshot: median (max), ms | Without a snapshot |")
	p("|---|---|---|---|---|")
	for _, h := range r.Held {
		if x := h.Snapshotting; x != nil {
			p("| %s | %d | %s | %s | %s |", thousands(float64(h.Locks)), len(x.With), digits(x.Seconds), medianAndMax(x.With), medianAndMax(x.Without))
		}
	}
	p("")
}

// medianAndMax formats the median and maximum, or a dash if there are no values.
func medianAndMax(all []float64) string {
	if len(all) == 0 {
		return "-"
	}
	all = slices.Sorted(slices.Values(all))
	return digits(all[len(all)/2]) + " (" + digits(all[len(all)-1]) + ")"
}

func (c cost) String() string { return thousands(c.PerSecond) + " (" + digits(c.ServerCPU) + ")" }

// plots returns the SVG images by file name.
func (r *scaleResults) plots() map[string]string {
	var table []curve
	for _, op := range r.ops() {
		c := curve{name: op}
		for _, t := range r.Table {
			if t.What == op {
				c.x, c.y = append(c.x, float64(t.Held)), append(c.y, t.NS)
			}
		}
		table = append(table, c)
	}
	take, renew, cycle := curve{name: "acquire"}, curve{name: "renewal"}, curve{name: "cycle on another lock"}
	for _, h := range r.Held {
		for _, c := range []struct {
			*curve
			cpu float64
		}{{&take, h.Take.ServerCPU}, {&renew, h.Renew.ServerCPU}, {&cycle, h.Cycle.ServerCPU}} {
			c.x, c.y = append(c.x, float64(h.Locks)), append(c.y, c.cpu)
		}
	}
	return map[string]string{
		"scale-table.svg": lines("The lock table alone: ns per operation", "held locks", table),
		"scale-held.svg":  lines("Server CPU per operation, µs", "held locks", []curve{take, renew, cycle}),
	}
}
