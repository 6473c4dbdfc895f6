package server

import (
	"bytes"
	"net/http"

	"github.com/prometheus/common/expfmt"

	"github.com/doubledutch-lock/doubledutch/internal/apierr"
)

// healthz is the liveness probe. It succeeds whenever the process is running.
func (s *Server) healthz(c *call) error { return c.Text("ok") }

// readyz is the readiness probe. Its error gives a reason, which never contains lock names.
func (s *Server) readyz(c *call) error {
	if s.stopping.Load() {
		return apierr.New(apierr.CodeUnavailable, "The server is shutting down.")
	}
	if st := s.backend.Status(); !st.Ready {
		reason := "The server is not ready yet."
		if st.Reason != "" {
			reason = apierr.Sentence(st.Reason)
		}
		return apierr.New(apierr.CodeUnavailable, reason)
	}
	return c.Text("ok")
}

// metrics handles GET /metrics, in the Prometheus text format.
func (s *Server) metrics(c *call) error {
	families, err := s.stats.Gather()
	if err != nil && len(families) == 0 {
		return &apierr.Error{Code: apierr.CodeInternal, Detail: "Failed to gather the metrics. See the server log for details.", Cause: err}
	}
	var buf bytes.Buffer
	enc := expfmt.NewEncoder(&buf, expfmt.NewFormat(expfmt.TypeTextPlain))
	for _, f := range families {
		if err := enc.Encode(f); err != nil {
			return &apierr.Error{Code: apierr.CodeInternal, Detail: "Failed to encode the metrics. See the server log for details.", Cause: err}
		}
	}
	return c.Respond(http.StatusOK, metricsType, buf.Bytes())
}

var metricsType = []string{string(expfmt.NewFormat(expfmt.TypeTextPlain))}
