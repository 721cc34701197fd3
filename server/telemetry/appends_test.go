package telemetry

import (
	"slices"
	"testing"

	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/chroniklog/chronik/server/partition"
)

// Every append of a commit cycle gets its spans, and its commit links to the first append, which links to many.
func TestCommitLinksLeadToTheFirstAppend(t *testing.T) {
	const count = 2 * maxLinks
	recorder := tracetest.NewSpanRecorder()
	tracer := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(recorder)).Tracer("test")
	appends, pending := NewAppends(tracer, nil), &fakePending{done: make(chan struct{}), cycle: &partition.Cycle{ID: 7}}
	ctx, _ := tracer.Start(t.Context(), "request")
	var all []*Append
	for range count {
		all = append(all, appends.Start(ctx, "t", 0, 1))
		all[len(all)-1].Follow(pending)
	}
	close(pending.done)
	appends.Wait()
	if len(recorder.Ended()) != 2*count || appends.followed != 0 {
		t.Fatalf("%d spans ended, %d appends are still followed", len(recorder.Ended()), appends.followed)
	}
	first := all[0].span.SpanContext()
	for _, span := range recorder.Ended() {
		links := span.Links()
		leads := slices.ContainsFunc(links, func(l sdktrace.Link) bool { return l.SpanContext.Equal(first) })
		switch {
		case span.Name() != spanCommit:
		case span.Parent().Equal(first):
			if len(links) != maxLinks || leads {
				t.Errorf("the first commit has %d links; to its own append: %v", len(links), leads)
			}
		case len(links) != fewLinks || !leads:
			t.Errorf("a commit has %d links; to the first append: %v", len(links), leads)
		}
	}
}
