package write

import (
	"encoding/binary"
	"hash/crc32"

	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

// blockLines is how many consecutive lines without a record key go to one partition.
// Retries depend on it, as they do on lineDigest: neither may change.
const blockLines = 4096

// maxManifestBytes keeps a manifest below the default limit for a record's headers. In a
// topic that a Kafka client has copied, it is an ordinary header.
const maxManifestBytes = 24 << 10

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// keyedUpload is the state of a Batcher whose request has an Idempotency-Key. Its lines are
// batched like any others, and each batch gets a manifest by which the partition
// recognizes them in a retry, wherever the batches of the retry begin.
type keyedUpload struct {
	plan     *server.UploadPlan // nil: each line has its own key
	err      error              // of the planning; it fails all further lines
	planned  bool               // since the current chunk began
	reserved int                // bytes of a batch that are kept free for an empty manifest

	accepted       int64 // lines so far that were not rejected; line keys count these
	block          int64 // one more than the last block that was placed
	blockName      string
	blockCount     int32 // the partition count that blockPartition is for
	blockPartition int32
	scratch        []byte
}

// storedSize returns the size of n bytes of a manifest in a record.
func (u *keyedUpload) storedSize(n int) int {
	if u.plan != nil && u.plan.TextHeaders {
		return partition.TextSize(n)
	}
	return n
}

// addKeyed is Add for a request with an Idempotency-Key.
func (b *Batcher) addKeyed(rec *recordjson.Record, line int64) Result {
	u := &b.upload
	u.accepted++
	if !u.planned && u.err == nil {
		b.planUpload()
	}
	if u.err != nil {
		return Result{op: &appendOp{err: u.err}}
	}
	if u.plan == nil || u.plan.MayHaveLineKeys() {
		if res, ok := b.addByLineKey(rec, line); ok {
			return res
		}
	}
	number, err := b.placeLine(rec, line)
	if err != nil { // the plan fails the later lines of this key too
		return Result{op: &appendOp{err: err}}
	}
	digest, ownTime := u.lineDigest(rec)^b.req.Variant, rec.HasTimestamp()
	b.stamp(rec)
	p := b.partition(number)
	if p.op != nil {
		// The last record is kept out of the builder, because it gets the manifest.
		if b.full(p, rec) {
			b.send(p)
		} else {
			p.append(&p.kept)
		}
	}
	if p.op == nil {
		b.open(p)
	}
	p.kept = *rec
	p.lines.Add(line, digest)
	return Result{op: p.op, delta: int32(p.builder.Count()), timestamp: rec.Timestamp, ownTime: ownTime}
}

// planUpload creates or refreshes the plan, once per chunk. A plan is
// never replaced, because lines were placed by it.
func (b *Batcher) planUpload() {
	u, req := &b.upload, b.req
	u.planned = true
	if u.plan != nil {
		u.plan.Refresh(b.ctx)
	} else if planner := b.w.Broker.uploads; planner != nil {
		u.plan, u.err = planner.PlanUpload(b.ctx, server.UploadRequest{
			Topic: req.Topic, Partition: req.Partition, Key: req.IdempotencyKey, User: req.User,
			AwaitFormat: b.streaming && u.accepted == 1, AwaitLeaders: true,
		})
		if u.plan != nil { // the nodes may have agreed on owners since the request began
			req.Owner = u.plan.Owner
			u.reserved = partition.ManifestSize(req.scoped(req.IdempotencyKey))
		}
	}
}

// addByLineKey appends a record with its own Idempotency-Key, as earlier releases do, unless
// the plan shows that no attempt of that kind has reached its partition. A duplicate gets
// its first result whatever the conditions are; a new record must meet them at its own offset.
func (b *Batcher) addByLineKey(rec *recordjson.Record, line int64) (res Result, ok bool) {
	key := partition.LineKey(b.req.IdempotencyKey, b.upload.accepted-1)
	recordKey, value, headers := rec.AsSent()
	hash := BodyHash(recordKey, value, headers, rec.Timestamp)
	binary.BigEndian.PutUint32(hash[:], binary.BigEndian.Uint32(hash[:])^b.req.Variant)
	var number int32
	var err error
	if plan := b.upload.plan; plan == nil {
		number, err = b.choosePartition(rec, key, hash)
	} else {
		attempt := partition.Attempt{ScopedKey: b.req.scoped(key), BodyHash: hash}
		if number, ok, err = plan.FindLineKey(b.ctx, b.assigned(rec, plan.Partitions), rec.Key, attempt); !ok && err == nil {
			return res, false
		}
	}
	op := &appendOp{partition: number, idempotent: true, err: err}
	if err != nil {
		b.stopPartition(rec, line, err)
		return Result{op: op}, true
	}
	p := b.partition(number)
	b.send(p) // earlier lines first
	// The broker adds the default timestamp and the trace context.
	b.sendRecord(p, op, rec, partition.RecordAppend{IdempotencyKey: key, BodyHash: hash, Owner: b.req.Owner})
	return Result{op: op, timestamp: rec.Millis(), lineKey: true}, true
}

// placeLine returns the partition where a line meets its earlier attempts.
func (b *Batcher) placeLine(rec *recordjson.Record, line int64) (int32, error) {
	plan := b.upload.plan
	if !plan.MayHaveMovedLines() {
		return b.partitionOfLine(rec, line, plan.Layout), nil
	}
	return plan.FindLine(b.ctx, line, func(layout partition.Layout) int32 { return b.partitionOfLine(rec, line, layout) })
}

// partitionOfLine is the same in every attempt with that layout.
func (b *Batcher) partitionOfLine(rec *recordjson.Record, line int64, layout partition.Layout) int32 {
	u := &b.upload
	switch number := b.assigned(rec, layout.Partitions); {
	case number != server.AnyPartition:
		return number
	case layout.Partitions == 1:
		return 0
	case rec.Key != nil:
		return layout.Partitioner.Partition(rec.Key, layout.Partitions)
	}
	if block := line / blockLines; u.block != block+1 {
		u.block, u.blockName, u.blockCount = block+1, partition.LineKey(b.req.IdempotencyKey, block), 0
	}
	if u.blockCount != layout.Partitions {
		u.blockCount, u.blockPartition = layout.Partitions, server.PartitionOfBlock(u.blockName, layout.Partitions)
	}
	return u.blockPartition
}

// lineDigest is a checksum of a record as the client sent it. It only detects that a retry
// has changed a line; the line's identity is its number.
func (u *keyedUpload) lineDigest(rec *recordjson.Record) uint32 {
	key, value, headers := rec.AsSent()
	b := append(binary.AppendUvarint(u.scratch[:0], nullableLen(key)), key...)
	b = binary.AppendUvarint(b, uint64(rec.Timestamp+1))
	b = binary.AppendUvarint(b, uint64(len(headers)))
	for i := range headers {
		h := &headers[i]
		b = append(binary.AppendUvarint(b, uint64(len(h.Key))), h.Key...)
		b = append(binary.AppendUvarint(b, nullableLen(h.Value)), h.Value...)
	}
	b = binary.AppendUvarint(b, nullableLen(value))
	const copyBelow = 128 // bytes that are copied faster than a second call takes
	if len(value) < copyBelow {
		u.scratch = append(b, value...)
		return crc32.Checksum(u.scratch, castagnoli)
	}
	u.scratch = b
	return crc32.Update(crc32.Checksum(b, castagnoli), castagnoli, value)
}

// appendManifest appends the last record of a batch, with the manifest as its first header.
func (b *Batcher) appendManifest(p *partitionBatch) *partition.Manifest {
	m := p.lines.Build(b.req.scoped(b.req.IdempotencyKey), b.upload.plan.Layout, b.now)
	if b.upload.plan.TextHeaders {
		m = m.AsText()
	}
	p.kept.Headers = append([]record.HeaderKV{{Key: partition.IdempotencyHeader, Value: m.Header()}}, p.kept.Headers...)
	p.append(&p.kept)
	return m
}
