package main

import (
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"
)

// results holds all figures of a run.
type results struct {
	Date    string  `json:"date"`
	Machine machine `json:"machine"`
	Seconds float64 `json:"seconds"` // of each measurement
	// Ratios holds the runs with minimal clients, one per round, by server and workload.
	Ratios map[string][]cycleRun `json:"ratios,omitempty"`
	Rounds int                   `json:"rounds"`
	// Systems holds the runs with the usual client libraries.
	Systems []*systemResult `json:"systems"`
	// PeerRounds is less than Rounds if the time limit was reached.
	PeerRounds int      `json:"peer_rounds"`
	Failures   []string `json:"failures,omitempty"`
}

// machine describes the machine that ran the benchmark.
type machine struct {
	CPU    string  `json:"cpu"`
	Cores  int     `json:"cores"`
	Kernel string  `json:"kernel"`
	Go     string  `json:"go"`
	Load   float64 `json:"load"`    // load average before the run
	SyncUS float64 `json:"sync_us"` // see syncTime
}

// systemResult holds the measurements of one system.
type systemResult struct {
	*System
	Version  string       `json:"version"`
	Cycles   []cycleRun   `json:"cycles"`
	Handoffs []handoffRun `json:"handoffs"`
	Hold     *holdRun     `json:"hold,omitempty"`
	Wait     *waitRun     `json:"wait,omitempty"`
}

func newResults(o *options, chosen []*System, dir string) *results {
	r := &results{
		Date: time.Now().UTC().Format(time.DateOnly), Machine: thisMachine(dir), Rounds: o.rounds, Seconds: o.time.Seconds(),
	}
	for _, s := range chosen {
		r.Systems = append(r.Systems, &systemResult{System: s})
	}
	return r
}

func thisMachine(dir string) machine {
	m := machine{Cores: runtime.NumCPU(), Go: runtime.Version(), CPU: "unknown", SyncUS: syncTime(dir)}
	text, _ := os.ReadFile("/proc/cpuinfo")
	for line := range strings.Lines(string(text)) {
		if name, value, ok := strings.Cut(line, ":"); ok && strings.TrimSpace(name) == "model name" {
			m.CPU = strings.TrimSpace(value)
		}
	}
	kernel, _ := os.ReadFile("/proc/sys/kernel/osrelease")
	m.Kernel = strings.TrimSpace(string(kernel))
	load, _ := os.ReadFile("/proc/loadavg")
	first, _, _ := strings.Cut(string(load), " ")
	m.Load, _ = strconv.ParseFloat(first, 64)
	return m
}

// syncTime returns the median time to append and sync 4 KiB, in microseconds. It is the lower bound
// on the latency of a durable write.
func syncTime(dir string) float64 {
	f, err := os.Create(filepath.Join(dir, "sync"))
	if err != nil {
		return 0
	}
	defer func() { _ = f.Close() }()
	block := make([]byte, 4096)
	var times []float64
	for range 300 {
		begun := time.Now()
		if _, err := f.Write(block); err != nil {
			return 0
		}
		if err := f.Sync(); err != nil {
			return 0
		}
		times = append(times, float64(time.Since(begun).Microseconds()))
	}
	return median(times)
}

// cycles returns the medians for this number of clients, or nil if there are no measurements.
func (s *systemResult) cycles(clients int) *cycleRun {
	runs := slices.DeleteFunc(slices.Clone(s.Cycles), func(r cycleRun) bool { return r.Clients != clients })
	if len(runs) == 0 {
		return nil
	}
	m := medianRun(runs)
	return &m
}

// medianRun returns the median of each figure.
func medianRun(runs []cycleRun) cycleRun {
	var rate, server, own, p50, p99 []float64
	for _, r := range runs {
		rate, server, own = append(rate, r.PerSecond), append(server, r.ServerCPU), append(own, r.ClientCPU)
		p50, p99 = append(p50, r.P50), append(p99, r.P99)
	}
	return cycleRun{PerSecond: median(rate), ServerCPU: median(server), ClientCPU: median(own), P50: median(p50), P99: median(p99)}
}

// handoff returns the medians, with the grants per client summed over all rounds, or nil if there
// are no measurements.
func (s *systemResult) handoff() *handoffRun {
	if len(s.Handoffs) == 0 {
		return nil
	}
	r := &handoffRun{}
	var rate, server, p50, p99 []float64
	for _, h := range s.Handoffs {
		rate, server, p50, p99 = append(rate, h.PerSecond), append(server, h.ServerCPU), append(p50, h.P50), append(p99, h.P99)
		r.Most, r.Least = r.Most+h.Most, r.Least+h.Least
	}
	r.PerSecond, r.ServerCPU, r.P50, r.P99 = median(rate), median(server), median(p50), median(p99)
	return r
}
