package server

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/doubledutch-lock/doubledutch/internal/diagnostics"
)

// attentionGauges exports the number of diagnostic findings in the latest survey.
type attentionGauges struct {
	server   *Server
	findings *prometheus.Desc
}

func newAttentionGauges(s *Server) *attentionGauges {
	return &attentionGauges{s, desc("attention", "Number of diagnostic findings, by kind. GET /v1/attention lists the locks and gives advice.", "kind")}
}

// Describe implements prometheus.Collector.
func (g *attentionGauges) Describe(ch chan<- *prometheus.Desc) { ch <- g.findings }

// Collect implements prometheus.Collector. It reports nothing until the node has joined a cluster.
func (g *attentionGauges) Collect(ch chan<- prometheus.Metric) {
	counts, err := g.server.v1.Attention()
	if err != nil {
		return
	}
	for _, kind := range diagnostics.Kinds {
		ch <- prometheus.MustNewConstMetric(g.findings, prometheus.GaugeValue, float64(counts[kind]), string(kind))
	}
}
