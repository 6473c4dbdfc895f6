package server

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/doubledutch-lock/doubledutch/internal/diagnostics"
)

var (
	memoryLive = desc("memory_live_bytes",
		"Size of the heap that the last garbage collection found in use.")
	memoryLimit = desc("memory_limit_bytes",
		"Memory limit of the Go runtime, or half of the machine's memory if there is none.")
)

// memoryGauges reports the live heap, and the limit that the alert compares it with.
type memoryGauges struct{ server *Server }

// Describe implements prometheus.Collector.
func (memoryGauges) Describe(ch chan<- *prometheus.Desc) {
	ch <- memoryLive
	ch <- memoryLimit
}

// Collect implements prometheus.Collector.
func (g memoryGauges) Collect(ch chan<- prometheus.Metric) {
	memory := g.server.readMemory()
	send(ch, memoryLive, float64(memory.Live))
	send(ch, memoryLimit, float64(memory.Limit))
}

// readMemory returns the memory use for both the metrics and the findings.
func (s *Server) readMemory() diagnostics.Memory {
	if s.config.MachineMemory == nil {
		return diagnostics.ReadMemory(0)
	}
	return diagnostics.ReadMemory(s.config.MachineMemory())
}
