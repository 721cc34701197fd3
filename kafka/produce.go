package kafka

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"go.opentelemetry.io/otel/trace"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/server/schema"
	"github.com/chroniklog/chronik/server/telemetry"
	"github.com/chroniklog/chronik/storage/binread"
	"github.com/chroniklog/chronik/storage/record"
)

// produce is a Produce request in progress. The connection's reader goroutine dispatches the batches to
// their partitions in order, and its writer goroutine waits for the results.
type produce struct {
	acks    partition.Acks
	timeout time.Duration
	topics  []produceTopic
	txn     string // the producer's transactional id
	probed  bool   // conn.probe has already sent the first byte of the response
}

type produceTopic struct {
	name  string // empty if the request has an unknown topic id
	id    server.TopicID
	parts []producePart
}

// producePart tracks the batch for one partition and its result.
type producePart struct {
	index    int32
	pending  *replica.Pending
	cost     int  // bytes charged to the quota
	unstored bool // the append failed or was a duplicate, so cost is refunded
	err      error
	invalid  error       // schema validation error; if set, the batch succeeds only if it is already stored
	code     int16       // the Kafka error code for err
	keyless  []int32     // indexes of the records that lack a required key
	end      func(error) // ends the batch's trace span; nil if there is none
}

// Errors that the listener itself detects in Produce requests.
var (
	errAcks      = errors.New("acks must be -1, 0 or 1")
	errNoBatch   = fmt.Errorf("%w: no record batch", record.ErrInvalid)
	errBatches   = fmt.Errorf("%w: more than one record batch for a partition", record.ErrInvalid)
	errOldZstd   = fmt.Errorf("%w: zstd requires Produce version 7 or later", record.ErrCodec)
	errTxnID     = fmt.Errorf("%w: transactional producers are not supported", partition.ErrTransactional)
	errUnknownID = fmt.Errorf("%w: id", server.ErrUnknownTopic)
)

// These limit the number of topic and partition entries in a Produce request, because each entry takes memory. A
// request may have one entry for each batch header that would fit in it, plus extraEntries, up to maxProduceEntries.
const (
	extraEntries      = 100
	maxProduceEntries = 100_000
)

// unknownTopicDecompressed limits the decompressed size of a batch for an unknown topic. Such a
// batch is decompressed only to read its trace context.
const unknownTopicDecompressed = 1 << 20

// The first versions of Produce that have each feature.
const (
	produceZstd     = 7
	produceFlexible = 9
	produceTopicIDs = 13
)

// beginProduce parses a Produce request and starts appending each batch, without waiting for the disk. It
// runs in the connection's reader goroutine, so pipelined batches reach their partition in request order.
func beginProduce(c *conn, call *call, body []byte) error {
	p := &produce{}
	call.produce = p
	r := reader{binread.New(body)}
	compact := call.version >= produceFlexible
	txn := r.length(compact, false)
	var txnDenied error
	if txn >= 0 {
		p.txn = string(r.Take(txn))
		txnDenied = call.authorize(auth.TransactionalID, p.txn)
	}
	p.acks = partition.Acks(r.Int16())
	p.timeout = min(time.Duration(max(r.Int32(), 0))*time.Millisecond, maxTimeout)
	var requestErr error
	switch {
	case txnDenied != nil:
		requestErr = txnDenied
	case txn >= 0 && !c.k.transactionsReady():
		requestErr = errTxnID
	case p.acks < partition.AcksAll || p.acks > partition.AcksLeader:
		requestErr = errAcks
	}
	// Check the structure of the whole request before appending any of it.
	whole, entries := r, 0
	walkProduce(&whole, call.version, func(*produceTopic) { entries++ }, func(*produceTopic, int32, []byte) { entries++ })
	switch {
	case whole.Failed():
		return fmt.Errorf("%w: Produce version %d is truncated", errProtocol, call.version)
	case entries > min(len(body)/record.HeaderLen+extraEntries, maxProduceEntries):
		return fmt.Errorf("%w: a Produce request of %d topics and partitions in %d bytes", errProtocol, entries, len(body))
	}
	if c.throttled && p.acks != partition.AcksNone && entries <= maxProbedEntries {
		if err := c.probe(call); err != nil {
			return err
		}
	}
	a := &appender{c: c, call: call, p: p, requestErr: requestErr, expires: time.Now().Add(p.timeout)}
	walkProduce(&r, call.version, a.topic, a.batch)
	// Charge the quota before the next request is read, so that pipelined requests cannot bypass throttling.
	call.pauseReads(max(call.addUsage(producerByteRate, a.cost), call.addUsage(requestRate, 1)))
	return nil
}

// walkProduce parses the topics of a Produce request. It calls topic for each topic and batch for each
// partition. The records that it passes to batch point into the request's buffer.
func walkProduce(r *reader, version int16, topic func(*produceTopic), batch func(*produceTopic, int32, []byte)) {
	compact := version >= produceFlexible
	for range r.count(compact, 3) {
		var t produceTopic
		if version >= produceTopicIDs {
			r.Fill(t.id[:])
		} else {
			t.name = r.nullableString(compact)
		}
		n := r.count(compact, 5)
		if r.Failed() {
			return
		}
		topic(&t)
		for range n {
			index := r.Int32()
			records := r.nullableBytes(compact)
			if compact {
				r.tags()
			}
			if r.Failed() {
				return
			}
			batch(&t, index, records)
		}
		if compact {
			r.tags()
		}
	}
	if compact {
		r.tags()
	}
}

// appender validates and dispatches the batches of one Produce request.
type appender struct {
	c          *conn
	call       *call
	p          *produce
	requestErr error // if not nil, every batch fails with this error
	expires    time.Time
	cost       int // total size of the dispatched batches

	current    server.Topic
	topicErr   error // if not nil, every batch of the current topic fails with this error
	limits     record.Limits
	checkTimes func(record.Times) error // nil if the topic accepts any timestamp

	schemas *schema.Finder             // shared by the topics; created on first use
	check   func(*record.Reader) error // nil if the topic accepts any record
}

// topic looks up and authorizes the next topic of the request, and loads its limits.
func (a *appender) topic(t *produceTopic) {
	b := a.c.k.broker
	a.limits, a.checkTimes, a.check = record.Limits{MaxDecompressed: unknownTopicDecompressed}, nil, nil
	if a.call.version >= produceTopicIDs {
		a.current, a.topicErr = a.call.topicByID(t.id)
		t.name = a.current.Name
		if errors.Is(a.topicErr, server.ErrUnknownTopic) {
			a.topicErr = errUnknownID
		}
	} else if a.topicErr = a.call.authorize(auth.Topic, t.name); a.topicErr == nil {
		a.current, a.topicErr = b.Topic(t.name)
	}
	if a.topicErr == nil && a.current.Internal {
		a.topicErr = fmt.Errorf("%w: %q", server.ErrReservedTopic, t.name)
	}
	if a.topicErr == nil {
		lim := b.TopicLimits(a.current)
		a.limits = record.Limits{
			MaxBatchBytes: lim.MaxMessageBytes, MaxDecompressed: lim.MaxDecompressed, RequireKey: lim.Compacted,
		}
		a.checkTimes = lim.CheckTimes
		if lim.Validation.Enabled() {
			if a.schemas == nil {
				a.schemas = a.c.k.schemas.NewFinder(a.c.ctx)
			}
			a.check = a.schemas.Validator(a.current.Name, lim.Validation).CheckBatch
		}
	}
	a.p.topics = append(a.p.topics, *t)
}

// batch starts the append of one partition's batch, or records why the batch is rejected.
func (a *appender) batch(_ *produceTopic, index int32, records []byte) {
	t := &a.p.topics[len(a.p.topics)-1]
	part := producePart{index: index}
	ctx := a.trace(t.name, &part, records)
	switch {
	case a.requestErr != nil:
		part.err = a.requestErr
	case a.topicErr != nil:
		part.err = a.topicErr
	default:
		part.pending, part.err = a.begin(ctx, t.name, &part, records)
	}
	if part.err == nil {
		part.cost = len(records)
		a.cost += part.cost
	}
	if part.err != nil && a.requestErr == nil && (a.topicErr == nil || errors.Is(a.topicErr, server.ErrUnknownTopic)) {
		a.noteRejected(t, index, records, part.err)
	}
	if part.err != nil || a.p.acks == partition.AcksNone { // the writer will not wait for this batch
		part.endSpan(part.err)
	}
	switch {
	case errors.Is(part.err, errUnknownID):
		part.code = codeUnknownTopicID
	case errors.Is(part.err, errAcks):
		part.code = codeInvalidAcks
	default:
		part.code = produceCode(a.call.version, part.err)
	}
	if errors.Is(part.err, record.ErrNullKey) {
		part.keyless = nullKeys(records, a.limits.MaxDecompressed)
	}
	t.parts = append(t.parts, part)
}

// noteRejected reports a rejected batch, so that the producer's later batches cannot be stored ahead of its retry. The
// caller must have checked that the client may write to the topic.
func (a *appender) noteRejected(t *produceTopic, index int32, records []byte, cause error) {
	tracker := a.c.k.ext.rejections
	if h, err := record.ParseHeader(records); tracker != nil && err == nil {
		id := t.id
		if a.topicErr == nil {
			id = a.current.ID
		}
		tracker.NoteRejected(t.name, id, index, &h, cause)
	}
}

// trace starts the span of a batch. Rejected batches are traced too.
func (a *appender) trace(topic string, part *producePart, records []byte) (ctx context.Context) {
	ctx, part.end = telemetry.StartProduce(a.c.ctx, a.c.k.tracer, telemetry.Produced{
		ClientID: a.call.clientID, Topic: topic, Partition: part.index, Batch: records,
		MaxDecompressed: a.limits.MaxDecompressed,
	})
	if part.end != nil {
		a.call.span = trace.SpanContextFromContext(ctx)
	}
	return ctx
}

// nullKeys returns the indexes of the records without a key, so that the client can distinguish
// them from the valid records of the rejected batch (KIP-467).
func nullKeys(batch []byte, maxDecompressed int) (list []int32) {
	var r record.Reader
	if _, err := r.Reset(batch, maxDecompressed); err != nil {
		return nil
	}
	var rec record.Record
	for i := int32(0); r.Next(&rec); i++ {
		if rec.Key == nil {
			list = append(list, i)
		}
	}
	return list
}

// begin validates a batch and passes it to its partition. While the partition is throttled,
// begin waits and retries, which also delays the connection's later requests.
func (a *appender) begin(ctx context.Context, topic string, part *producePart, records []byte) (*replica.Pending, error) {
	index, cond := part.index, partition.NoConditions
	if index < 0 || index >= a.current.Partitions {
		return nil, fmt.Errorf("%w: %s/%d", server.ErrUnknownPartition, topic, index)
	}
	h, err := a.validate(records)
	if errors.Is(err, schema.ErrInvalidRecord) && h.ProducerID >= 0 && a.p.acks != partition.AcksNone {
		// The batch violates the schema, but it may be a retry of a batch that was stored before the schema changed.
		// Such a retry must succeed, or the producer might reuse its sequence number and lose the next batch. So let
		// the partition decide: with an expected offset that never matches, only a duplicate succeeds.
		part.invalid, cond.ExpectOffset = err, server.MaxOffset
	} else if err != nil {
		return nil, err
	}
	// The log keeps a reference to the batch. Copy a small batch so that it does not pin a large request.
	batch := records
	if len(batch) < len(a.call.frame.b)/2 {
		batch = bytes.Clone(records)
	}
	for {
		r := partition.BatchAppend{Batch: batch, Header: h, Acks: a.p.acks, Cond: cond}
		if h.Transactional() && a.p.txn != "" {
			r.Transaction = &partition.Transaction{ID: a.p.txn, Fresh: a.call.version >= produceTxnV2}
		}
		pending, err := a.c.k.logs.BeginBatch(ctx, topic, index, r)
		if err == nil || !errors.Is(err, partition.ErrThrottled) || clientStateFull(err) || !a.pause(err) {
			return pending, part.cause(err)
		}
	}
}

// cause returns the error to report for a batch whose append returned err. Usually that is err itself. However, a batch
// that failed schema validation is passed to the partition only to find out whether it is a duplicate. If err shows
// that it is not, cause returns the validation error.
func (p *producePart) cause(err error) error {
	if p.invalid == nil {
		return err
	}
	gap, ok := errors.AsType[*partition.SequenceGapError](err)
	ahead := ok && !gap.Retriable && (&partition.ProducerSeq{Seq: gap.Got}).Follows(&partition.ProducerSeq{Seq: gap.Expected})
	if ahead || errors.Is(err, partition.ErrOffsetConflict) {
		return p.invalid
	}
	return err
}

// endSpan ends the batch's trace span, if it has one.
func (p *producePart) endSpan(err error) {
	if p.end != nil {
		p.end(err)
		p.end = nil
	}
}

// pause waits for the retry delay of a throttled partition. It returns false if the request
// would time out first, the connection closes or the node shuts down.
func (a *appender) pause(err error) bool {
	wait := 10 * time.Millisecond
	if full, ok := errors.AsType[*partition.ThrottledError](err); ok {
		wait = max(wait, full.RetryAfter)
	}
	if time.Now().Add(wait).After(a.expires) {
		return false
	}
	select {
	case <-time.After(wait):
		return true
	case <-a.c.ctx.Done():
		return false
	case <-a.c.k.broker.Draining():
		return false
	}
}

// validate checks that records holds exactly one batch, and that the batch is valid for the current topic.
func (a *appender) validate(records []byte) (record.Header, error) {
	if len(records) == 0 {
		return record.Header{}, errNoBatch
	}
	h, err := record.ParseHeader(records)
	switch {
	case err != nil:
		return h, err
	case h.Size() < len(records):
		return h, errBatches
	case h.Codec() == record.CodecZstd && a.call.version < produceZstd:
		return h, errOldZstd
	}
	valid, times, err := record.ValidateWith(records, a.limits, a.check)
	if err != nil {
		return h, err
	}
	if a.checkTimes != nil {
		err = a.checkTimes(times)
	}
	return valid, err
}

// handleProduce waits for the result of each batch and writes the response. A request with acks=0 gets no response. If
// it has a rejected batch, the connection is closed, because that is the only way to notify the client.
func handleProduce(ctx context.Context, c *call, out *output) error {
	p := c.produce
	k := c.frame.c.k
	if p.acks == partition.AcksNone {
		out.silent = true
		for i := range p.topics {
			for j := range p.topics[i].parts {
				if err := p.topics[i].parts[j].err; err != nil {
					return fmt.Errorf("%w: acks=0: %w", errAborted, err)
				}
			}
		}
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, p.timeout)
	defer cancel()
	resp := kmsg.NewPtrProduceResponse()
	resp.Version = c.version
	var h leaderHints
	refund := 0
	for i := range p.topics {
		t := &p.topics[i]
		rt := kmsg.NewProduceResponseTopic()
		rt.Topic, rt.TopicID = t.name, t.id
		rt.Partitions = make([]kmsg.ProduceResponseTopicPartition, 0, len(t.parts))
		for j := range t.parts {
			rt.Partitions = append(rt.Partitions, k.awaitPart(ctx, c.version, t.name, &t.parts[j], &h))
			if t.parts[j].unstored {
				refund += t.parts[j].cost
			}
		}
		resp.Topics = append(resp.Topics, rt)
	}
	resp.ThrottleMillis = c.pauseReads(max(c.addUsage(producerByteRate, -refund), c.addUsage(requestRate, 0)))
	for _, e := range h.endpoints(ctx, k.broker) {
		b := kmsg.NewProduceResponseBroker()
		b.NodeID, b.Host, b.Port, b.Rack = e.id, e.host, e.port, e.rack
		resp.Brokers = append(resp.Brokers, b)
	}
	out.buf = resp.AppendTo(out.buf)
	return nil
}

// awaitPart waits for the result of one batch and returns its response entry.
func (k *Listener) awaitPart(ctx context.Context, version int16, topic string, part *producePart, h *leaderHints,
) kmsg.ProduceResponseTopicPartition {
	result := kmsg.NewProduceResponseTopicPartition()
	result.Partition, result.BaseOffset, result.LogAppendTime, result.LogStartOffset = part.index, -1, -1, -1
	err, code := part.err, part.code
	if err == nil {
		var done partition.Appended
		done, err = part.pending.Wait(ctx)
		err = part.cause(err)
		part.unstored = done.Duplicate || err != nil && !mayHaveApplied(err)
		if part.endSpan(err); err == nil {
			result.BaseOffset, result.LogAppendTime, result.LogStartOffset = done.Offset, done.Timestamp, done.LogStart
			return result
		}
		code = produceCode(version, err)
	}
	result.ErrorCode, result.ErrorMessage = code, message(err)
	for _, i := range part.keyless {
		e := kmsg.NewProduceResponseTopicPartitionErrorRecord()
		e.RelativeOffset, e.ErrorMessage = i, kmsg.StringPtr("the topic is compacted, so every record needs a key")
		result.ErrorRecords = append(result.ErrorRecords, e)
	}
	if invalid, ok := errors.AsType[*schema.BatchError](err); ok {
		for _, r := range invalid.Records {
			e := kmsg.NewProduceResponseTopicPartitionErrorRecord()
			e.RelativeOffset, e.ErrorMessage = r.Index, kmsg.StringPtr(r.Err.Error())
			result.ErrorRecords = append(result.ErrorRecords, e)
		}
	}
	l := k.leaderFor(topic, part.index, code)
	result.CurrentLeader.LeaderID, result.CurrentLeader.LeaderEpoch = l.id, l.epoch
	h.add(l)
	return result
}
