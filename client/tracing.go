package client

import (
	"context"
	"maps"
	"net/http"
	"regexp"
	"strings"
)

// The headers of W3C Trace Context, in the form under which a custom transport looks them up.
const (
	traceParent = "Traceparent"
	traceState  = "Tracestate"
)

// maxTraceHeader is the length up to which W3C Trace Context asks for a header to be passed on.
const maxTraceHeader = 512

// validTraceParent matches a version, a trace ID, a span ID and flags. Later versions may add fields.
var validTraceParent = regexp.MustCompile(`^[0-9a-f]{2}-[0-9a-f]{32}-[0-9a-f]{16}-[0-9a-f]{2}(-.*)?$`)

// WithTraceContext makes the server's spans part of the caller's trace. Before a request, the client
// calls inject with the request's context and an empty map. It sends the map's "traceparent" and
// "tracestate" if they are valid, and nothing else. inject must be safe for concurrent use, and must
// not block. With OpenTelemetry:
//
//	client.WithTraceContext(func(ctx context.Context, header map[string]string) {
//		propagation.TraceContext{}.Inject(ctx, propagation.MapCarrier(header))
//	})
//
// Background renewals, watches and [Session.End] belong to no trace. Do not use [WithHTTPClient] for
// tracing, because the client then cannot leave a partitioned node behind a TCP load balancer.
func WithTraceContext(inject func(ctx context.Context, header map[string]string)) Option {
	return func(cfg *config) error {
		cfg.injectTrace = inject
		return nil
	}
}

// traced returns req with the trace context of ctx. It does not change req, which an earlier attempt
// may still be reading.
func (c *Client) traced(ctx context.Context, req *request) *request {
	if c.config.injectTrace == nil {
		return req
	}

	injected := map[string]string{}
	c.config.injectTrace(ctx, injected)
	header := traceHeader(injected)
	if header == nil {
		return req
	}

	maps.Copy(header, req.header)
	traced := *req
	traced.header = header
	return &traced
}

// traceHeader returns the trace context in injected, or nil if there is none. It drops invalid
// values, because tracing must never fail a request.
func traceHeader(injected map[string]string) map[string]string {
	header := map[string]string{}
	for name, value := range injected {
		name = http.CanonicalHeaderKey(name)
		if (name == traceParent || name == traceState) && isTraceValue(value) {
			header[name] = value
		}
	}

	if !validTraceParent.MatchString(header[traceParent]) {
		return nil // a state means nothing without its parent
	}
	return header
}

func isTraceValue(value string) bool {
	isUnprintable := func(r rune) bool { return r < ' ' || r > '~' }
	return len(value) <= maxTraceHeader && !strings.ContainsFunc(value, isUnprintable)
}
