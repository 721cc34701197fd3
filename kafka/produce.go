package kafka

import (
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

// produce is a produce request whose batches were handed to their partitions,
// in order, by the connection's reader; the writer waits for the outcome.
type produce struct {
	acks    partition.Acks
	timeout time.Duration
	topics  []produceTopic
	txn     string // the producer's transactional id
	probed  bool   // the first byte of the response has been sent
}

type produceTopic struct {
	name  string // empty where an unknown id was sent
	id    server.TopicID
	parts []producePart
}

// producePart is one partition's batch and what became of it.
type producePart struct {
	index    int32
	pending  *replica.Pending
	cost     int  // bytes that were charged
	unstored bool // it was rejected later, or is a duplicate
	err      error
	invalid  error       // of schema validation; the batch then succeeds only as a duplicate
	code     int16       // where the error alone does not tell
	bad      []int32     // the records of the batch that are to blame, by their place in it
	end      func(error) // ends the batch's span; nil: it has none
}

// Errors of a request that no package below knows.
var (
	errAcks      = errors.New("acks must be -1, 0 or 1")
	errNoBatch   = fmt.Errorf("%w: no record batch", record.ErrInvalid)
	errBatches   = fmt.Errorf("%w: more than one record batch for a partition", record.ErrInvalid)
	errOldZstd   = fmt.Errorf("%w: zstd requires Produce version 7 or later", record.ErrCodec)
	errTxnID     = fmt.Errorf("%w: transactional producers are not supported", partition.ErrTransactional)
	errUnknownID = fmt.Errorf("%w: id", server.ErrUnknownTopic)
)

// Bounds of the topics and partitions of a request, each of which has a place
// in memory and in the answer: there are no more than batches fit, and a few
// that have none.
const (
	barePlaces = 100
	maxPlaces  = 100_000
)

// unknownDecompressed bounds what is unpacked, for its trace context alone, of a
// batch for a topic that there is not.
const unknownDecompressed = 1 << 20

// Versions of Produce that change something.
const (
	produceZstd     = 7
	produceFlexible = 9
	produceTopicIDs = 13
)

// beginProduce walks the body and appends each batch in memory. Batches of one
// partition keep their order, whatever is still waiting before them.
func beginProduce(c *conn, call *call, body []byte) error {
	p := &produce{}
	call.produce = p
	r := reader{binread.New(body)}
	compact := call.version >= produceFlexible
	txn := r.length(compact, false)
	var notHis error
	if txn >= 0 {
		p.txn = string(r.Take(txn))
		notHis = call.authorize(auth.TransactionalID, p.txn)
	}
	p.acks = partition.Acks(r.Int16())
	p.timeout = min(time.Duration(max(r.Int32(), 0))*time.Millisecond, maxTimeout)
	var refusal error
	switch {
	case notHis != nil:
		refusal = notHis
	case txn >= 0 && !c.k.transacts():
		refusal = errTxnID
	case p.acks < partition.AcksAll || p.acks > partition.AcksLeader:
		refusal = errAcks
	}
	// The whole request is read before anything of it is appended.
	whole, places := r, 0
	walkProduce(&whole, call.version, func(*produceTopic) { places++ }, func(*produceTopic, int32, []byte) { places++ })
	switch {
	case whole.Failed():
		return fmt.Errorf("%w: Produce version %d is truncated", errProtocol, call.version)
	case places > min(len(body)/record.HeaderLen+barePlaces, maxPlaces):
		return fmt.Errorf("%w: a Produce request of %d topics and partitions in %d bytes", errProtocol, places, len(body))
	}
	if c.rested && p.acks != partition.AcksNone && places <= maxProbedPlaces {
		if err := c.probe(call); err != nil {
			return err
		}
	}
	a := &appender{c: c, call: call, p: p, refusal: refusal, expires: time.Now().Add(p.timeout)}
	walkProduce(&r, call.version, a.topic, a.batch)
	// Charged here, in the reader: pipelined requests must not get ahead of the quota.
	call.hold(max(call.count(producerByteRate, a.cost), call.count(requestRate, 1)))
	return nil
}

// walkProduce reads the topics of a produce request, which alias the frame.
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

// appender takes the batches of one request.
type appender struct {
	c       *conn
	call    *call
	p       *produce
	refusal error // of the whole request
	expires time.Time
	cost    int // bytes of the batches that were begun

	known  server.Topic
	err    error // the topic is not known
	limits record.Limits
	times  func(record.Times) error // judges them; nil: all are good

	schemas *schema.Finder             // shared by the topics; created on first use
	check   func(*record.Reader) error // nil if the topic accepts any record
}

// topic begins a topic.
func (a *appender) topic(t *produceTopic) {
	b := a.c.k.broker
	a.limits, a.times, a.check = record.Limits{MaxDecompressed: unknownDecompressed}, nil, nil
	if a.call.version >= produceTopicIDs {
		a.known, a.err = a.call.topicByID(t.id)
		t.name = a.known.Name
		if errors.Is(a.err, server.ErrUnknownTopic) {
			a.err = errUnknownID
		}
	} else if a.err = a.call.authorize(auth.Topic, t.name); a.err == nil {
		a.known, a.err = b.Topic(t.name)
	}
	if a.err == nil && a.known.Internal {
		a.err = fmt.Errorf("%w: %q", server.ErrReservedTopic, t.name)
	}
	if a.err == nil {
		lim := b.TopicLimits(a.known)
		a.limits = record.Limits{
			MaxBatchBytes: lim.MaxMessageBytes, MaxDecompressed: lim.MaxDecompressed, RequireKey: lim.Compacted,
		}
		a.times = lim.CheckTimes
		if lim.Validation.Enabled() {
			if a.schemas == nil {
				a.schemas = a.c.k.schemas.NewFinder(a.c.ctx)
			}
			a.check = a.schemas.Validator(a.known.Name, lim.Validation).CheckBatch
		}
	}
	a.p.topics = append(a.p.topics, *t)
}

// batch begins one partition's append.
func (a *appender) batch(_ *produceTopic, index int32, records []byte) {
	t := &a.p.topics[len(a.p.topics)-1]
	part := producePart{index: index}
	ctx := a.trace(t.name, &part, records)
	switch {
	case a.refusal != nil:
		part.err = a.refusal
	case a.err != nil:
		part.err = a.err
	default:
		part.pending, part.err = a.begin(ctx, t.name, &part, records)
	}
	if part.err == nil {
		part.cost = len(records)
		a.cost += part.cost
	}
	if part.err != nil && a.refusal == nil && (a.err == nil || errors.Is(a.err, server.ErrUnknownTopic)) {
		a.noteRejected(t, index, records, part.err)
	}
	if part.err != nil || a.p.acks == partition.AcksNone { // nobody waits
		part.ended(part.err)
	}
	switch {
	case errors.Is(part.err, errUnknownID):
		part.code = codeUnknownTopicID
	case errors.Is(part.err, errAcks):
		part.code = codeInvalidAcks
	default:
		part.code = refusedProduce(a.call.version, part.err)
	}
	if errors.Is(part.err, record.ErrNullKey) {
		part.bad = nullKeys(records, a.limits.MaxDecompressed)
	}
	t.parts = append(t.parts, part)
}

// rejectionTracker is implemented by Logs that keep a producer's pipelined batches
// from overtaking one that the listener rejected; *server.LedLogs does.
type rejectionTracker interface {
	NoteRejected(topic string, id server.TopicID, p int32, h *record.Header, cause error)
}

// noteRejected reports a rejected batch of a client that has write permission.
func (a *appender) noteRejected(t *produceTopic, index int32, records []byte, cause error) {
	tracker, ok := a.c.k.logs.(rejectionTracker)
	if h, err := record.ParseHeader(records); ok && err == nil {
		id := t.id
		if a.err == nil {
			id = a.known.ID
		}
		tracker.NoteRejected(t.name, id, index, &h, cause)
	}
}

// trace begins the span of a batch, which is there also when the batch is refused.
func (a *appender) trace(topic string, part *producePart, records []byte) (ctx context.Context) {
	ctx, part.end = telemetry.StartProduce(a.c.ctx, a.c.k.tracer, telemetry.Produced{
		ClientID: a.call.clientID, Topic: topic, Partition: part.index, Batch: records,
		MaxDecompressed: a.limits.MaxDecompressed,
	})
	if part.end != nil {
		a.call.traced = trace.SpanContextFromContext(ctx)
	}
	return ctx
}

// nullKeys are the records of a batch that have no key, so that a client can
// fail those for good and the others for their company (KIP-467).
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

// begin validates a batch and hands it to its partition. While the partition
// has no room it waits, which holds the connection's next requests back.
func (a *appender) begin(ctx context.Context, topic string, part *producePart, records []byte) (*replica.Pending, error) {
	index, cond := part.index, partition.NoConditions
	if index < 0 || index >= a.known.Partitions {
		return nil, fmt.Errorf("%w: %s/%d", server.ErrUnknownPartition, topic, index)
	}
	h, err := a.validate(records)
	if errors.Is(err, schema.ErrInvalidRecord) && h.ProducerID >= 0 && a.p.acks != partition.AcksNone {
		// This may be the retry of a batch that was stored before the schema changed. A producer that is
		// told otherwise may reuse the sequence, and lose its next batch. The condition cannot hold.
		part.invalid, cond.ExpectOffset = err, server.MaxOffset
	} else if err != nil {
		return nil, err
	}
	// The log keeps the batch: a small one must not keep a large request.
	batch := records
	if len(batch) < len(a.call.frame.b)/2 {
		batch = append(make([]byte, 0, len(records)), records...)
	}
	for {
		r := partition.BatchAppend{Batch: batch, Header: h, Acks: a.p.acks, Cond: cond}
		if h.Transactional() && a.p.txn != "" {
			r.Transaction = &partition.Transaction{ID: a.p.txn, Fresh: a.call.version >= produceJoins}
		}
		pending, err := a.c.k.logs.BeginBatch(ctx, topic, index, r)
		if err == nil || !errors.Is(err, partition.ErrThrottled) || !a.pause(err) {
			return pending, part.cause(err)
		}
	}
}

// cause returns the validation error of a batch that its partition has found to be new, and otherwise err.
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

// ended ends the span of the batch.
func (p *producePart) ended(err error) {
	if p.end != nil {
		p.end(err)
		p.end = nil
	}
}

// pause waits as long as a full partition asks for; false if the request's
// time does not last for it.
func (a *appender) pause(err error) bool {
	wait := 10 * time.Millisecond
	var full *partition.ThrottledError
	if errors.As(err, &full) {
		wait = max(wait, full.RetryAfter)
	}
	if time.Now().Add(wait).After(a.expires) {
		return false
	}
	t := time.NewTimer(wait)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-a.c.ctx.Done():
		return false
	case <-a.c.k.broker.Draining():
		return false
	}
}

// validate judges what a partition was sent: exactly one batch.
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
	if a.times != nil {
		err = a.times(times)
	}
	return valid, err
}

// handleProduce waits for the outcome of each batch. With acks=0 there is no
// answer; an error then closes the connection, which is all that the client
// can be told.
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
	var h hints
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
	resp.ThrottleMillis = c.hold(max(c.count(producerByteRate, -refund), c.count(requestRate, 0)))
	for _, e := range h.endpoints(ctx, k.broker) {
		b := kmsg.NewProduceResponseBroker()
		b.NodeID, b.Host, b.Port, b.Rack = e.id, e.host, e.port, e.rack
		resp.Brokers = append(resp.Brokers, b)
	}
	out.buf = resp.AppendTo(out.buf)
	return nil
}

// awaitPart waits for one batch.
func (k *Listener) awaitPart(ctx context.Context, version int16, topic string, part *producePart, h *hints,
) kmsg.ProduceResponseTopicPartition {
	answer := kmsg.NewProduceResponseTopicPartition()
	answer.Partition, answer.BaseOffset, answer.LogAppendTime, answer.LogStartOffset = part.index, -1, -1, -1
	err, code := part.err, part.code
	if err == nil {
		var done partition.Appended
		done, err = part.pending.Wait(ctx)
		err = part.cause(err)
		part.unstored = done.Duplicate || err != nil && !mayHaveApplied(err)
		if part.ended(err); err == nil {
			answer.BaseOffset, answer.LogAppendTime, answer.LogStartOffset = done.Offset, done.Timestamp, done.LogStart
			return answer
		}
		code = refusedProduce(version, err)
	}
	answer.ErrorCode, answer.ErrorMessage = code, message(err)
	for _, i := range part.bad {
		e := kmsg.NewProduceResponseTopicPartitionErrorRecord()
		e.RelativeOffset, e.ErrorMessage = i, kmsg.StringPtr("the topic is compacted, so every record needs a key")
		answer.ErrorRecords = append(answer.ErrorRecords, e)
	}
	if invalid, ok := errors.AsType[*schema.BatchError](err); ok {
		for _, r := range invalid.Records {
			e := kmsg.NewProduceResponseTopicPartitionErrorRecord()
			e.RelativeOffset, e.ErrorMessage = r.Index, kmsg.StringPtr(r.Err.Error())
			answer.ErrorRecords = append(answer.ErrorRecords, e)
		}
	}
	l := k.leaderFor(topic, part.index, code)
	answer.CurrentLeader.LeaderID, answer.CurrentLeader.LeaderEpoch = l.id, l.epoch
	h.add(l)
	return answer
}
