package write

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/quota"
	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/server/telemetry"
	"github.com/chroniklog/chronik/storage/record"
)

// Batcher groups the records of one request into record batches per partition, in order, and
// begins the appends. It takes a whole body, or one chunk of a stream, between Begin and Flush.
type Batcher struct {
	w      *Writer
	ctx    context.Context // a Batcher lives as long as its request
	req    *Request
	cond   partition.Conditions // of the next append
	trace  []record.HeaderKV    // added to every record of a traced request
	now    int64                // the timestamp of records that have none
	sticky int32                // the partition of records without key and partition
	seq    int32                // of the next record of an idempotent producer

	partitions map[int32]*partitionBatch
	order      []*partitionBatch // those with records, in the order of their first one
	stopped    error             // like partitionBatch.stopped, for all partitions

	// A streamed body reuses its buffer, and can wait for a throttled partition because it
	// is read no faster than it is stored.
	streaming bool
	upload    keyedUpload
	endless   endlessBody
	prober    *Batcher // of FindLines; created on first use
}

// partitionBatch is the open batch of one partition, and the queue that it is sent to.
type partitionBatch struct {
	queue   sendQueue
	builder *record.Builder
	op      *appendOp         // that the batch's records share; nil if no batch is open
	kept    recordjson.Record // the first record; in a keyed upload the last, which is not in builder yet
	lines   partition.ManifestBuilder
	stopped error // of all further records, after one has failed temporarily before it reached the queue
}

// A streamed body that finds no room is retried up to ThrottleTries times, with pauses of
// at most ThrottleWait.
const (
	ThrottleTries = 100
	ThrottleWait  = 250 * time.Millisecond
)

// AppendRecords writes the records of a body, which have passed CheckRecords, and returns their
// final results.
func (w *Writer) AppendRecords(ctx context.Context, req *Request, records []recordjson.Record) []Result {
	return w.appendAll(ctx, req, len(records), totalCost(records), func(b *Batcher, i int) Result { return b.Add(&records[i], int64(i)) })
}

func (w *Writer) appendAll(ctx context.Context, req *Request, count, cost int, add func(b *Batcher, i int) Result) []Result {
	ctx, cancel := context.WithTimeout(ctx, w.Timeout)
	defer cancel()
	return waitAll(ctx, req.Account, cost, func() []Result {
		b, results := w.newBatcher(ctx, req), make([]Result, count)
		b.Begin()
		for i := range results {
			results[i] = add(b, i)
		}
		b.Flush()
		return results
	})
}

func totalCost(records []recordjson.Record) (bytes int) {
	for i := range records {
		if records[i].Rejected == nil {
			bytes += costOf(&records[i])
		}
	}
	return bytes
}

func costOf(rec *recordjson.Record) int { return quota.RecordBytes(rec.Key, rec.Value, rec.Headers) }

// NewStream returns the Batcher of a streamed body. The caller charges the quota, and may
// reuse the memory of the records after each Flush.
func (w *Writer) NewStream(ctx context.Context, req *Request) *Batcher {
	b := w.newBatcher(ctx, req)
	b.streaming = true
	return b
}

func (w *Writer) newBatcher(ctx context.Context, req *Request) *Batcher {
	b := &Batcher{w: w, ctx: ctx, req: req, cond: req.Cond, partitions: map[int32]*partitionBatch{}, sticky: server.AnyPartition}
	if req.Producer != nil {
		b.seq = req.Producer.Seq
	}
	if req.IdempotencyKey != "" {
		b.upload.reserved = partition.ManifestSize(req.scoped(req.IdempotencyKey))
	}
	if req.Traced {
		b.trace = telemetry.InjectHeaders(ctx, nil)
	}
	return b
}

// Begin starts a body or a chunk of one.
func (b *Batcher) Begin() {
	b.now = b.w.Now().UnixMilli()
	b.sticky = server.AnyPartition
	b.upload.planned = false
}

// Add takes a record that has passed Check, and may change it. index counts the records of
// the request from 0, including rejected ones, so correcting one does not renumber the others.
func (b *Batcher) Add(rec *recordjson.Record, index int64) (res Result) {
	if rec.Rejected != nil {
		return Rejected(rec.Rejected)
	}
	cost := costOf(rec) // without the trace context
	if b.req.IdempotencyKey == "" {
		res = b.add(rec)
	} else {
		res = b.addKeyed(rec, index)
	}
	res.Cost = cost
	return res
}

// Flush sends the open batches.
func (b *Batcher) Flush() {
	for _, p := range b.order {
		b.send(p)
	}
	b.order = b.order[:0]
}

func (b *Batcher) add(rec *recordjson.Record) Result {
	b.stamp(rec)
	number, err := b.choosePartition(rec, "", [16]byte{})
	if err != nil {
		b.stopAll(err)
		return Result{op: &appendOp{err: err}}
	}
	p := b.partition(number)
	if p.op != nil && b.full(p, rec) {
		b.send(p)
	}
	if p.op == nil {
		b.open(p)
		p.kept = *rec
	}
	return Result{op: p.op, delta: p.append(rec), timestamp: rec.Timestamp}
}

func (p *partitionBatch) append(rec *recordjson.Record) (delta int32) {
	return p.builder.Append(rec.Timestamp, rec.Key, rec.Value, rec.Headers)
}

func sizeOf(rec *recordjson.Record) int { return record.RecordSize(rec.Key, rec.Value, rec.Headers) }

// assigned is the partition of a record if no hash decides it, and otherwise AnyPartition.
// Copied records without a key that shared a partition stay together, also in a retry.
func (b *Batcher) assigned(rec *recordjson.Record, partitions int32) int32 {
	switch {
	case rec.Partition != server.AnyPartition:
		return rec.Partition
	case b.req.Partition == server.AnyPartition && rec.HasOffset && rec.Key == nil:
		return rec.SourcePartition % partitions
	}
	return b.req.Partition
}

// choosePartition keeps records that may go anywhere together, so that they share a batch.
func (b *Batcher) choosePartition(rec *recordjson.Record, idempotencyKey string, hash [16]byte) (_ int32, err error) {
	switch number := b.assigned(rec, b.req.Topic.Partitions); {
	case number != server.AnyPartition:
		return number, nil
	case rec.Key != nil || idempotencyKey != "":
		return b.w.ChoosePartition(b.ctx, b.req, rec.Key, idempotencyKey, hash)
	case b.sticky == server.AnyPartition:
		if b.sticky, err = b.w.Broker.ChoosePartition(b.ctx, b.req.Topic, nil, ""); err != nil {
			b.sticky = server.AnyPartition
		}
	}
	return b.sticky, err
}

// stamp gives a record its timestamp, and the request's trace context and baggage unless it has its own
// or would become too large.
func (b *Batcher) stamp(rec *recordjson.Record) {
	if !rec.HasTimestamp() {
		rec.Timestamp, rec.Exact = b.now, true
	}
	rec.Timestamp, rec.Exact = rec.Millis(), true
	isTrace := func(h record.HeaderKV) bool { return strings.EqualFold(h.Key, telemetry.TraceparentHeader) }
	own := rec.Headers
	if b.trace != nil && !slices.ContainsFunc(own, isTrace) {
		b.setHeadersIfFit(rec, slices.Concat(own, b.trace))
	}
	if added := telemetry.InjectBaggage(b.ctx, own)[len(own):]; len(added) > 0 {
		b.setHeadersIfFit(rec, slices.Concat(rec.Headers, added))
	}
}

func (b *Batcher) setHeadersIfFit(rec *recordjson.Record, headers []record.HeaderKV) {
	size, limit := record.HeaderLen+record.RecordSize(rec.Key, rec.Value, headers), b.req.Limits.MaxMessageBytes
	if limit <= 0 || size+b.upload.reserved <= limit {
		rec.Headers = headers
	}
}

func (b *Batcher) partition(number int32) *partitionBatch {
	p := b.partitions[number]
	if p == nil {
		p = &partitionBatch{
			queue:   sendQueue{w: b.w, topic: b.req.Topic.Name, partition: number, streaming: b.streaming, endless: &b.endless},
			builder: record.NewBuilder(b.req.Limits.Compression),
		}
		b.partitions[number] = p
	}
	return p
}

// open starts the next batch of a partition.
func (b *Batcher) open(p *partitionBatch) {
	p.op = &appendOp{partition: p.queue.partition}
	p.builder.Reset(0, 0)
	if b.req.EndsStreams() {
		p.builder.AddAttributes(record.MarkStream)
	}
	b.order = append(b.order, p)
}

// full reports whether rec does not fit into the open batch.
func (b *Batcher) full(p *partitionBatch, rec *recordjson.Record) bool {
	size, count := p.builder.Len()+sizeOf(rec), p.builder.Count()
	if lines := b.upload.storedSize(p.lines.Len()); lines >= maxManifestBytes {
		return true
	} else if lines > 0 {
		size += sizeOf(&p.kept) + b.upload.storedSize(b.upload.reserved) + lines
		count++
	}
	lim := &b.req.Limits
	return lim.MaxMessageBytes > 0 && size > lim.MaxMessageBytes || lim.MaxBatchRecords > 0 && count >= lim.MaxBatchRecords
}

// send begins the append of the open batch, if there is one. A single record is sent as a
// record, so that the broker can batch it with those of other requests. Only in a batch does a
// leader of any release keep a negative timestamp.
func (b *Batcher) send(p *partitionBatch) {
	if p.op == nil {
		return
	}
	a := partition.BatchAppend{Acks: b.req.Acks, Cond: b.cond}
	if p.lines.Len() > 0 {
		a.Upload = b.appendManifest(p)
	}
	count := int64(p.builder.Count())
	if pr := b.req.Producer; pr != nil {
		p.builder.SetProducer(pr.ID, pr.Epoch, b.seq)
		b.seq = nextSequence(b.seq, p.builder.Count())
	}
	if b.borrowProducers(p.queue.partition) {
		p.op.own = &ownBatch{records: p.builder.Count(), producer: unassigned}
	}
	p.op.idempotent = b.req.Producer != nil || a.Upload != nil || p.op.own != nil
	if count == 1 && !p.op.idempotent && p.kept.Timestamp >= 0 {
		b.sendRecord(p, p.op, &p.kept, partition.RecordAppend{})
	} else {
		b.sendBatch(p, a)
		advance(&b.cond, count)
	}
	p.op, p.kept = nil, recordjson.Record{}
}

// advance moves the expected offset past an append, so that the next one must directly
// follow it, and fails if it fails.
func advance(cond *partition.Conditions, records int64) {
	if cond.ExpectOffset != partition.NoOffset {
		cond.ExpectOffset += records
	}
}

// sendRecord begins the append of one record. a has only its idempotency fields, if any.
func (b *Batcher) sendRecord(p *partitionBatch, op *appendOp, rec *recordjson.Record, a partition.RecordAppend) {
	a.Key, a.Value, a.Headers, a.Timestamp = rec.Key, rec.Value, rec.Headers, SingleTimestamp(rec)
	a.Acks, a.Cond, a.Stream = b.req.Acks, b.cond, b.req.EndsStreams()
	if b.streaming { // a retry may need the bytes when the stream's buffer holds later lines
		a.Key, a.Value, a.Headers = bytes.Clone(a.Key), bytes.Clone(a.Value), slices.Clone(a.Headers)
		for i := range a.Headers {
			a.Headers[i].Value = bytes.Clone(a.Headers[i].Value)
		}
	}
	b.enqueue(p, op, func(pin partition.Pin, link partition.Link) (*replica.Pending, error) {
		a.Pin, a.Link = pin, link
		return b.w.Broker.BeginRecord(b.ctx, p.queue.topic, op.partition, a)
	})
	advance(&b.cond, 1)
}

// sendBatch builds the open batch into a, and begins its append.
func (b *Batcher) sendBatch(p *partitionBatch, a partition.BatchAppend) {
	a.Batch = p.builder.Build(make([]byte, 0, p.builder.Len()))
	if a.Header, p.op.err = record.ParseHeader(a.Batch); p.op.err == nil {
		b.enqueue(p, p.op, p.queue.batchSender(b.ctx, p.op, a))
	}
}

// batchSender returns the sendFunc of a batch. The partition owns the bytes that it was
// given, so a retry sends a copy.
func (q *sendQueue) batchSender(ctx context.Context, op *appendOp, a partition.BatchAppend) sendFunc {
	sent, own := false, op.own != nil
	return func(pin partition.Pin, link partition.Link) (_ *replica.Pending, err error) {
		if sent {
			a.Batch = bytes.Clone(a.Batch)
		}
		if own {
			q.setProducer(op, a.Batch)
		}
		if sent || own {
			if a.Header, err = record.ParseHeader(a.Batch); err != nil {
				return nil, err
			}
		}
		sent, a.Pin, a.Link = true, pin, link
		return q.w.Broker.BeginBatch(ctx, q.topic, q.partition, a)
	}
}

func (b *Batcher) enqueue(p *partitionBatch, op *appendOp, send sendFunc) {
	if b.req.Forwarded && p.stopped == nil {
		if leader, _ := b.w.Broker.Leader(p.queue.topic, op.partition); !leader.Here {
			p.stopped = NotLeader(leader.Node, leader.HTTP)
		}
	}
	op.err = cmp.Or(p.stopped, b.stopped)
	if op.err != nil {
		return
	}
	if op.send = send; b.streaming {
		op.send = b.retryThrottled(op, send)
	}
	p.queue.add(op)
}

// retryThrottled wraps send so that it waits while a partition on this node has no room.
func (b *Batcher) retryThrottled(op *appendOp, send sendFunc) sendFunc {
	return func(pin partition.Pin, link partition.Link) (*replica.Pending, error) {
		for try := 0; ; try++ {
			pending, err := send(pin, link)
			if err == nil || try == ThrottleTries || op.lacksProducerMemory(err) {
				return pending, err
			}
			p, after := problem.From(err)
			if p.Code != problem.CodeThrottled {
				return nil, err
			}
			b.Pause(after)
		}
	}
}

// Pause waits for d, but no longer than ThrottleWait or until the request ends.
func (b *Batcher) Pause(d time.Duration) { pause(b.ctx, d) }

// Skip takes a line that has an error. If a retry may store it, no later line may overtake it.
func (b *Batcher) Skip(l *Line) {
	if b.req.Encoding.Key != 0 || l.Key == nil { // its partition is not known
		b.stopAll(l.Err)
	} else {
		b.stopPartition(&l.Record, l.Index, l.Err)
	}
}

// stopPartition fails the later records of the partition where a retry would store rec, if err is temporary.
func (b *Batcher) stopPartition(rec *recordjson.Record, index int64, err error) {
	if !temporary(err) {
		return
	}
	layout := partition.Layout{Partitions: b.req.Topic.Partitions, Partitioner: b.req.Limits.Partitioner}
	if plan := b.upload.plan; plan != nil {
		layout = plan.Layout
	}
	if p := b.partition(b.partitionOfLine(rec, index, layout)); p.stopped == nil {
		b.send(p) // the earlier records
		p.stopped = notSent(err)
	}
}

// stopAll fails all later records if err is temporary.
func (b *Batcher) stopAll(err error) {
	if b.stopped == nil && temporary(err) {
		b.Flush() // the earlier records
		b.stopped = notSent(err)
	}
}
