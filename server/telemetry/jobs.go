package telemetry

import (
	"context"
	"time"

	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"
)

// Delivery is one delivery of a job to a worker, from its lock to its outcome.
type Delivery struct {
	Parent       trace.SpanContext // the record's
	Start        time.Time
	Queue, Topic string
	Partition    int32
	Offset       int64
	Count        int

	Outcome string
	Failure string // the reason, if it has failed
	Dead    bool
}

// Export creates the span "deliver TOPIC" of a delivery that ends now. An open span would take far more memory during the lock.
func (d *Delivery) Export(tracer trace.Tracer) {
	ctx := trace.ContextWithRemoteSpanContext(context.Background(), d.Parent)
	_, span := tracer.Start(ctx, operationDeliver+" "+d.Topic, trace.WithTimestamp(d.Start), trace.WithSpanKind(trace.SpanKindConsumer),
		trace.WithAttributes(attrSystem.String(ServiceName), attrOperation.String(operationDeliver), AttrGroup.String(d.Queue),
			attrDestination.String(d.Topic), attrPartition.Int(int(d.Partition)), attrOffset.Int64(d.Offset),
			attrDelivery.Int(d.Count), attrOutcome.String(d.Outcome)))
	if d.Failure != "" {
		span.SetAttributes(AttrErrorType.String(d.Outcome), attrDead.Bool(d.Dead))
		span.SetStatus(codes.Error, d.Failure)
	}
	span.End()
}
