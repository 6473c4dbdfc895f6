package server

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/doubledutch-lock/doubledutch/internal/diagnostics"
)

// attentionGauges count the locks that need attention, from the newest survey.
type attentionGauges struct {
	server   *Server
	findings *prometheus.Desc
}

func newAttentionGauges(s *Server) *attentionGauges {
	return &attentionGauges{s, desc("attention", "Number of diagnostic findings, by kind. GET /v1/attention lists the locks and gives advice.", "kind")}
}

// Describe names the gauges.
func (g *attentionGauges) Describe(ch chan<- *prometheus.Desc) { ch <- g.findings }

// Collect reads them. While the node has no table, they are left out.
func (g *attentionGauges) Collect(ch chan<- prometheus.Metric) {
	counts, err := g.server.v1.Attention()
	if err != nil {
		return
	}
	for _, kind := range diagnostics.Kinds {
		ch <- prometheus.MustNewConstMetric(g.findings, prometheus.GaugeValue, float64(counts[kind]), string(kind))
	}
}
