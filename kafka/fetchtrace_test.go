package kafka_test

import (
	"context"
	"sync/atomic"
	"testing"

	"go.opentelemetry.io/otel/sdk/trace/tracetest"

	"github.com/chroniklog/chronik/kafka"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/telemetry"
)

// streamCounter counts the reads that may be streamed.
type streamCounter struct {
	fakeNode
	streams atomic.Int32
}

func (n *streamCounter) Read(ctx context.Context, req server.ReadRequest) (server.ReadResult, error) {
	if req.Stream {
		n.streams.Add(1)
	}
	return n.fakeNode.Read(ctx, req)
}

// A fetch is either sampled, and then has its records in memory for the span's links, or it may be streamed.
func TestOnlySampledFetchesAreBuffered(t *testing.T) {
	const fetches = 40
	for _, c := range []struct {
		ratio       string
		least, most int // sampled fetches
	}{{"0", 0, 0}, {"0.5", 1, fetches - 1}, {"1", fetches, fetches}} {
		t.Run(c.ratio, func(t *testing.T) {
			t.Setenv("OTEL_TRACES_SAMPLER", "parentbased_traceidratio")
			t.Setenv("OTEL_TRACES_SAMPLER_ARG", c.ratio)
			exporter := tracetest.NewInMemoryExporter()
			tracing, err := telemetry.NewTracing(t.Context(), telemetry.TracingOptions{Node: 1, Exporter: exporter})
			if err != nil {
				t.Fatal(err)
			}
			l, n := listenTCP(t), new(streamCounter)
			serve(t, kafka.New(kafka.Options{Broker: n, Logs: n, Tracer: tracing.Tracer()}), l, server.Via{})
			r := (&broker{addr: l.Addr().String()}).raw(t)
			for range fetches {
				r.ask(fetchFrom("t", 0, 0))
			}
			spans := map[string]int{}
			for _, span := range exporter.GetSpans() {
				spans[span.Name]++
			}
			sampled, streamed := spans["Fetch"], int(n.streams.Load())
			if sampled < c.least || sampled > c.most || spans["receive"] != sampled || streamed != fetches-sampled {
				t.Errorf("%d fetches gave the spans %v, and %d could be streamed", fetches, spans, streamed)
			}
		})
	}
}
