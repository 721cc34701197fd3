package client

import (
	"context"
	"io"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/baggage"
	"go.opentelemetry.io/otel/codes"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	"go.opentelemetry.io/otel/trace"
)

func tracedTopic(t *testing.T, off bool) (topic *TopicHandle, spans *tracetest.SpanRecorder, request func() context.Context) {
	spans = tracetest.NewSpanRecorder()
	provider := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(spans))
	return testTopic(t, AppOptions{TracerProvider: provider, NoTracing: off}, TopicSpec{}), spans, func() context.Context {
		ctx, _ := provider.Tracer("test").Start(t.Context(), "request")
		return ctx
	}
}

func traceOf(ctx context.Context) trace.TraceID { return trace.SpanContextFromContext(ctx).TraceID() }

func TestEveryWritePathPassesOnItsTrace(t *testing.T) {
	for _, off := range []bool{false, true} {
		topic, spans, request := tracedTopic(t, off)
		for name, write := range writePaths(topic) {
			ctx := request()
			check(t, write(ctx, Message{Value: name}))
			records := storedRecords(t, topic)
			stamped := contextOf(records[len(records)-1].Headers).TraceID() == traceOf(ctx)
			sent := slices.ContainsFunc(spans.Ended(), func(s sdktrace.ReadOnlySpan) bool {
				return s.Name() == "send "+topic.name && s.SpanContext().TraceID() == traceOf(ctx)
			})
			if stamped == off || sent == off {
				t.Errorf("%s with NoTracing=%v: context in the record: %v, span: %v", name, off, stamped, sent)
			}
		}
	}
}

func TestBatchedRecordsKeepTheirOwnTraces(t *testing.T) {
	topic, spans, request := tracedTopic(t, false)
	p := topic.Producer(ProducerOptions{Linger: time.Hour})
	callers := []context.Context{request(), t.Context(), request()}
	for _, ctx := range callers {
		check(t, errorOf(p.Send(ctx, Message{Value: 1})))
	}
	check(t, p.Close())
	send := spans.Ended()[0]
	if send.Parent().IsValid() || len(send.Links()) != 2 || !spans.Ended()[1].Links()[0].SpanContext.Equal(send.SpanContext()) {
		t.Errorf("%s has the parent %v and the links %v", send.Name(), send.Parent(), send.Links())
	}
	want := []trace.TraceID{traceOf(callers[0]), send.SpanContext().TraceID(), traceOf(callers[2])}
	for i, r := range storedRecords(t, topic) {
		if got := contextOf(r.Headers).TraceID(); got != want[i] {
			t.Errorf("record %d has trace %v, want %v", i, got, want[i])
		}
	}
}

func TestHandlersContinueTheRecordsTrace(t *testing.T) {
	topic, spans, request := tracedTopic(t, false)
	origin, topics := request(), []string{topic.name}
	check(t, errorOf(topic.Write(origin, Message{Value: 1})))
	results := []error{Postpone(0), ReleaseJob(io.EOF, 0), nil, io.EOF}
	handle := func(ctx context.Context, _ *Record) (err error) {
		if traceOf(ctx) != traceOf(origin) || !trace.SpanFromContext(ctx).IsRecording() {
			t.Error("the handler does not run in a span of the record's trace")
		}
		err, results = results[0], results[1:]
		return err
	}
	check(t, topic.app.Queue(topic.name).Work(request(), WorkOptions{Topics: topics, UntilEmpty: true}, func(ctx context.Context, job *Delivery) error {
		return handle(ctx, &job.Record)
	}))
	_ = topic.app.Group("g"+topic.name).Consume(request(), ConsumeOptions{Topics: topics}, handle) // The span has the error.
	for i, outcome := range []string{JobPostponed, JobReleased, JobAccepted, ""} {
		s := spans.Ended()[i+1]
		attributes := attribute.NewSet(s.Attributes()...)
		got, _ := attributes.Value("chronik.outcome")
		failed := i%2 == 1
		if s.Name() != "process "+topic.name || got.AsString() != outcome ||
			(s.Status().Code == codes.Error) != failed || attributes.HasValue("error.type") != failed {
			t.Errorf("span %d: %s %v %v", i, s.Name(), s.Status(), s.Attributes())
		}
	}
}

func TestBaggageOfEveryWritePathReachesTheHandler(t *testing.T) {
	topic, _, _ := tracedTopic(t, false)
	paths, large := writePaths(topic), strings.Repeat("x", maxBaggageBytes)
	for name, write := range paths {
		sent, err := baggage.Parse("large=" + large + ",path=" + url.PathEscape(name))
		check(t, err)
		check(t, write(baggage.ContextWithBaggage(t.Context(), sent), Message{Value: name}))
	}
	own, _ := baggage.Parse("worker=w")
	options := WorkOptions{Topics: []string{topic.name}, UntilEmpty: true, Concurrency: 1}
	check(t, topic.app.Queue(topic.name).Work(baggage.ContextWithBaggage(t.Context(), own), options, func(ctx context.Context, _ *Delivery) error {
		if got := baggage.FromContext(ctx); got.Len() == 2 && got.Member("worker").Value() == "w" {
			delete(paths, got.Member("path").Value())
		}
		return nil
	}))
	for name := range paths {
		t.Errorf("the baggage of %s is missing", name)
	}
}

func TestFailedConditionIsNoErrorOfTheWriteSpan(t *testing.T) {
	topic, spans, _ := tracedTopic(t, false)
	for i, status := range []int{412, 403} {
		_, span := topic.app.tracer.startSend(t.Context(), topic.name)
		endWriteSpan(span, &Problem{Status: status, Code: "code"})
		if got := spans.Ended()[i].Status(); (got.Code == codes.Error) != (status == 403) {
			t.Errorf("%d: %v", status, got)
		}
	}
}
