package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/baggage"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"
)

// maxLinks is OpenTelemetry's default limit for a span.
const maxLinks = 128

// maxBaggageBytes is how much baggage a node stores in a record.
const maxBaggageBytes = 1024

// tracer creates spans by OpenTelemetry's messaging conventions. The zero value is off.
// It always propagates in the W3C format, because the nodes read no other.
type tracer struct{ spans trace.Tracer }

func newTracer(o AppOptions) tracer {
	if o.NoTracing {
		return tracer{}
	}
	provider := o.TracerProvider
	if provider == nil {
		provider = otel.GetTracerProvider()
	}
	return tracer{provider.Tracer("github.com/chroniklog/chronik/server/client")}
}

// start omits the topic if it is empty, as for a transaction with several.
func (t tracer) start(
	ctx context.Context, kind trace.SpanKind, operation, topic string, links ...trace.Link,
) (context.Context, trace.Span) {
	if t.spans == nil {
		return ctx, noop.Span{}
	}
	attributes := []attribute.KeyValue{
		attribute.String("messaging.system", "chronik"),
		attribute.String("messaging.operation.name", operation),
		attribute.String("messaging.operation.type", operation),
	}
	if topic != "" {
		attributes = append(attributes, attribute.String("messaging.destination.name", topic))
	}
	name := strings.TrimSpace(operation + " " + topic)
	return t.spans.Start(ctx, name, trace.WithSpanKind(kind), trace.WithAttributes(attributes...), trace.WithLinks(links...))
}

// sendKey marks the context of a send span. No other request joins a trace.
type sendKey struct{}

func (t tracer) startSend(ctx context.Context, topic string, links ...trace.Link) (context.Context, trace.Span) {
	ctx, span := t.start(ctx, trace.SpanKindProducer, "send", topic, links...)
	return context.WithValue(ctx, sendKey{}, t.spans != nil), span
}

func setTraceHeaders(ctx context.Context, header http.Header) {
	if traced, _ := ctx.Value(sendKey{}).(bool); traced {
		propagation.TraceContext{}.Inject(ctx, propagation.HeaderCarrier(header))
		if text := baggageText(ctx); text != "" && header.Get("Baggage") == "" {
			header.Set("Baggage", text)
		}
	}
}

// baggageText returns the entries of the caller's baggage that fit into a record, in the W3C format.
func baggageText(ctx context.Context) (text string) {
	members := baggage.FromContext(ctx).Members()
	slices.SortFunc(members, func(a, b baggage.Member) int { return strings.Compare(a.Key(), b.Key()) })
	for _, m := range members {
		if longer := strings.Trim(text+","+m.String(), ","); len(longer) <= maxBaggageBytes {
			text = longer
		}
	}
	return text
}

// withRecordBaggage adds a record's baggage to that of the worker.
func withRecordBaggage(ctx context.Context, headers []Header) context.Context {
	text := headerValue(headers, "baggage")
	if text == "" {
		return ctx
	}
	all := baggage.FromContext(ctx)
	own, _ := baggage.Parse(text) // malformed baggage is ignored
	for _, m := range own.Members() {
		all, _ = all.SetMember(m) // a parsed member is valid
	}
	return baggage.ContextWithBaggage(ctx, all)
}

// startCreate puts the caller's trace context and baggage into a record, unless it has its own, and returns the record's context.
func (t tracer) startCreate(ctx context.Context, topic string, r *OutRecord) (trace.SpanContext, trace.Span) {
	var span trace.Span = noop.Span{}
	switch parent := trace.SpanFromContext(ctx); {
	case t.spans == nil:
		return trace.SpanContext{}, span
	case slices.ContainsFunc(r.Headers, named("traceparent")):
		return contextOf(r.Headers), span
	case parent.IsRecording():
		ctx, span = t.start(ctx, trace.SpanKindProducer, "create", topic)
	}
	carrier := propagation.MapCarrier{}
	propagation.TraceContext{}.Inject(ctx, carrier)
	if !slices.ContainsFunc(r.Headers, named("baggage")) {
		carrier["baggage"] = baggageText(ctx)
	}
	for _, name := range []string{"traceparent", "tracestate", "baggage"} {
		if value := carrier[name]; value != "" {
			r.Headers = append(r.Headers, Header{name, []byte(value)})
		}
	}
	return trace.SpanContextFromContext(ctx), span
}

// startBatch joins a trace only if all records belong to it, because a node gives the request's context to records without one.
func (t tracer) startBatch(ctx context.Context, topic string, batch []*Pending) (context.Context, trace.Span) {
	parent := batch[0].origin
	var links []trace.Link
	if slices.ContainsFunc(batch, func(p *Pending) bool { return p.origin.TraceID() != parent.TraceID() }) {
		parent = trace.SpanContext{}
		for _, p := range batch {
			if p.origin.IsValid() && len(links) < maxLinks {
				links = append(links, trace.Link{SpanContext: p.origin})
			}
		}
	}
	ctx = baggage.ContextWithoutBaggage(ctx) // each record has that of its own caller
	ctx, span := t.startSend(trace.ContextWithSpanContext(ctx, parent), topic, links...)
	span.SetAttributes(attribute.Int("messaging.batch.message_count", len(batch)))
	for _, p := range batch {
		p.span.AddLink(trace.Link{SpanContext: span.SpanContext()})
	}
	return ctx, span
}

// startProcess continues the record's trace. delivery is 0 outside a queue.
func (t tracer) startProcess(ctx context.Context, group string, r *Record, delivery int) (context.Context, trace.Span) {
	if t.spans == nil {
		return ctx, noop.Span{}
	}
	ctx = withRecordBaggage(ctx, r.Headers)
	ctx, span := t.start(trace.ContextWithSpanContext(ctx, contextOf(r.Headers)), trace.SpanKindConsumer, "process", r.Topic)
	if span.IsRecording() {
		span.SetAttributes(
			attribute.String("messaging.consumer.group.name", group),
			attribute.String("messaging.destination.partition.id", strconv.Itoa(int(r.Partition))),
			attribute.Int64("messaging.kafka.offset", r.Offset),
		)
		if delivery > 0 {
			span.SetAttributes(attribute.Int("chronik.delivery", delivery))
		}
	}
	return ctx, span
}

func contextOf(headers []Header) trace.SpanContext {
	parent := headerValue(headers, "traceparent")
	if parent == "" {
		return trace.SpanContext{}
	}
	carrier := propagation.MapCarrier{"traceparent": parent, "tracestate": headerValue(headers, "tracestate")}
	return trace.SpanContextFromContext(propagation.TraceContext{}.Extract(context.Background(), carrier))
}

// pollingKey marks the context of a worker or consumer, whose polls a node does not trace.
type pollingKey struct{}

// withoutSpan keeps polls and acknowledgments out of the caller's trace, even with an instrumented transport.
func withoutSpan(ctx context.Context) context.Context {
	return trace.ContextWithSpanContext(context.WithValue(ctx, pollingKey{}, true), trace.SpanContext{})
}

func endJobSpan(span trace.Span, r *JobResult, options ...trace.SpanEndOption) {
	span.SetAttributes(attribute.String("chronik.outcome", r.Outcome))
	if r.Outcome == JobPostponed {
		span.End(options...)
		return
	}
	if r.traceback != "" {
		span.SetAttributes(attribute.String("exception.stacktrace", r.traceback))
	}
	endSpan(span, r.Err, options...)
}

// endWriteSpan does not count a failed condition as an error, because the caller has asked for that outcome.
func endWriteSpan(span trace.Span, err error) {
	if p, ok := errors.AsType[*Problem](err); ok && p != nil && p.Status == http.StatusPreconditionFailed {
		span.SetAttributes(attribute.String("chronik.outcome", p.Code))
		err = nil
	}
	endSpan(span, err)
}

func endSpan(span trace.Span, err error, options ...trace.SpanEndOption) {
	if err != nil && span.IsRecording() {
		span.SetAttributes(attribute.String("error.type", errorType(err)))
		span.SetStatus(codes.Error, shorten(fmt.Sprint(err)))
	}
	span.End(options...)
}

func errorType(err error) string {
	if p, ok := errors.AsType[*Problem](err); ok && p != nil && p.Code != "" {
		return p.Code
	}
	if errors.Is(err, ErrJobTimeout) {
		return "timeout"
	}
	for errors.Unwrap(err) != nil {
		err = errors.Unwrap(err)
	}
	return fmt.Sprintf("%T", err)
}
