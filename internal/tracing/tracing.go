// Package tracing exports OpenTelemetry traces. Each HTTP request is a span in the client's trace,
// with a child span for each command that it commits. Tracing is off, and costs nothing, unless the
// standard environment variables name a collector.
//
// Spans contain no lock names, owners or lock keys.
package tracing

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"strings"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/sdk/resource"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
)

// Tracer creates the spans of one server. A nil Tracer means that tracing is off.
type Tracer struct {
	provider *sdk.TracerProvider
	tracer   trace.Tracer
}

// New returns a Tracer configured by OTEL_EXPORTER_OTLP_ENDPOINT and related environment variables,
// or nil if they name no collector. A collector that the server cannot use is only a warning,
// because some platforms set these variables for every process.
func New(ctx context.Context, version string, log *slog.Logger) (*Tracer, error) {
	variable, endpoint := setting("ENDPOINT")
	isTurnedOff := strings.EqualFold(os.Getenv("OTEL_SDK_DISABLED"), "true") ||
		strings.EqualFold(os.Getenv("OTEL_TRACES_EXPORTER"), "none")
	if endpoint == "" || isTurnedOff {
		return nil, nil
	}

	if name, protocol := setting("PROTOCOL"); protocol != "" && !strings.EqualFold(protocol, "http/protobuf") {
		log.Warn("tracing is disabled: the server supports only http/protobuf; use that protocol, usually on the collector's port 4318",
			"variable", name, "protocol", protocol)
		return nil, nil
	}
	collector, err := url.Parse(endpoint)
	if err != nil || collector.Host == "" { // "localhost:4318" parses as a URL with the scheme "localhost"
		log.Warn("tracing is disabled: the endpoint is not a URL such as http://collector:4318", "variable", variable)
		return nil, nil
	}

	otel.SetErrorHandler(otel.ErrorHandlerFunc(func(err error) {
		if urlErr := (*url.Error)(nil); errors.As(err, &urlErr) {
			err = urlErr.Err // the URL may contain credentials
		}
		log.Warn("failed to export traces", "error", err)
	}))

	exporter, err := otlptracehttp.New(ctx)
	if err != nil {
		log.Warn("tracing is disabled: cannot set up the exporter; check the OTEL_EXPORTER_OTLP_* variables", "error", err)
		return nil, nil
	}

	res, err := resource.New(
		ctx,
		resource.WithAttributes(attribute.String("service.name", "doubledutch"), attribute.String("service.version", version)),
		resource.WithFromEnv(),
	)
	if err != nil && !errors.Is(err, resource.ErrPartialResource) {
		return nil, fmt.Errorf("traces: %w", err)
	}
	provider := sdk.NewTracerProvider(sdk.WithBatcher(exporter), sdk.WithResource(res))

	collector.RawQuery = "" // some collectors take an API key there
	log.Info("sending traces", "endpoint", collector.Redacted())
	return &Tracer{provider, provider.Tracer("github.com/doubledutch-lock/doubledutch")}, nil
}

// setting returns an exporter setting and the name of its environment variable. The variable for
// traces takes precedence over the general one.
func setting(what string) (name, value string) {
	name = "OTEL_EXPORTER_OTLP_TRACES_" + what
	if value = os.Getenv(name); value == "" {
		name = "OTEL_EXPORTER_OTLP_" + what
		value = os.Getenv(name)
	}
	return name, value
}

// Close flushes pending spans.
func (t *Tracer) Close(ctx context.Context) error {
	if t == nil {
		return nil
	}
	return t.provider.Shutdown(ctx)
}

// Request starts a request's span. It returns the request with the span in its context, and a
// function that ends the span. Pass it the response status, or 0 if no response was sent.
func (t *Tracer) Request(r *http.Request, route string) (*http.Request, func(status int)) {
	ctx := propagation.TraceContext{}.Extract(r.Context(), propagation.HeaderCarrier(r.Header))
	ctx, span := t.tracer.Start(ctx, r.Method+" "+route, trace.WithSpanKind(trace.SpanKindServer),
		trace.WithAttributes(attribute.String("http.request.method", r.Method), attribute.String("http.route", route)))

	return r.WithContext(ctx), func(status int) {
		if status != 0 {
			span.SetAttributes(attribute.Int("http.response.status_code", status))
		}
		if status >= http.StatusInternalServerError {
			span.SetStatus(codes.Error, "")
		}
		span.End()
	}
}

// Change starts the span of a command to the lock table, and returns a function that ends it.
func (t *Tracer) Change(ctx context.Context, kind string) (context.Context, func(err error)) {
	if !trace.SpanContextFromContext(ctx).IsSampled() {
		return ctx, func(error) {}
	}

	ctx, span := t.tracer.Start(ctx, "log entry", trace.WithAttributes(attribute.String("doubledutch.command", kind)))
	return ctx, func(err error) {
		// Cancellation means that the client left.
		if err != nil && !errors.Is(err, context.Canceled) {
			span.SetStatus(codes.Error, "")
		}
		span.End()
	}
}
