package loadgen

import (
	"github.com/HdrHistogram/hdrhistogram-go"
)

// Report holds the results of a run. Times are in seconds and sizes in bytes. Its JSON form is
// documented in the help of "doubledutch bench".
type Report struct {
	Workload    string   `json:"workload"`
	Interface   string   `json:"interface"`
	Endpoints   []string `json:"endpoints"`
	Server      Server   `json:"server"`
	Connections int      `json:"connections"`
	Settings    Settings `json:"settings"`
	// Interrupted reports that the run was stopped early.
	Interrupted bool `json:"interrupted"`
	// Phases are in chronological order. Pairs and Handoff have one phase.
	Phases []Phase `json:"phases"`
	// Left is the number of leases and queue positions that could not be released. They will
	// expire.
	Left int `json:"left"`
}

// Server is the server's description of itself.
type Server struct {
	Version  string `json:"version"`
	Nodes    int    `json:"nodes"`
	Volatile bool   `json:"volatile"`
}

// Settings are the parts of the plan that affect the results.
type Settings struct {
	WarmUp   float64 `json:"warm_up"`
	Duration float64 `json:"duration"`
	TTL      float64 `json:"ttl"`
	Rate     float64 `json:"rate"`
	Names    int     `json:"names"`
	Locks    int     `json:"locks"`
	Owner    int     `json:"owner_size"`
	Metadata int     `json:"metadata_size"`
}

// Phase holds the results of one part of a run.
type Phase struct {
	Name       string  `json:"name"`
	Seconds    float64 `json:"seconds"`
	Operations int64   `json:"operations"`
	PerSecond  float64 `json:"per_second"`
	// Outside counts the operations that finished during the warm-up or after the end of the phase.
	Outside int64            `json:"outside"`
	Latency []Latency        `json:"latency"`
	Errors  map[string]int64 `json:"errors"`
	// The highest and lowest number of operations that any connection completed.
	MostServed  int64 `json:"most_served"`
	LeastServed int64 `json:"least_served"`
	// ClientCPU is the CPU time of this process, or 0 if the platform does not report it.
	ClientCPU float64 `json:"client_cpu"`
	// The servers' CPU time, and their resident memory at the start and end of the phase. They are
	// nil unless Options.PIDs is set.
	ServerCPU          *float64 `json:"server_cpu,omitempty"`
	ServerMemoryBefore *int64   `json:"server_memory_before,omitempty"`
	ServerMemory       *int64   `json:"server_memory,omitempty"`
}

// Latency summarises the latency distribution of one kind of operation.
type Latency struct {
	Of    string  `json:"of"`
	Count int64   `json:"count"`
	P50   float64 `json:"p50"`
	P90   float64 `json:"p90"`
	P99   float64 `json:"p99"`
	P999  float64 `json:"p99_9"`
	Max   float64 `json:"max"`
}

func newLatency(operation string, histogram *hdrhistogram.Histogram) Latency {
	if histogram.TotalCount() == 0 {
		return Latency{Of: operation}
	}

	percentiles := histogram.ValueAtPercentilesSlice([]float64{50, 90, 99, 99.9})
	return Latency{
		Of:    operation,
		Count: histogram.TotalCount(),
		P50:   seconds(percentiles[0]),
		P90:   seconds(percentiles[1]),
		P99:   seconds(percentiles[2]),
		P999:  seconds(percentiles[3]),
		Max:   seconds(histogram.Max()),
	}
}

// seconds converts nanoseconds to seconds.
func seconds(ns int64) float64 { return float64(ns) / 1e9 }

// newReport returns a report with the fields that are known before the run.
func newReport(plan *Plan, server Server) *Report {
	report := &Report{
		Workload:    plan.Workload,
		Interface:   plan.Interface,
		Server:      server,
		Connections: plan.Connections,
		Settings: Settings{
			WarmUp:   plan.WarmUp.Seconds(),
			Duration: plan.Duration.Seconds(),
			TTL:      plan.TTL.Seconds(),
			Rate:     plan.Rate,
			Owner:    plan.Owner,
			Metadata: plan.Metadata,
		},
	}

	switch plan.Workload {
	case Pairs:
		report.Settings.Names = plan.Names
	case Hold:
		report.Settings.Locks = plan.Locks
		report.Settings.Rate = float64(plan.Locks) / plan.interval().Seconds()
		fallthrough
	case Wait:
		report.Settings.WarmUp = 0
	}

	for _, endpoint := range plan.Endpoints {
		report.Endpoints = append(report.Endpoints, endpoint.URL)
	}
	return report
}
