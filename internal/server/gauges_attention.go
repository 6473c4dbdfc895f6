package server

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/doubledutch-lock/doubledutch/internal/diagnostics"
)

// attentionGauges exports the number of diagnostic findings in the latest survey, and of overdue
// tasks.
type attentionGauges struct {
	server   *Server
	findings *prometheus.Desc
	overdue  *prometheus.Desc
}

func newAttentionGauges(s *Server) *attentionGauges {
	return &attentionGauges{
		s,
		desc("attention", "Number of diagnostic findings, by kind. GET /v1/attention lists the locks and gives advice.", "kind"),
		desc("overdue_tasks", "Number of scheduled tasks with a run that can no longer succeed in time."),
	}
}

// Describe implements prometheus.Collector.
func (g *attentionGauges) Describe(ch chan<- *prometheus.Desc) {
	ch <- g.findings
	ch <- g.overdue
}

// Collect implements prometheus.Collector. It reports nothing until the node has joined a cluster.
func (g *attentionGauges) Collect(ch chan<- prometheus.Metric) {
	counts, err := g.server.v1.Attention()
	if err != nil {
		return
	}
	send(ch, g.overdue, float64(g.server.v1.OverdueTasks()))
	for _, kind := range diagnostics.Kinds {
		ch <- prometheus.MustNewConstMetric(g.findings, prometheus.GaugeValue, float64(counts[kind]), string(kind))
	}
}
