package tracing

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"strings"
	"testing"

	"go.opentelemetry.io/otel"
)

func TestVariables(t *testing.T) {
	const at = "http://me:secret@127.0.0.1:1/x?key=secret"
	for _, c := range []struct {
		variables string
		on        bool
		wrong     string // the environment variable that a warning must name
	}{
		{"", false, ""},
		{"ENDPOINT=" + at, true, ""},
		{"TRACES_ENDPOINT=" + at + " ENDPOINT=http://127.0.0.1:2", true, ""},
		{"ENDPOINT=me:secret@127.0.0.1:1", false, "OTEL_EXPORTER_OTLP_ENDPOINT"},
		{"ENDPOINT=" + at + " SDK_DISABLED=TRUE", false, ""},
		{"ENDPOINT=" + at + " SDK_DISABLED=false", true, ""},
		{"ENDPOINT=" + at + " TRACES_EXPORTER=NONE", false, ""},
		{"ENDPOINT=" + at + " TRACES_EXPORTER=OTLP PROTOCOL=HTTP/Protobuf", true, ""},
		{"ENDPOINT=" + at + " PROTOCOL=grpc", false, "OTEL_EXPORTER_OTLP_PROTOCOL"},
		{"ENDPOINT=" + at + " PROTOCOL=grpc TRACES_PROTOCOL=http/protobuf", true, ""},
		{"ENDPOINT=" + at + " PROTOCOL=http/protobuf TRACES_PROTOCOL=grpc", false, "OTEL_EXPORTER_OTLP_TRACES_PROTOCOL"},
	} {
		t.Run(c.variables, func(t *testing.T) {
			for v := range strings.FieldsSeq(c.variables) {
				name, value, _ := strings.Cut(v, "=")
				if name != "SDK_DISABLED" && name != "TRACES_EXPORTER" {
					name = "EXPORTER_OTLP_" + name
				}
				t.Setenv("OTEL_"+name, value)
			}
			var log bytes.Buffer
			tracer, err := New(t.Context(), "test", slog.New(slog.NewTextHandler(&log, nil)))
			if (tracer != nil) != c.on || err != nil {
				t.Errorf("%v, %v", tracer, err)
			}
			if warned := strings.Contains(log.String(), "level=WARN"); warned != (c.wrong != "") || warned && !strings.Contains(log.String(), "variable="+c.wrong) {
				t.Errorf("got the log %q, want a warning about %q", &log, c.wrong)
			}
			if c.on {
				otel.Handle(fmt.Errorf("traces export: %w", &url.Error{Op: "Post", URL: at, Err: errors.New("refused")}))
			}
			if strings.Contains(log.String(), "secret") || c.on && !strings.Contains(log.String(), "error=refused") || c.on && !strings.Contains(log.String(), "127.0.0.1:1/x") {
				t.Errorf("the log says %s", &log)
			}
			if err := tracer.Close(t.Context()); err != nil {
				t.Error(err)
			}
		})
	}
}
