package telemetry

import (
	"context"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"github.com/chroniklog/chronik/storage/record"
)

const (
	spanPush     = "push"
	attrDelivery = attribute.Key("chronik.delivery")
)

// Pushed describes one webhook request. It has only the URL's host, because the rest may be secret.
type Pushed struct {
	Queue, Topic string
	Partition    int32
	Record       *record.Record
	Delivery     int
	Host         string
}

// PushSpan is the span "push" of a webhook request. The zero value records nothing.
type PushSpan struct{ span trace.Span }

// StartPush starts a span in the trace of the record's producer. The returned context has the trace
// context for the endpoint, which is the record's own if tracer is nil, and the record's baggage.
func StartPush(ctx context.Context, tracer trace.Tracer, p Pushed) (context.Context, PushSpan) {
	if len(p.Record.Headers) > 0 {
		ctx = trace.ContextWithRemoteSpanContext(ctx, HeaderSpanContext(p.Record.Headers))
		ctx = WithBaggage(ctx, (&headerCarrier{p.Record.Headers}).Get(baggageHeader))
	}
	if tracer == nil {
		return ctx, PushSpan{}
	}
	ctx, span := tracer.Start(ctx, spanPush, trace.WithSpanKind(trace.SpanKindClient))
	if span.IsRecording() {
		span.SetAttributes(attrSystem.String(ServiceName), attrOperation.String(spanPush), AttrGroup.String(p.Queue),
			attrDestination.String(p.Topic), attrPartition.Int(int(p.Partition)), attrOffset.Int64(p.Record.Offset),
			attrDelivery.Int(p.Delivery), AttrServerAddress.String(p.Host))
	}
	return ctx, PushSpan{span}
}

// End ends the span. status is 0 without a response, and failure is empty after a success.
func (s PushSpan) End(status int, failure string) {
	if s.span == nil {
		return
	}
	if status != 0 {
		s.span.SetAttributes(AttrStatus.Int(status))
	}
	if failure != "" {
		s.span.SetStatus(codes.Error, failure)
	}
	s.span.End()
}
