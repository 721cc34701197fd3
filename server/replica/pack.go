package replica

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"sync"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

// Builders is a pool of batch builders, so that an idle partition holds no buffer. The zero value is ready
// to use. Share one among many replicas.
type Builders struct {
	pool sync.Pool
}

// get returns a builder for codec. The caller must reset it.
func (p *Builders) get(codec record.Codec) *record.Builder {
	b, ok := p.pool.Get().(*record.Builder)
	if !ok {
		return record.NewBuilder(codec)
	}
	b.SetCodec(codec)
	return b
}

func (p *Builders) put(b *record.Builder) { p.pool.Put(b) }

// pack is the open batch, which collects single records for the next commit cycle (group commit). The
// records already have offsets and are part of the partition's state, so the batch is always appended to
// the log, even if leadership is lost.
type pack struct {
	b                 *record.Builder // nil if no batch is open
	base              int64
	opened            moment
	logAppendTime     bool // all records get opened.wall as their timestamp
	hasIdempotencyKey bool // a record in the batch has an Idempotency-Key
	stream            bool // the batch has record.MarkStream
	gate              *gate
	stopDeadline      func() // is set while a timer will close the batch; see hold.go
	// These buffers are reused to encode the Idempotency-Key header.
	headers []record.HeaderKV
	value   []byte
}

func (p *pack) count() int {
	if p.b == nil {
		return 0
	}
	return p.b.Count()
}

func (p *pack) size() int {
	if p.b == nil {
		return 0
	}
	return p.b.Len()
}

// timestamp returns the timestamp to store for that of a RecordAppend.
func (p *pack) timestamp(now moment, ts int64) int64 {
	switch {
	case p.logAppendTime:
		return p.opened.wall
	case ts == -1:
		return now.wall
	case ts == partition.WithoutTimestamp:
		return record.NoTimestamp
	}
	return ts
}

// openBatch starts a batch at the end of the log.
func (r *Replica) openBatch(now moment, stream bool) {
	cfg := r.st.Config()
	p := &r.pack
	p.base, p.opened, p.logAppendTime, p.hasIdempotencyKey = r.st.End(), now, cfg.LogAppendTime, false
	p.b = r.opts.Builders.get(cfg.Compression)
	p.b.Reset(p.base, r.st.LeaderEpoch())
	if p.logAppendTime {
		p.b.SetAppendTime(now.wall)
	}
	if stream {
		p.b.AddAttributes(record.MarkStream)
	}
	p.gate, p.stream = &gate{}, stream
}

// seal closes the open batch, if there is one, and appends it to the log.
func (r *Replica) seal() {
	p := &r.pack
	if p.b == nil {
		return
	}
	if r.batchHeld() {
		r.releaseBatch()
	}
	p.cancelDeadline()
	batch := p.b.Build(make([]byte, 0, p.b.Len()))
	r.opts.Builders.put(p.b)
	p.b = nil
	if p.hasIdempotencyKey {
		setAttribute(batch, partition.MarkIdempotency)
	}
	r.append(batch, p.gate)
	p.gate = nil
}

// append appends a batch to the log and queues g, on which its requests wait. r.st must have assigned its offsets.
func (r *Replica) append(batch []byte, g *gate) {
	h, err := record.ParseHeader(batch)
	if err != nil || h.NextOffset() > r.st.End() {
		panic(fmt.Sprintf("replica %s/%d: batch %+v (%v) is not staged: the end is %d",
			r.opts.Topic, r.opts.ID.Partition, h, err, r.st.End()))
	}
	g.end, g.bytes = h.NextOffset(), int64(len(batch))
	r.staged += g.bytes
	r.snap.bytesSince += g.bytes
	r.log.Append(batch, h)
	r.recent.add(batch, h)
	r.unannounced = true
	r.gates.push(g)
	r.account()
}

// gateAt returns the gate on which a request can wait until the records below offset are synced or committed.
func (r *Replica) gateAt(offset int64) *gate {
	if r.pack.b != nil && offset > r.pack.base {
		return r.pack.gate
	}
	return r.gates.at(offset)
}

// setDirty records that the log has new data for the store's next commit cycle (group commit). It reports
// whether the caller must request that cycle with log.MarkDirty, preferably after releasing mu.
func (r *Replica) setDirty() bool {
	first := !r.dirty
	r.dirty = true
	return first
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// These are byte positions in a batch header.
const (
	atCRC        = 17
	atAttributes = 21
)

// setAttribute sets bits in a batch's attributes and recomputes its CRC.
func setAttribute(batch []byte, bits int16) {
	at := batch[atAttributes:]
	binary.BigEndian.PutUint16(at, binary.BigEndian.Uint16(at)|uint16(bits))
	binary.BigEndian.PutUint32(batch[atCRC:], crc32.Checksum(at, castagnoli))
}
