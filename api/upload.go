package api

import (
	"context"
	"encoding/binary"
	"hash/crc32"
	"sort"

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

// uploader is a Broker that deduplicates uploads by manifests; *server.Broker is one.
type uploader interface {
	PlanUpload(ctx context.Context, req server.UploadRequest) (*server.UploadPlan, error)
}

var _ uploader = (*server.Broker)(nil)

// upload is the state of a packer whose request has an Idempotency-Key. Its lines are
// packed like any others, and each batch gets a manifest by which the partition
// recognizes them in a retry, wherever that one's batches begin.
type upload struct {
	plan    *server.UploadPlan // nil: each line has its own key
	err     error              // of the last planning
	planned bool               // since the current piece began

	accepted int64 // lines so far that were not rejected, by which line keys count
	block    int64 // one more than the last block that was placed
	placed   int32 // its partition
	scratch  []byte
}

// addLine takes a record that check has let pass. line counts the records of the request
// from 0, rejected ones too, so correcting one does not renumber the others.
func (k *packer) addLine(rec *recordjson.Record, line int64) result {
	if k.p.idemKey == "" {
		return k.add(rec)
	}
	u := &k.upload
	u.accepted++
	if !u.planned {
		k.planUpload()
	}
	if u.err != nil {
		return result{outcome: &outcome{err: u.err}}
	}
	if u.plan == nil || u.plan.MayHaveLineKeys() {
		if res, ok := k.addByLineKey(rec); ok {
			return res
		}
	}
	digest, ownTime := u.lineDigest(rec), rec.Timestamp >= 0
	k.complete(rec)
	g := k.group(k.place(rec, line))
	if g.open != nil {
		// The last record is held back, because it gets the manifest.
		if k.full(g, rec) {
			k.send(g)
		} else {
			g.builder.Append(g.held.Timestamp, g.held.Key, g.held.Value, g.held.Headers)
		}
	}
	if g.open == nil {
		k.open(g)
	}
	g.held = *rec
	g.lines.Add(line, digest)
	return result{outcome: g.open, delta: int32(g.builder.Count()), timestamp: rec.Timestamp, ownTime: ownTime}
}

// planUpload repeats, once per piece, whatever part of the planning has failed. A plan is
// never replaced: lines were placed by it.
func (k *packer) planUpload() {
	u := &k.upload
	u.planned = true
	if u.plan != nil {
		u.plan.ForgetErrors()
	} else if b, ok := k.s.broker.(uploader); ok {
		u.plan, u.err = b.PlanUpload(k.ctx, server.UploadRequest{
			Topic: k.p.topic, Partition: k.p.partition, Key: k.p.idemKey, User: userOf(k.p.who),
			AwaitFormat: k.patient && u.accepted == 1, AwaitLeaders: u.err == nil,
		})
		if u.plan != nil { // the nodes may have agreed on owners since the request began
			k.p.owner = u.plan.Owner
			k.reserved = partition.ManifestSize(k.p.scoped(k.p.idemKey))
		}
	}
}

// addByLineKey appends a record as earlier releases do, unless the plan shows that no
// attempt of that kind has reached its partition.
func (k *packer) addByLineKey(rec *recordjson.Record) (res result, ok bool) {
	key := partition.LineKey(k.p.idemKey, k.upload.accepted-1)
	line := partition.Attempt{ScopedKey: k.p.scoped(key), BodyHash: bodyHash(rec.Key, rec.Value, rec.Headers, rec.Timestamp)}
	var number int32
	var err error
	if plan := k.upload.plan; plan == nil {
		number, err = k.choose(rec, key, line.BodyHash)
	} else if number, ok, err = plan.FindLineKey(k.ctx, k.assigned(rec), rec.Key, line); !ok && err == nil {
		return res, false
	}
	if err != nil {
		return result{outcome: &outcome{partition: number, err: err}}, true
	}
	if g := k.groups[number]; g != nil && g.open != nil {
		k.send(g) // earlier lines first
	}
	return k.addKeyed(rec, number, key, line.BodyHash), true
}

// assigned is the partition of a line if no hash decides it, else anyPartition.
func (k *packer) assigned(rec *recordjson.Record) int32 {
	switch {
	case rec.Partition != anyPartition:
		return rec.Partition
	case k.p.partition == anyPartition && rec.HasOffset && rec.Key == nil:
		return rec.SourcePartition % k.upload.plan.Partitions
	}
	return k.p.partition
}

// place is the partition of a line, the same in every attempt.
func (k *packer) place(rec *recordjson.Record, line int64) int32 {
	u := &k.upload
	switch number := k.assigned(rec); {
	case number != anyPartition:
		return number
	case u.plan.Partitions == 1:
		return 0
	case rec.Key != nil:
		return u.plan.Partitioner.Partition(rec.Key, u.plan.Partitions)
	}
	if block := line / blockLines; u.block != block+1 {
		u.block, u.placed = block+1, u.plan.PartitionOfBlock(partition.LineKey(k.p.idemKey, block))
	}
	return u.placed
}

// lineDigest is a checksum of a record as the client sent it. It only detects that a retry
// has changed a line; the line's identity is its number.
func (u *upload) lineDigest(rec *recordjson.Record) uint32 {
	size := func(b []byte) uint64 {
		if b == nil {
			return 0
		}
		return uint64(len(b)) + 1
	}
	b := append(binary.AppendUvarint(u.scratch[:0], size(rec.Key)), rec.Key...)
	b = binary.AppendUvarint(b, uint64(rec.Timestamp+1))
	b = binary.AppendUvarint(b, uint64(len(rec.Headers)))
	for i := range rec.Headers {
		h := &rec.Headers[i]
		b = append(binary.AppendUvarint(b, uint64(len(h.Key))), h.Key...)
		b = append(binary.AppendUvarint(b, size(h.Value)), h.Value...)
	}
	b = binary.AppendUvarint(b, size(rec.Value))
	const copyBelow = 128 // bytes that are copied faster than a second call takes
	if len(rec.Value) < copyBelow {
		u.scratch = append(b, rec.Value...)
		return crc32.Checksum(u.scratch, castagnoli)
	}
	u.scratch = b
	return crc32.Update(crc32.Checksum(b, castagnoli), castagnoli, rec.Value)
}

// seal appends the record that was held back, with the manifest of its batch.
func (k *packer) seal(g *packed) *partition.Manifest {
	m := g.lines.Build(k.p.scoped(k.p.idemKey), k.upload.plan.Layout, k.now)
	headers := append([]record.HeaderKV{{Key: partition.IdempotencyHeader, Value: m.Bytes()}}, g.held.Headers...)
	g.builder.Append(g.held.Timestamp, g.held.Key, g.held.Value, headers)
	return m
}

// wait waits for the outcome. Where the lines of a batch have different results, it
// replaces the outcome by that of this record.
func (r *result) wait(ctx context.Context, s *Server) {
	o := r.outcome
	o.wait(ctx, s)
	if o.appended.Lines == nil || o.err != nil {
		return
	}
	spans := o.appended.Lines.Spans
	if o.spans == nil {
		o.spans = make([]outcome, len(spans))
		for i := range spans {
			o.spans[i] = o.ofSpan(&spans[i])
		}
	}
	i := sort.Search(len(spans), func(i int) bool { return spans[i].Index > r.delta }) - 1
	r.outcome, r.delta = &o.spans[i], r.delta-spans[i].Index
	if spans[i].Duplicate && !r.ownTime {
		r.timestamp = spans[i].Timestamp
	}
}

// ofSpan is the outcome of some lines of a batch.
func (o *outcome) ofSpan(sp *partition.LineSpan) outcome {
	a := partition.Appended{Offset: sp.Offset, Timestamp: o.appended.Timestamp, Duplicate: sp.Duplicate}
	switch {
	case sp.AppendTime:
		a.Timestamp = sp.Timestamp
	case sp.Duplicate:
		a.Timestamp = -1
	}
	return outcome{partition: o.partition, pending: o.pending, appended: a, err: sp.Err, waited: true}
}
