package main

import (
	"cmp"
	"fmt"
	"slices"
)

func sortBy(order []int, key func(i int) float64) {
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(key(a), key(b)) })
}

// plots returns the SVG images by file name.
func (r *results) plots() map[string]string {
	var cpu, handoffs []bar
	for _, s := range r.Systems {
		if used := median(s.cycles(compared, serverCPU)); used > 0 {
			cpu = append(cpu, bar{name: s.Name, ours: s.Ours, value: used, text: digits(used) + " µs"})
		}
		if h := s.handoff(); h != nil {
			handoffs = append(handoffs, bar{name: s.Name, ours: s.Ours, value: h.P50, mark: h.P99, text: fmt.Sprintf("%s / %s ms", digits(h.P50), digits(h.P99))})
		}
	}
	return map[string]string{
		"cpu.svg":     bars(fmt.Sprintf("Server CPU per cycle with %d clients, µs (lower is better)", compared), cpu),
		"handoff.svg": bars(fmt.Sprintf("Hand-off among %d waiters: p50 (bar) and p99 (whisker), ms (lower is better)", r.HandoffClients), handoffs),
	}
}
