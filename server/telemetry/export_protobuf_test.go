package telemetry

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/testing/protocmp"
	"pgregory.net/rapid"
)

// wireClient keeps the last upload as a collector would decode it.
type wireClient struct{ got tracepb.TracesData }

func (*wireClient) Start(context.Context) error { return nil }
func (*wireClient) Stop(context.Context) error  { return nil }
func (c *wireClient) UploadTraces(_ context.Context, list []*tracepb.ResourceSpans) error {
	b, err := proto.Marshal(&tracepb.TracesData{ResourceSpans: list})
	return errors.Join(err, proto.Unmarshal(b, &c.got))
}

func TestProtobufExporterAgreesWithTheSDK(t *testing.T) {
	text := rapid.Custom(func(t *rapid.T) string {
		return strings.Repeat(rapid.String().Draw(t, "text"), rapid.SampledFrom([]int{1, 1, 20, 2000}).Draw(t, "times"))
	})
	attrs := rapid.SliceOfN(rapid.Custom(func(t *rapid.T) attribute.KeyValue {
		key := attribute.Key(fmt.Sprint("k", rapid.Byte().Draw(t, "key")))
		return rapid.SampledFrom([]attribute.KeyValue{
			key.String(text.Draw(t, "s")), key.Int64(rapid.Int64().Draw(t, "i")), key.Bool(rapid.Bool().Draw(t, "b")),
			key.Float64(rapid.Float64().Draw(t, "f")),
		}).Draw(t, "attribute")
	}), 0, 5)
	state, _ := trace.ParseTraceState("a=b")
	remote := trace.NewSpanContext(trace.SpanContextConfig{
		TraceID: trace.TraceID{1}, SpanID: trace.SpanID{2}, TraceFlags: trace.FlagsSampled, TraceState: state, Remote: true,
	})
	rapid.Check(t, func(t *rapid.T) {
		recorder := tracetest.NewSpanRecorder()
		tracer := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(recorder), sdktrace.WithRawSpanLimits(sdktrace.SpanLimits{
			AttributeValueLengthLimit: -1, AttributeCountLimit: 3, EventCountLimit: 2, LinkCountLimit: 2,
			AttributePerEventCountLimit: 2, AttributePerLinkCountLimit: 2,
		})).Tracer("scope")
		known := []trace.SpanContext{{}, remote}
		for range rapid.IntRange(1, 3).Draw(t, "spans") {
			ctx := trace.ContextWithSpanContext(context.Background(), rapid.SampledFrom(known).Draw(t, "parent"))
			_, span := tracer.Start(ctx, text.Draw(t, "name"), trace.WithAttributes(attrs.Draw(t, "attributes")...),
				trace.WithSpanKind(trace.SpanKind(rapid.IntRange(0, 5).Draw(t, "kind"))))
			for range rapid.IntRange(0, 3).Draw(t, "events and links") {
				span.AddEvent(text.Draw(t, "event"), trace.WithAttributes(attrs.Draw(t, "attributes")...),
					trace.WithTimestamp(time.Unix(0, rapid.Int64().Draw(t, "time"))))
				span.AddLink(trace.Link{SpanContext: rapid.SampledFrom(known).Draw(t, "link"), Attributes: attrs.Draw(t, "attributes")})
			}
			span.SetStatus(codes.Code(rapid.IntRange(0, 2).Draw(t, "status")), text.Draw(t, "description"))
			span.End()
			known = append(known, span.SpanContext())
		}
		var ours, theirs wireClient
		exporter, err := newProtobufExporter(t.Context(), &ours)
		err = errors.Join(err, exporter.ExportSpans(t.Context(), recorder.Ended()),
			otlptrace.NewUnstarted(&theirs).ExportSpans(t.Context(), recorder.Ended()))
		if err != nil {
			t.Fatal(err)
		}
		if !proto.Equal(&theirs.got, &ours.got) {
			t.Fatal(cmp.Diff(&theirs.got, &ours.got, protocmp.Transform()))
		}
	})
}
