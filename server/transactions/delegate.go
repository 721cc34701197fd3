package transactions

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"go.opentelemetry.io/otel/propagation"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/base/outcome"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/peer"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/server/telemetry"
	"github.com/chroniklog/chronik/server/txn"
	"github.com/chroniklog/chronik/storage/record"
)

// A node may send a request's records together with its begin. The coordinator then writes and commits them itself,
// which saves a round trip. If a write fails, the transaction stays open and the node writes the records as usual.
// Partitions recognize those that they have, and reject the others with the precise error.

// delegatedWait is how long a coordinator waits for the records of a request, and then for its markers.
const delegatedWait = time.Second

// Appender writes to any partition; *server.Broker implements it.
type Appender interface {
	BeginBatch(ctx context.Context, topic string, p int32, r partition.BatchAppend) (*replica.Pending, error)
}

// Location is the position of a record. The answer to a committed request is a JSON list of them.
type Location struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
}

// Records are everything that a request writes.
type Records struct {
	// Batches has a transactional batch for each of Request.Partitions.
	Batches [][]byte
	// Locations are those of the answer, with offsets relative to their batches.
	Locations []Location
	Trace     propagation.MapCarrier `json:",omitempty"`
}

// Coordinates reports whether this node coordinates an id, as far as it knows.
func (f *Front) Coordinates(id string) bool {
	node, err := f.c.findExisting(context.Background(), id)
	return err == nil && node == f.c.o.Node
}

// delegate sends a request with its records to a coordinator, once. If inDoubt is true, that node may have committed
// the request, or may still do so.
func (f *Front) delegate(ctx context.Context, node server.NodeID, r Request) (res reply, inDoubt bool, err error) {
	// A client that disconnects must not end the call, or nobody would abort the records that the coordinator has written.
	ctx, end := telemetry.StartForward(context.WithoutCancel(ctx), f.c.o.Tracer, Topic, f.c.shardNumber(r.ID))
	defer func() { end(err) }()
	records := *r.Records
	records.Trace = propagation.MapCarrier{}
	propagation.TraceContext{}.Inject(ctx, records.Trace)
	r.Records = &records
	w := outcome.Start(ctx)
	res, err = f.router.Send(ctx, node, &call{Op: opBegin, Request: &r}, attemptTimeout+delegatedWait)
	responded := err == nil || res.Fault != fault{}
	unsent := errors.Is(err, forward.ErrUnreachable) && !errors.Is(err, peer.ErrLost)
	inDoubt = res.InDoubt || !responded && !unsent
	if !inDoubt && (err != nil || res.Begun == nil || !res.Begun.Applied) {
		w.Rejected()
	}
	return res, inDoubt, err
}

// run writes the records of a request that has begun, and commits it. It leaves b unchanged if a write fails,
// or if the request was aborted meanwhile. After an error, the commit may still take effect.
func (c *Coordinator) run(ctx context.Context, r *Request, b *Begun) (err error) {
	if r.Records == nil || c.o.Appender == nil || b.Committed {
		return nil
	}
	ctx = propagation.TraceContext{}.Extract(ctx, r.Records.Trace)
	ctx, end := telemetry.StartServedParent(ctx, c.o.Tracer, telemetry.ServedTransaction, Topic, c.shardNumber(r.ID))
	defer func() { end(err) }()
	answer, err := c.writeRecords(ctx, r, b)
	if err != nil {
		c.o.Logger.Debug("the records of a transaction are left to the node that received it", "error", err)
		return nil
	}
	wait := delegatedWait
	if r.NoWait {
		wait = 0
	}
	visible, err := c.finish(ctx, &Ending{ID: r.ID, Owner: r.Owner, Producer: b.Producer, Commit: true, Answer: answer}, wait)
	if errors.Is(err, txn.ErrFenced) { // after an error, the node would begin it again
		return nil
	}
	*b = Begun{Committed: true, Applied: true, Visible: visible, Answer: answer, Producer: b.Producer}
	return err
}

// shardNumber is the partition of Topic for an id whose coordinator has been found.
func (c *Coordinator) shardNumber(id string) int32 {
	p, _ := c.router.Topic.Partition(id)
	return p
}

// writeRecords returns the answer to a request when all of its batches are committed in their partitions.
func (c *Coordinator) writeRecords(ctx context.Context, r *Request, b *Begun) (answer []byte, err error) {
	if len(r.Records.Batches) != len(r.Partitions) {
		return nil, fmt.Errorf("%d batches for %d partitions", len(r.Records.Batches), len(r.Partitions))
	}
	ctx, cancel := context.WithTimeout(ctx, delegatedWait)
	defer cancel()
	in := partition.Transaction{ID: b.Name, Number: &b.Number, Fresh: true}
	pending := make([]*replica.Pending, len(r.Partitions))
	for i, p := range r.Partitions {
		a := partition.BatchAppend{Batch: r.Records.Batches[i], Acks: partition.AcksAll, Cond: partition.NoConditions, Transaction: &in}
		if err := record.CheckCRC(a.Batch); err != nil {
			return nil, err
		}
		record.SetProducer(a.Batch, b.Producer.ID, b.Producer.Epoch, 0)
		if a.Header, err = record.ParseHeader(a.Batch); err != nil {
			return nil, err
		}
		if pending[i], err = c.o.Appender.BeginBatch(ctx, p.Topic, p.Partition, a); err != nil {
			return nil, err
		}
	}
	bases := map[Location]int64{}
	for i, p := range r.Partitions {
		appended, err := pending[i].Wait(ctx)
		if err != nil {
			return nil, err
		}
		bases[Location{Topic: p.Topic, Partition: p.Partition}] = appended.Offset
	}
	list := make([]Location, len(r.Records.Locations))
	for i, l := range r.Records.Locations {
		l.Offset += bases[Location{Topic: l.Topic, Partition: l.Partition}]
		list[i] = l
	}
	return json.Marshal(list)
}
