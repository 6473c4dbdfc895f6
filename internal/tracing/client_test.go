package tracing_test

import (
	"context"
	"log/slog"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/propagation"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"

	"github.com/doubledutch-lock/doubledutch/client"
	"github.com/doubledutch-lock/doubledutch/internal/server"
	"github.com/doubledutch-lock/doubledutch/internal/server/servertest"
	"github.com/doubledutch-lock/doubledutch/internal/tracing"
)

// These tests of the Go client are here because its own module must not depend on OpenTelemetry.

// newTracedClient returns a client with the option that the manual prints.
func newTracedClient(t *testing.T, endpoint string, options ...client.Option) *client.Client {
	t.Helper()
	withTraces := client.WithTraceContext(func(ctx context.Context, header map[string]string) {
		propagation.TraceContext{}.Inject(ctx, propagation.MapCarrier(header))
	})

	c, err := client.New([]string{endpoint}, append(options, withTraces)...)
	must(t, err)
	t.Cleanup(func() { must(t, c.Close()) })
	return c
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func startSpan(t *testing.T) (context.Context, trace.SpanContext) {
	ctx, span := sdk.NewTracerProvider().Tracer("shop").Start(t.Context(), "checkout")
	t.Cleanup(func() { span.End() })
	return ctx, span.SpanContext()
}

func TestManualPrintsTheTestedOption(t *testing.T) {
	page, err := os.ReadFile("../../docs/operate/monitoring.md")
	must(t, err)
	source, err := os.ReadFile("client_test.go")
	must(t, err)

	_, rest, _ := strings.Cut(string(page), "```go\n")
	example, _, found := strings.Cut(rest, "```")
	unindent := strings.NewReplacer("\t", "").Replace
	if !found || !strings.Contains(unindent(string(source)), unindent(example)) {
		t.Errorf("newTracedClient does not contain the manual's example:\n%s", example)
	}
}

// The client uses its own transport here.
func TestLockAndUnlockJoinTheCallersTrace(t *testing.T) {
	url, exported := collect(t)
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", url)
	tracer, err := tracing.New(t.Context(), "test", slog.New(slog.DiscardHandler))
	must(t, err)
	srv := servertest.Start(t, func(cfg *server.Config) { cfg.Tracer = tracer })
	c := newTracedClient(t, srv.URL)
	ctx, caller := startSpan(t)

	lease, err := c.Lock(ctx, "db")
	must(t, err)
	must(t, lease.Unlock(ctx))

	must(t, srv.Server.Shutdown(t.Context())) // a span can end after its response
	must(t, tracer.Close(t.Context()))

	var children []string
	for _, span := range exported() {
		if trace.TraceID(span.GetTraceId()) == caller.TraceID() && trace.SpanID(span.GetParentSpanId()) == caller.SpanID() {
			children = append(children, span.GetName())
		}
	}
	for _, want := range []string{"POST /v1/locks/{name}", "DELETE /v1/locks/{name}"} {
		if !slices.Contains(children, want) {
			t.Errorf("the caller's span has the children %q, want also %q", children, want)
		}
	}
}

// traceRecorder is a transport that notes which requests have a trace context.
type traceRecorder struct {
	next   http.RoundTripper
	traced sync.Map // bool by "METHOD path"
}

func (r *traceRecorder) RoundTrip(req *http.Request) (*http.Response, error) {
	r.traced.Store(req.Method+" "+req.URL.Path, req.Header.Get("Traceparent") != "")
	return r.next.RoundTrip(req)
}

func TestBackgroundRequestsBelongToNoTrace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv := servertest.Start(t)
		recorder := &traceRecorder{next: srv.Transport}
		c := newTracedClient(t, srv.URL, client.WithHTTPClient(&http.Client{Transport: recorder}))
		ctx, _ := startSpan(t)

		lease, err := c.Lock(ctx, "db")
		must(t, err)
		session, err := c.Open(ctx)
		must(t, err)
		for _, err := range c.Watch(ctx) {
			must(t, err)
			break
		}
		time.Sleep(time.Minute)
		must(t, lease.Unlock(ctx))
		must(t, session.End(ctx))

		sessionPath := "/v1/sessions/" + session.ID()
		for request, want := range map[string]bool{
			"POST /v1/locks/db":     true,
			"DELETE /v1/locks/db":   true,
			"POST /v1/sessions":     true,
			"POST /v1/renew":        false,
			"GET /v1/events":        false,
			"DELETE " + sessionPath: false,
		} {
			if got, _ := recorder.traced.Load(request); got != want {
				t.Errorf("%s: traced is %v, want %t", request, got, want)
			}
		}
	})
}
