package telemetry

import (
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/encoding/protowire"
)

// protobufExporter sends spans with the SDK's client, but encodes them itself. The SDK's exporter first builds a
// message for every span, link and attribute, which is a third of the cost of a sampled request.
type protobufExporter struct {
	*otlptrace.Exporter
	client otlptrace.Client
	size   int // of the last export, in bytes; the SDK never runs two exports at once
}

// newProtobufExporter starts client, which must send protobuf and not JSON.
func newProtobufExporter(ctx context.Context, client otlptrace.Client) (sdktrace.SpanExporter, error) {
	exporter, err := otlptrace.New(ctx, client)
	return &protobufExporter{Exporter: exporter, client: client}, err
}

// ExportSpans implements sdktrace.SpanExporter. All spans must come from one tracer.
func (e *protobufExporter) ExportSpans(ctx context.Context, spans []sdktrace.ReadOnlySpan) error {
	if len(spans) == 0 {
		return nil
	}
	w := otlpWriter{b: make([]byte, 0, e.size+e.size/8)}
	w.resourceSpans(spans)
	e.size = len(w.b)
	var message tracepb.ResourceSpans
	message.ProtoReflect().SetUnknown(w.b) // marshaling copies unknown fields unchanged
	if err := e.client.UploadTraces(ctx, []*tracepb.ResourceSpans{&message}); err != nil {
		return fmt.Errorf("traces export: %w", err)
	}
	return nil
}

// otlpWriter encodes messages of OTLP's trace.proto, which defines the field numbers.
type otlpWriter struct{ b []byte }

func (w *otlpWriter) resourceSpans(spans []sdktrace.ReadOnlySpan) {
	resource, scope := spans[0].Resource(), spans[0].InstrumentationScope()
	w.message(1, func() { w.attributes(1, resource.Attributes()) })
	w.message(2, func() {
		w.message(1, func() { w.text(1, scope.Name) })
		for _, s := range spans {
			w.message(2, func() { w.span(s) })
		}
	})
	w.text(3, resource.SchemaURL())
}

func (w *otlpWriter) span(s sdktrace.ReadOnlySpan) {
	sc, parent := s.SpanContext(), s.Parent()
	w.ids(sc)
	w.text(3, sc.TraceState().String())
	if id := parent.SpanID(); id.IsValid() {
		w.bytes(4, id[:])
	}
	w.text(5, s.Name())
	w.number(6, int(s.SpanKind())) // OTLP numbers the kinds as the API does
	w.time(7, s.StartTime())
	w.time(8, s.EndTime())
	w.attributes(9, s.Attributes())
	w.number(10, s.DroppedAttributes())
	for _, e := range s.Events() {
		w.message(11, func() {
			w.time(1, e.Time)
			w.text(2, e.Name)
			w.attributes(3, e.Attributes)
			w.number(4, e.DroppedAttributeCount)
		})
	}
	w.number(12, s.DroppedEvents())
	for _, l := range s.Links() {
		w.message(13, func() {
			w.ids(l.SpanContext)
			w.text(3, l.SpanContext.TraceState().String())
			w.attributes(4, l.Attributes)
			w.number(5, l.DroppedAttributeCount)
			w.flags(6, l.SpanContext.TraceFlags(), l.SpanContext.IsRemote())
		})
	}
	w.number(14, s.DroppedLinks())
	w.message(15, func() { w.status(s.Status()) })
	w.flags(16, sc.TraceFlags(), parent.IsRemote())
}

// ids writes the first two fields of a span or a link.
func (w *otlpWriter) ids(sc trace.SpanContext) {
	traceID, spanID := sc.TraceID(), sc.SpanID()
	w.bytes(1, traceID[:])
	w.bytes(2, spanID[:])
}

func (w *otlpWriter) status(s sdktrace.Status) {
	w.text(2, s.Description)
	switch s.Code {
	case codes.Ok:
		w.number(3, int(tracepb.Status_STATUS_CODE_OK))
	case codes.Error:
		w.number(3, int(tracepb.Status_STATUS_CODE_ERROR))
	}
}

func (w *otlpWriter) flags(field protowire.Number, f trace.TraceFlags, remote bool) {
	flags := tracepb.SpanFlags(f) | tracepb.SpanFlags_SPAN_FLAGS_CONTEXT_HAS_IS_REMOTE_MASK
	if remote {
		flags |= tracepb.SpanFlags_SPAN_FLAGS_CONTEXT_IS_REMOTE_MASK
	}
	w.b = protowire.AppendFixed32(w.tag(field, protowire.Fixed32Type), uint32(flags))
}

func (w *otlpWriter) attributes(field protowire.Number, list []attribute.KeyValue) {
	for i := range list {
		w.message(field, func() {
			w.text(1, string(list[i].Key))
			w.message(2, func() { w.value(list[i].Value) })
		})
	}
}

// value writes an AnyValue. A node's spans have only scalar attributes; any other would become text.
func (w *otlpWriter) value(v attribute.Value) {
	switch v.Type() {
	case attribute.BOOL:
		w.b = protowire.AppendVarint(w.tag(2, protowire.VarintType), protowire.EncodeBool(v.AsBool()))
	case attribute.INT64:
		w.b = protowire.AppendVarint(w.tag(3, protowire.VarintType), uint64(v.AsInt64()))
	case attribute.FLOAT64:
		w.b = protowire.AppendFixed64(w.tag(4, protowire.Fixed64Type), math.Float64bits(v.AsFloat64()))
	default:
		w.b = protowire.AppendString(w.tag(1, protowire.BytesType), v.String())
	}
}

// message writes a nested message. It reserves one byte for the length, and moves the content if that needs more.
func (w *otlpWriter) message(field protowire.Number, content func()) {
	w.b = append(w.tag(field, protowire.BytesType), 0)
	start := len(w.b)
	content()
	var room [binary.MaxVarintLen64]byte
	length := protowire.AppendVarint(room[:0], uint64(len(w.b)-start))
	if w.b[start-1] = length[0]; len(length) > 1 {
		w.b = slices.Insert(w.b, start, length[1:]...)
	}
}

func (w *otlpWriter) tag(field protowire.Number, t protowire.Type) []byte {
	return protowire.AppendTag(w.b, field, t)
}

func (w *otlpWriter) bytes(field protowire.Number, b []byte) {
	w.b = protowire.AppendBytes(w.tag(field, protowire.BytesType), b)
}

func (w *otlpWriter) text(field protowire.Number, s string) {
	if s != "" {
		w.b = protowire.AppendString(w.tag(field, protowire.BytesType), s)
	}
}

func (w *otlpWriter) number(field protowire.Number, n int) {
	if n > 0 {
		w.b = protowire.AppendVarint(w.tag(field, protowire.VarintType), uint64(n))
	}
}

func (w *otlpWriter) time(field protowire.Number, t time.Time) {
	w.b = protowire.AppendFixed64(w.tag(field, protowire.Fixed64Type), uint64(max(t.UnixNano(), 0)))
}
