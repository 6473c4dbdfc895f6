package server

import (
	"time"

	"golang.org/x/time/rate"
)

const (
	// memoryCheckInterval is how often the server compares its live heap with its memory limit.
	memoryCheckInterval = 5 * time.Second
	// memoryWarnInterval is the minimum time between two warnings about it.
	memoryWarnInterval = time.Hour
)

// watchMemory logs the notice near_memory_limit until the server shuts down. The findings end with a
// server that is killed for lack of memory, but its log remains.
func (s *Server) watchMemory() {
	warnings := rate.Sometimes{Interval: memoryWarnInterval}

	s.repeat(memoryCheckInterval, func() {
		for _, finding := range s.readMemory().Findings("This node") {
			warnings.Do(func() { s.log.Warn("running out of memory", "cause", finding.Text, "advice", finding.Advice) })
		}
	})
}
