package telemetry

import (
	"log/slog"
	"slices"
	"strings"
)

// warnPropagators reports propagators that are requested but not used. It applies
// with tracing off, too: a request's traceparent still reaches its records.
func warnPropagators(log *slog.Logger) {
	const variable = "OTEL_PROPAGATORS"
	if names := unsupported(variable, "tracecontext", "baggage"); names != "" {
		log.Warn("unsupported propagators are ignored; tracecontext (W3C traceparent) is always used",
			"variable", variable, "unsupported", names)
	}
}

// warnExporters reports exporters that are requested but will get no spans.
func warnExporters(log *slog.Logger) {
	const variable = "OTEL_TRACES_EXPORTER"
	if exportDisabled() || env(variable) == "" {
		return
	}
	if names := unsupported(variable, "otlp"); names != "" {
		log.Warn("unsupported trace exporters are ignored; use either otlp, with OTEL_EXPORTER_OTLP_ENDPOINT, or none",
			"variable", variable, "unsupported", names)
	} else if !exporterConfigured() {
		log.Warn("tracing is off because the exporter has no endpoint; set OTEL_EXPORTER_OTLP_ENDPOINT", "variable", variable)
	}
}

// unsupported returns a variable's comma-separated list without the supported names.
func unsupported(variable string, supported ...string) string {
	var names []string
	for name := range strings.SplitSeq(env(variable), ",") {
		name = strings.TrimSpace(name)
		if name != "" && !slices.Contains(supported, name) {
			names = append(names, name)
		}
	}
	return strings.Join(names, ",")
}
