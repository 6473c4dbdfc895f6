package server

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/doubledutch-lock/doubledutch/internal/netutil"
)

func newHandshakeGauge(queue *netutil.HandshakeQueue) prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Namespace: namespace,
		Name:      "tls_handshakes_waiting",
		Help:      "Number of TLS handshakes on the client ports that are waiting for a processor.",
	}, func() float64 { return float64(queue.Len()) })
}
