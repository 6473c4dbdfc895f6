package main

import (
	"context"
	"math"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"
)

// results holds all figures of a run.
type results struct {
	Date    string  `json:"date"`
	Version string  `json:"version"` // see sourceVersion
	Machine machine `json:"machine"`
	Seconds float64 `json:"seconds"` // of each measurement
	Rounds  int     `json:"rounds"`
	// HandoffClients is the number of clients that competed for one lock.
	HandoffClients int      `json:"handoff_clients"`
	Monitor        *monitor `json:"monitor,omitempty"`

	Systems   []*systemResult   `json:"systems"`
	Workloads []*workloadResult `json:"workloads,omitempty"`
	Failures  []string          `json:"failures,omitempty"`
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
	Idle     []idleRun    `json:"idle,omitempty"`
}

func newResults(ctx context.Context, o *options, chosen []*System, dir string) *results {
	r := &results{
		Date: time.Now().UTC().Format(time.DateOnly), Version: sourceVersion(o.root), Machine: thisMachine(ctx, dir),
		Rounds: o.rounds, Seconds: o.time.Seconds(), HandoffClients: compared,
	}
	for _, s := range chosen {
		r.Systems = append(r.Systems, &systemResult{System: s})
	}
	return r
}

// sourceVersion returns the version of the repository at root, as "make build" names it, except that
// the files that the benchmarks write do not make it dirty. One run can therefore follow another.
func sourceVersion(root string) string {
	out, err := exec.Command("git", "-C", root, "describe", "--tags", "--always").Output()
	if err != nil {
		return "unknown"
	}
	version := strings.TrimPrefix(strings.TrimSpace(string(out)), "client/")
	diff := exec.Command("git", "-C", root, "diff", "--quiet", "HEAD", "--", ":!"+plotsDir, ":!"+pagePath, ":!"+detailsPath, ":!"+readmePath)
	if diff.Run() != nil {
		version += "-dirty"
	}
	return version
}

// thisMachine describes the machine, once it has recovered from the builds and from an earlier run.
func thisMachine(ctx context.Context, dir string) machine {
	m := machine{Cores: runtime.NumCPU(), Go: runtime.Version(), CPU: "unknown", Load: settledLoad(ctx, loadAverage)}
	m.SyncUS = syncTime(dir, 300)
	text, _ := os.ReadFile("/proc/cpuinfo")
	for line := range strings.Lines(string(text)) {
		if name, value, ok := strings.Cut(line, ":"); ok && strings.TrimSpace(name) == "model name" {
			m.CPU = strings.TrimSpace(value)
		}
	}
	kernel, _ := os.ReadFile("/proc/sys/kernel/osrelease")
	m.Kernel = strings.TrimSpace(string(kernel))
	return m
}

const (
	// idleLoad is the load average up to which a machine counts as idle.
	idleLoad = 0.2
	// loadInterval spans several of the kernel's updates of the load average.
	loadInterval = 20 * time.Second
)

// settledLoad waits while the load average is falling towards idleLoad, and returns it. If other work
// keeps it up, the benchmark runs anyway, and its page shows that load.
func settledLoad(ctx context.Context, read func() float64) float64 {
	load := read()
	for before := math.Inf(1); load > idleLoad && load < before && ctx.Err() == nil; before, load = load, read() {
		progress("waiting for the load average to fall from %.1f", load)
		pause(ctx, loadInterval)
	}
	return load
}

// loadAverage returns the load average of the last minute, or 0 if it is unknown.
func loadAverage() float64 {
	text, _ := os.ReadFile("/proc/loadavg")
	first, _, _ := strings.Cut(string(text), " ")
	load, _ := strconv.ParseFloat(first, 64)
	return load
}

// system returns the results of the named system, which are empty if it was not measured.
func (r *results) system(name string) *systemResult {
	if i := slices.IndexFunc(r.Systems, func(s *systemResult) bool { return s.Name == name }); i >= 0 {
		return r.Systems[i]
	}
	return &systemResult{System: &System{Name: name}}
}

// clientRuns returns the runs of a workload of the production configuration, if it has any.
func (r *results) clientRuns(name string) []cycleRun {
	if i := slices.IndexFunc(r.Workloads, func(w *workloadResult) bool { return w.Workload == name }); i >= 0 {
		return r.Workloads[i].Runs
	}
	return nil
}

// figures holds one figure's value in each round.
type figures []float64

func perSecond(r cycleRun) float64  { return r.PerSecond }
func serverCPU(r cycleRun) float64  { return r.ServerCPU }
func acquireP50(r cycleRun) float64 { return r.P50 }
func acquireP99(r cycleRun) float64 { return r.P99 }

func figuresOf(runs []cycleRun, figure func(cycleRun) float64) (all figures) {
	for _, r := range runs {
		all = append(all, figure(r))
	}
	return all
}

// cycles returns a figure of the runs with this number of clients.
func (s *systemResult) cycles(clients int, figure func(cycleRun) float64) figures {
	return figuresOf(slices.DeleteFunc(slices.Clone(s.Cycles), func(r cycleRun) bool { return r.Clients != clients }), figure)
}

func (s *systemResult) handoffRates() (rates figures) {
	for _, run := range s.Handoffs {
		rates = append(rates, run.PerSecond)
	}
	return rates
}

// handoff returns the medians of CPU time and latency, with the grants per client summed over
// all rounds, or nil if there are no measurements.
func (s *systemResult) handoff() *handoffRun {
	if len(s.Handoffs) == 0 {
		return nil
	}
	r := &handoffRun{}
	var server, p50, p99 []float64
	for _, h := range s.Handoffs {
		server, p50, p99 = append(server, h.ServerCPU), append(p50, h.P50), append(p99, h.P99)
		r.Most, r.Least = r.Most+h.Most, r.Least+h.Least
	}
	r.ServerCPU, r.P50, r.P99 = median(server), median(p50), median(p99)
	return r
}
