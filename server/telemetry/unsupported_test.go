package telemetry

import (
	"bytes"
	"fmt"
	"log/slog"
	"strings"
	"testing"
)

func TestExportersAndPropagatorsAreHonoredOrReported(t *testing.T) {
	const exporter, propagators = "OTEL_TRACES_EXPORTER", "OTEL_PROPAGATORS"
	for _, c := range []struct {
		variable, value string
		endpoint        bool
		spans           int
		warning         string
	}{
		{exporter, "", false, 0, ""},
		{exporter, " OTLP ", true, 1, ""},
		{exporter, "none", true, 0, ""},
		{exporter, "otlp", false, 0, "no endpoint"},
		{exporter, "console", false, 0, "unsupported=console\n"},
		{exporter, "zipkin", true, 1, "unsupported=zipkin\n"},
		{exporter, "console, otlp,none", true, 1, "unsupported=console,none\n"},
		{propagators, "TraceContext,", true, 1, ""},
		{propagators, "tracecontext, baggage", true, 1, ""},
		{propagators, "none", true, 1, "unsupported=none\n"},
		{propagators, "b3,jaeger", false, 0, "unsupported=b3,jaeger\n"},
	} {
		t.Run(fmt.Sprintf("%s=%s endpoint=%t", c.variable, c.value, c.endpoint), func(t *testing.T) {
			receiver, log := startReceiver(t), &bytes.Buffer{}
			if !c.endpoint {
				t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", "")
			}
			t.Setenv(c.variable, c.value)
			tracing, err := NewTracing(t.Context(), TracingOptions{Logger: slog.New(slog.NewTextHandler(log, nil))})
			if err != nil {
				t.Fatal(err)
			}
			if tracer := tracing.Tracer(); tracer != nil {
				_, span := tracer.Start(t.Context(), "x")
				span.End()
			}
			if err := tracing.Shutdown(t.Context()); err != nil {
				t.Error(err)
			}
			if n := len(receiver.Spans()); n != c.spans {
				t.Errorf("%d spans arrived, want %d", n, c.spans)
			}
			got := log.String()
			if strings.Contains(got, "variable="+c.variable) != (c.warning != "") || !strings.Contains(got, c.warning) {
				t.Errorf("log %q, want warning %q", got, c.warning)
			}
		})
	}
}
