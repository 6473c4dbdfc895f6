package main

import (
	"fmt"
	"strings"
)

// distanceFile is the name of the saved results.
const distanceFile = "distance.json"

var distanceMarks = marks{
	begin: "<!-- bench-distance: written by `make bench SUITE=distance` from here on -->",
	end:   "<!-- bench-distance: end -->",
}

// distanceResults holds all figures of a comparison with distant nodes.
type distanceResults struct {
	Date      string           `json:"date"`
	Version   string           `json:"version"`
	Machine   machine          `json:"machine"`
	Etcd      string           `json:"etcd_version"`
	Distances []distanceResult `json:"distances"`
}

// distanceResult holds one run per place for each system.
type distanceResult struct {
	RoundTrip float64    `json:"round_trip_ms"`
	Ping      float64    `json:"ping_ms"` // the round trip as measured
	PerSecond float64    `json:"acquires_per_second"`
	Acquires  int        `json:"acquires"` // in each run
	Ours      []placeRun `json:"ours"`
	Etcd      []placeRun `json:"etcd"`
}

type placeRun struct {
	Place    string  `json:"place"`
	P50      float64 `json:"p50_ms"` // of an acquire
	P99      float64 `json:"p99_ms"`
	Handoffs float64 `json:"handoffs_per_second,omitzero"`
}

func (r *distanceResults) publish(o *options) error {
	return distanceMarks.rewrite(o, pagePath, r.summary())
}

// summary returns the generated section of the performance page.
func (r *distanceResults) summary() string {
	var b strings.Builder
	p := func(format string, args ...any) { _, _ = fmt.Fprintf(&b, format+"\n", args...) }
	r.Machine.describe(p, r.Version, r.Date)
	p("Each latency is of all rounds together. Each rate of hand-offs is a single measurement, among %d clients.\n", contenders)
	p("| Round trip | Acquires/s | Samples | Client connects to | Acquire p50 / p99, ms | With etcd %s | Hand-offs/s | With etcd |", r.Etcd)
	p("|---|---|---|---|---|---|---|---|")
	for _, d := range r.Distances {
		for i, ours := range d.Ours {
			etcd := d.Etcd[i]
			p("| %.1f ms | %.0f | %s | %s | %s / %s | %s / %s | %s | %s |", d.Ping, d.PerSecond, thousands(float64(d.Acquires)), ours.Place,
				digits(ours.P50), digits(ours.P99), digits(etcd.P50), digits(etcd.P99), ours.handoffs(), etcd.handoffs())
		}
	}
	return b.String()
}

// handoffs returns the table's cell for the rate of hand-offs, which is empty if it was not measured.
func (r placeRun) handoffs() string {
	if r.Handoffs == 0 {
		return ""
	}
	return digits(r.Handoffs)
}
