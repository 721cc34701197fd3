package api

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/api/internal/timerpool"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/server/telemetry"
	"github.com/chroniklog/chronik/storage/record"
)

// result is one record's place in an outcome.
type result struct {
	*outcome
	delta     int32
	timestamp int64
	line      int64 // of NDJSON, from 1
	also      int64 // so many lines behind it are refused alike
	whole     bool  // it is about the whole batch, not about a record of it
	ownTime   bool  // the client has set the timestamp; of an upload only
	alone     bool  // it was appended under a line key, in no batch of ours
}

// at is the outcome of the record itself.
func (r *result) at() partition.Appended {
	a := r.appended
	a.Offset += int64(r.delta)
	if a.Timestamp < 0 || r.pending == nil {
		a.Timestamp = r.timestamp
	}
	return a
}

// packer groups records by partition into record batches, in their order, and
// begins the appends. It takes the records of one body, or of one piece of a
// stream, at a time.
type packer struct {
	s      *Server
	ctx    context.Context // a packer lives as long as its request
	p      *produce
	cond   partition.Conditions
	trace  []record.HeaderKV // what every record of a traced request gets
	now    int64             // the timestamp of records that have none
	sticky int32             // where records without key and partition go
	groups map[int32]*packed
	lanes  map[int32]*lane
	order  []*packed // groups with records, in the order of their first one
	seq    int32     // of the next record of an idempotent producer
	// patient: when the partition has no room, wait for it instead of failing.
	// A stream can: it is read no faster than it is stored.
	patient bool

	upload upload
	// Under an Idempotency-Key: a key as long as the header that a record may get, and that size.
	sizeKey  string
	reserved int
}

// throttleTries bounds how often a patient packer offers a batch again, and
// throttleWait how long it waits between two tries.
const (
	throttleTries = 100
	throttleWait  = 250 * time.Millisecond
)

// packed is the batch that grows for one partition.
type packed struct {
	partition int32
	builder   *record.Builder
	held      recordjson.Record // the first record; of an upload the last, which is not in builder yet
	open      *outcome          // what the records of the batch will share; nil: none yet
	lines     partition.ManifestBuilder
}

func (s *Server) newPacker(ctx context.Context, p *produce, cond partition.Conditions) *packer {
	k := &packer{
		s: s, ctx: ctx, p: p, cond: cond, groups: map[int32]*packed{}, lanes: map[int32]*lane{}, sticky: anyPartition,
	}
	if p.producer != nil {
		k.seq = p.producer.Seq
	}
	if p.idemKey != "" {
		k.sizeKey, k.reserved = partition.LineKey(p.idemKey, 0), partition.ManifestSize(p.scoped(p.idemKey))
	}
	return k
}

// traceWith has every record carry the request's trace context.
func (k *packer) traceWith(ctx context.Context) { k.trace = telemetry.InjectHeaders(ctx, nil) }

// begin starts a body or a piece of one.
func (k *packer) begin() {
	k.now = k.s.now().UnixMilli()
	k.sticky = anyPartition
	k.upload.planned = false
}

// check judges a record, which is to have an Idempotency-Key or none, by the
// topic.
func (p *produce) check(rec *recordjson.Record, idemKey string) error {
	switch {
	case rec.Partition >= p.topic.Partitions:
		err := problem.UnknownPartition(p.topic.Name, rec.Partition, p.topic.Partitions)
		return problem.InField(err, "partition")
	case p.partition != anyPartition && rec.Partition != anyPartition && rec.Partition != p.partition:
		return problem.InvalidField("partition", "is %d, but the query has partition=%d", rec.Partition, p.partition)
	case p.limits.Compacted && rec.Key == nil:
		return problem.InvalidField("key", "is required because topic %s is compacted", p.topic.Name)
	}
	a := partition.RecordAppend{Key: rec.Key, Value: rec.Value, Headers: rec.Headers, IdempotencyKey: idemKey}
	if size, most := a.Size(), p.limits.MaxMessageBytes; most > 0 && size > most {
		return problem.RecordTooLarge("", "the record has %d bytes, but the topic's max.message.bytes is %d", size, most)
	}
	if check := p.limits.CheckTimes; check != nil && rec.Timestamp >= 0 {
		t := rec.Millis()
		return check(record.Times{First: t, Last: t})
	}
	return nil
}

// choose is the partition of a record. Records that may go anywhere stay
// together, so that they share a batch.
func (k *packer) choose(rec *recordjson.Record, idemKey string, hash [16]byte) (p int32, err error) {
	switch {
	case rec.Partition != anyPartition:
		return rec.Partition, nil
	case k.p.partition != anyPartition:
		return k.p.partition, nil
	case rec.HasOffset && rec.Key == nil: // those that shared a partition stay together, also in a repeat
		return rec.SourcePartition % k.p.topic.Partitions, nil
	case rec.Key != nil || idemKey != "":
		return k.p.choosePartition(k.ctx, k.s, rec.Key, idemKey, hash)
	}
	if k.sticky == anyPartition {
		if k.sticky, err = k.s.broker.ChoosePartition(k.ctx, k.p.topic, nil, ""); err != nil {
			k.sticky = anyPartition
		}
	}
	return k.sticky, err
}

// add takes a record that check has let pass.
func (k *packer) add(rec *recordjson.Record) result {
	k.complete(rec)
	number, err := k.choose(rec, "", [16]byte{})
	if err != nil {
		return result{outcome: &outcome{err: err}, timestamp: rec.Timestamp}
	}
	g := k.group(number)
	if g.open != nil && k.full(g, rec) {
		k.send(g)
	}
	if g.open == nil {
		k.open(g)
		g.held = *rec
	}
	delta := g.builder.Append(rec.Timestamp, rec.Key, rec.Value, rec.Headers)
	return result{outcome: g.open, delta: delta, timestamp: rec.Timestamp}
}

// complete gives a record its timestamp and the request's trace context.
func (k *packer) complete(rec *recordjson.Record) {
	if rec.Timestamp = rec.Millis(); rec.Timestamp < 0 {
		rec.Timestamp = k.now
	}
	if k.trace != nil {
		k.addTrace(rec)
	}
}

// open begins the next batch of a partition.
func (k *packer) open(g *packed) {
	g.open = &outcome{partition: g.partition}
	g.builder.Reset(0, 0)
	k.order = append(k.order, g)
}

// addTrace gives a record the trace context, unless it has its own, or would be
// too large with it.
func (k *packer) addTrace(rec *recordjson.Record) {
	if _, own := recordHeader(rec.Headers, telemetry.TraceparentHeader); own {
		return
	}
	headers := append(rec.Headers[:len(rec.Headers):len(rec.Headers)], k.trace...)
	size, most := record.HeaderLen+record.RecordSize(rec.Key, rec.Value, headers), k.p.limits.MaxMessageBytes
	if most <= 0 || size+k.reserved <= most {
		rec.Headers = headers
	}
}

func (k *packer) group(p int32) *packed {
	g := k.groups[p]
	if g == nil {
		g = &packed{partition: p, builder: record.NewBuilder(k.p.limits.Compression)}
		k.groups[p] = g
	}
	return g
}

func (k *packer) full(g *packed, rec *recordjson.Record) bool {
	size, count := g.builder.Len()+record.RecordSize(rec.Key, rec.Value, rec.Headers), g.builder.Count()
	if lines := g.lines.Len(); lines >= maxManifestBytes {
		return true
	} else if lines > 0 {
		size += record.RecordSize(g.held.Key, g.held.Value, g.held.Headers) + k.reserved + lines
		count++
	}
	lim := &k.p.limits
	return lim.MaxMessageBytes > 0 && size > lim.MaxMessageBytes ||
		lim.MaxBatchRecords > 0 && count >= lim.MaxBatchRecords
}

// addKeyed appends a record under its own Idempotency-Key. It is no part of a
// batch of ours: the broker packs it. A repeat has its first answer, whatever
// the conditions; what is new is judged by them, each record at its own place.
func (k *packer) addKeyed(rec *recordjson.Record, number int32, idemKey string, hash [16]byte) result {
	rec.Timestamp = rec.Millis()
	k.own(rec)
	o := &outcome{partition: number, safe: true}
	a := partition.RecordAppend{
		Key: rec.Key, Value: rec.Value, Headers: rec.Headers, // the broker adds the trace context
		Timestamp: rec.Timestamp, Acks: k.p.acks, Cond: k.cond,
		IdempotencyKey: idemKey, BodyHash: hash, Owner: k.p.owner,
	}
	k.follow(1)
	k.offer(o, func(pin partition.Pin) (*replica.Pending, error) {
		a.Pin = pin
		return k.s.broker.BeginRecord(k.ctx, k.p.topic.Name, o.partition, a)
	})
	return result{outcome: o, timestamp: rec.Timestamp, alone: true}
}

// flush begins what has been gathered.
func (k *packer) flush() {
	for _, g := range k.order {
		if g.open != nil {
			k.send(g)
		}
	}
	clear(k.order)
	k.order = k.order[:0]
}

// send begins the append of one batch. A single record goes alone, so that the
// broker packs it with those of other requests.
func (k *packer) send(g *packed) {
	var manifest *partition.Manifest
	if g.lines.Len() > 0 {
		manifest = k.seal(g)
	}
	o, count := g.open, int64(g.builder.Count())
	g.open = nil
	if count == 1 && k.p.producer == nil && manifest == nil {
		rec := &g.held
		k.own(rec)
		a := partition.RecordAppend{
			Key: rec.Key, Value: rec.Value, Headers: rec.Headers,
			Timestamp: rec.Timestamp, Acks: k.p.acks, Cond: k.cond,
		}
		k.offer(o, func(pin partition.Pin) (*replica.Pending, error) {
			a.Pin = pin
			return k.s.broker.BeginRecord(k.ctx, k.p.topic.Name, o.partition, a)
		})
	} else {
		k.sendBatch(g, o, manifest)
	}
	g.held = recordjson.Record{}
	k.follow(count)
}

// follow moves the expected offset behind what was sent: what follows must
// follow, and fails with what failed.
func (k *packer) follow(count int64) {
	if k.cond.ExpectOffset != partition.NoOffset {
		k.cond.ExpectOffset += count
	}
}

// own gives a record of a stream bytes of its own: they may be wanted again, for
// another leader, when the stream's buffer holds the next lines. A body outlives
// its packer.
func (k *packer) own(rec *recordjson.Record) {
	if !k.patient {
		return
	}
	rec.Key, rec.Value = bytes.Clone(rec.Key), bytes.Clone(rec.Value)
	rec.Headers = slices.Clone(rec.Headers)
	for i := range rec.Headers {
		rec.Headers[i].Value = bytes.Clone(rec.Headers[i].Value)
	}
}

func (k *packer) sendBatch(g *packed, o *outcome, manifest *partition.Manifest) {
	if pr := k.p.producer; pr != nil {
		g.builder.SetProducer(pr.ID, pr.Epoch, k.seq)
		k.seq = int32((int64(k.seq) + int64(g.builder.Count())) & (1<<31 - 1)) // wraps as Kafka's does
	}
	batch := g.builder.Build(make([]byte, 0, g.builder.Len())) // the partition's from now on
	h, err := record.ParseHeader(batch)
	if err != nil {
		o.err = err
		return
	}
	o.safe = k.p.producer != nil || manifest != nil
	a := partition.BatchAppend{Batch: batch, Header: h, Acks: k.p.acks, Cond: k.cond, Upload: manifest}
	k.offer(o, k.s.sender(k.ctx, k.p.topic.Name, o.partition, a))
}

// sender makes what sends a batch. The partition owns the bytes that it was
// given, so a repeat is a copy.
func (s *Server) sender(ctx context.Context, topic string, number int32, a partition.BatchAppend,
) func(partition.Pin) (*replica.Pending, error) {
	sent := false
	return func(pin partition.Pin) (*replica.Pending, error) {
		if sent {
			a.Batch = bytes.Clone(a.Batch)
			var err error
			if a.Header, err = record.ParseHeader(a.Batch); err != nil {
				return nil, err
			}
		}
		sent, a.Pin = true, pin
		return s.broker.BeginBatch(ctx, topic, number, a)
	}
}

// offer begins an append, again and again while a patient packer is told that
// there is no room yet.
func (k *packer) offer(o *outcome, begin func(partition.Pin) (*replica.Pending, error)) {
	o.send = begin
	if k.patient {
		o.send = func(pin partition.Pin) (*replica.Pending, error) { return k.insist(pin, begin) }
	}
	l := k.lanes[o.partition]
	if l == nil {
		l = k.s.newLane(k.p.topic.Name, o.partition)
		k.lanes[o.partition] = l
	}
	if k.p.hopped {
		if led, _ := k.s.broker.Leader(k.p.topic.Name, o.partition); !led.Here {
			o.err = notHere(&led)
			return
		}
	}
	l.begin(o)
}

func (s *Server) newLane(topic string, number int32) *lane {
	return &lane{broker: s.broker, topic: topic, number: number}
}

func (k *packer) insist(pin partition.Pin, begin func(partition.Pin) (*replica.Pending, error)) (
	*replica.Pending, error,
) {
	for try := 0; ; try++ {
		pending, err := begin(pin)
		if err == nil || try == throttleTries {
			return pending, err
		}
		prob, after := problem.From(err)
		if prob.Code != problem.CodeThrottled {
			return nil, err
		}
		k.pause(min(after, throttleWait))
	}
}

// pause waits, at most until the request ends.
func (k *packer) pause(d time.Duration) {
	t := timerpool.Get(d)
	defer timerpool.Put(t)
	select {
	case <-t.C:
	case <-k.ctx.Done():
	}
}
