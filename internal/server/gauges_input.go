package server

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/doubledutch-lock/doubledutch/internal/netutil"
)

func newInputGauge(queue *netutil.InputQueue) prometheus.Collector {
	return prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Namespace: namespace,
		Name:      "input_queue_delay_seconds",
		Help:      "How long the oldest HTTP input has been waiting for its turn.",
	}, func() float64 { return queue.Delay().Seconds() })
}
