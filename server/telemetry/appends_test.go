package telemetry

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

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
	if len(recorder.Ended()) != 2*count || len(appends.waiting) != 0 {
		t.Fatalf("%d spans ended, %d appends are still followed", len(recorder.Ended()), len(appends.waiting))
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

type timedPending struct {
	fakePending
	at time.Time
}

func (p *timedPending) DoneAt() time.Time { return p.at }

// A span ends at the time of its append's result, not at that of the sweep.
func TestAppendSpanEndsWithItsResult(t *testing.T) {
	for _, took := range []time.Duration{0, 3 * time.Millisecond, 3*sweepInterval + time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			recorder := tracetest.NewSpanRecorder()
			tracer := sdktrace.NewTracerProvider(sdktrace.WithSpanProcessor(recorder)).Tracer("test")
			appends, pending := NewAppends(tracer, nil), &timedPending{fakePending: fakePending{done: make(chan struct{})}}
			ctx, _ := tracer.Start(t.Context(), "request")
			if took == 0 {
				close(pending.done)
			}
			appends.Start(ctx, "t", 0, 1).Follow(pending)
			if took > 0 {
				<-time.After(took)
				pending.at = time.Now()
				close(pending.done)
			}
			appends.Wait()
			if span := recorder.Ended()[0]; span.EndTime().Sub(span.StartTime()) != took {
				t.Errorf("the span lasts %v, want %v", span.EndTime().Sub(span.StartTime()), took)
			}
		})
	}
}
