package server

import (
	"bytes"
	"net/http"

	"github.com/prometheus/common/expfmt"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
)

// healthz is the liveness probe. It succeeds whenever the process is running.
func (s *Server) healthz(call *call) error { return call.Text("ok") }

// readyz is the readiness probe. Its error gives a reason, which never contains lock names.
func (s *Server) readyz(call *call) error {
	if s.stopping.Load() {
		return apierr.New(apierr.CodeUnavailable, "The server is shutting down.")
	}
	if status := s.backend.Status(); !status.Ready {
		reason := "The server is not ready yet."
		if status.Reason != "" {
			reason = apierr.Sentence(status.Reason)
		}

		// A watch repeats this probe until it finds a ready node. A load balancer that forwards TCP
		// can choose another node only for a new connection.
		call.W.Header().Set("Connection", "close")
		return apierr.New(apierr.CodeUnavailable, reason)
	}
	return call.Text("ok")
}

// metrics handles GET /metrics, in the Prometheus text format.
func (s *Server) metrics(call *call) error {
	families, err := s.stats.Gather()
	if err != nil && len(families) == 0 {
		return &apierr.Error{
			Code:   apierr.CodeInternal,
			Detail: "Failed to gather the metrics. See the server log for details.",
			Cause:  err,
		}
	}

	var buf bytes.Buffer
	enc := expfmt.NewEncoder(&buf, expfmt.NewFormat(expfmt.TypeTextPlain))
	for _, family := range families {
		if err := enc.Encode(family); err != nil {
			return &apierr.Error{
				Code:   apierr.CodeInternal,
				Detail: "Failed to encode the metrics. See the server log for details.",
				Cause:  err,
			}
		}
	}
	return call.Respond(http.StatusOK, metricsType, buf.Bytes())
}

var metricsType = []string{string(expfmt.NewFormat(expfmt.TypeTextPlain))}
