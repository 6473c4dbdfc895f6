package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

var scaleMarks = marks{
	begin: "<!-- bench-scale: written by `make bench-scale` from here on -->",
	end:   "<!-- bench-scale: end -->",
}

// publish writes the page's part and the plots.
func (r *scaleResults) publish(root string) error {
	if err := rewritePage(root, scaleMarks, r.text()); err != nil {
		return err
	}
	for name, svg := range r.plots() {
		if err := os.WriteFile(filepath.Join(root, "docs", "plots", name), []byte(svg), 0o644); err != nil {
			return err
		}
	}
	return nil
}

func (r *scaleResults) text() string {
	var b strings.Builder
	p := func(format string, args ...any) { _, _ = fmt.Fprintf(&b, format+"\n", args...) }
	p("Measured on %s with version %s: %d cores (%s), Linux %s, %s; load before the run %.1f. 4 KiB appended and synced took %.0f µs. One run, one", r.Date,
		orDash(r.Version), r.Machine.Cores, r.Machine.CPU, r.Machine.Kernel, r.Machine.Go, r.Machine.Load, r.Machine.SyncUS)
	p("durable node, %d connections, the clients on the same cores. All figures, also of waiting clients, sessions and names that come and go: [scale.json](../plots/scale.json).\n", scaleConns)
	r.lockTableTable(p)
	r.heldTable(p)
	r.snapshotTable(p)
	return b.String()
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
	p("**The lock table alone**: ns for one operation, by the number of locks that are held:\n")
	header, rule := "| operation |", "|---|"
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
	p("\n![cost of an operation of the lock table by the number of locks held](../plots/scale-table.svg)\n")
}

func (r *scaleResults) heldTable(p printer) {
	p("**Held locks**: a server takes them, renews them for a while, and does pairs of other names. A restart is after SIGTERM, a recovery after")
	p("kill -9, each until the first lock is granted.\n")
	p("| locks | taken/s (server CPU, µs) | renewals/s (µs) | pairs/s (µs) | bytes of memory for each | restart / recovery, s | newest snapshot |")
	p("|---|---|---|---|---|---|---|")
	for _, h := range r.Held {
		snapshot := "none was due"
		if h.SnapshotBytes > 0 {
			snapshot = thousands(float64(h.SnapshotBytes)) + " bytes"
		}
		p("| %s | %s | %s | %s | %s | %.2f / %.2f | %s |", thousands(float64(h.Locks)), h.Take, h.Renew, h.Cycle, digits(h.Bytes), h.Restart, h.Recover, snapshot)
	}
	p("\n![server CPU of a request by the number of locks held](../plots/scale-held.svg)\n")
}

func (r *scaleResults) snapshotTable(p printer) {
	p("**Snapshots**: the longest pair of one client while the server writes a snapshot, and in the same time without one. %d others renew locks meanwhile.\n", scaleConns)
	p("| locks | snapshots | one takes, s | longest pair: median (most), ms | without a snapshot |")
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
	take, renew, cycle := curve{name: "acquire"}, curve{name: "renewal"}, curve{name: "pair of other names"}
	for _, h := range r.Held {
		for _, c := range []struct {
			*curve
			cpu float64
		}{{&take, h.Take.ServerCPU}, {&renew, h.Renew.ServerCPU}, {&cycle, h.Cycle.ServerCPU}} {
			c.x, c.y = append(c.x, float64(h.Locks)), append(c.y, c.cpu)
		}
	}
	return map[string]string{
		"scale-table.svg": lines("The lock table alone: ns for an operation", "locks held", table),
		"scale-held.svg":  lines("Server CPU for a request, µs", "locks held", []curve{take, renew, cycle}),
	}
}
