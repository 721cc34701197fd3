package telemetry

import (
	"context"
	"slices"
	"strings"

	"go.opentelemetry.io/otel/baggage"

	"github.com/chroniklog/chronik/storage/record"
)

const (
	baggageHeader = "baggage"
	// maxBaggageBytes is below the 8 KiB that W3C Baggage allows, because each record of a request gets a copy.
	maxBaggageBytes = 1024
	maxParsedBytes  = 8192
)

type baggageKey struct{}

// WithBaggage returns a context with the entries of a W3C baggage header that are valid and fit into 1 KiB. They
// keep their spelling, because the libraries of different languages disagree about the meaning of a plus sign.
func WithBaggage(ctx context.Context, header string) context.Context {
	var kept []byte
	parsed := 0
	for entry := range strings.SplitSeq(header, ",") {
		if parsed += len(entry) + 1; parsed > maxParsedBytes+1 {
			break
		}
		entry = strings.TrimSpace(entry)
		if len(kept)+len(entry) > maxBaggageBytes || strings.ContainsFunc(entry, func(r rune) bool { return r < ' ' || r > '~' }) {
			continue
		}
		if valid, _ := baggage.Parse(entry); valid.Len() == 1 {
			kept = append(append(kept, entry...), ',')
		}
	}
	if kept == nil && ctx.Value(baggageKey{}) == nil {
		return ctx
	}
	return context.WithValue(ctx, baggageKey{}, kept[:max(len(kept)-1, 0)])
}

// InjectBaggage returns a copy of headers with the baggage of WithBaggage appended. It returns headers itself if there is
// none, or if the record has its own baggage or trace context, and so comes from another operation than the request.
func InjectBaggage(ctx context.Context, headers []record.HeaderKV) []record.HeaderKV {
	value, _ := ctx.Value(baggageKey{}).([]byte)
	if len(value) == 0 || slices.ContainsFunc(headers, func(h record.HeaderKV) bool {
		return strings.EqualFold(h.Key, baggageHeader) || strings.EqualFold(h.Key, TraceparentHeader)
	}) {
		return headers
	}
	return append(slices.Clip(headers), record.HeaderKV{Key: baggageHeader, Value: value})
}
