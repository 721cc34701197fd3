package queue

import (
	"bytes"
	"cmp"
	"math"
	"slices"
	"sort"
	"strconv"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/queue/internal/delivery"
	"github.com/chroniklog/chronik/storage/record"
)

const (
	// maxChunks limits the cached reads of a partition. Beyond recentChunks, it keeps only those with
	// records to deliver: keys and delays make a queue take turns among many batches.
	recentChunks = 8
	maxChunks    = 256
	// maxIndexedBytes limits what a chunk keeps decompressed, apart from the latest batch.
	maxIndexedBytes = 16 << 20
	// The limit of a node's caches follows its memory within this range.
	minCachedBytes = 16 << 20
	maxCachedBytes = 256 << 20
)

// logName names the log of a chunk: a queue's partition, or one with its dead letters.
type logName struct {
	topic string
	index int32
}

// chunk is the result of one read of a log.
type chunk struct {
	log        logName
	first, end int64 // the offsets that it covers
	data       []byte
	batches    []storedBatch
	size       int64
	indexed    int64 // the part of size that indexing has added
	used       bool  // since the last sweep
}

// storedBatch is a batch of a chunk. It is decompressed and indexed when it is first used.
type storedBatch struct {
	header   record.Header
	chunk    *chunk
	position int // in chunk.data
	indexed  bool
	body     []byte       // the decompressed records
	slots    []recordSlot // until it is indexed, only those that a filter has matched
}

// recordSlot is a record of a storedBatch.
type recordSlot struct {
	delivery.Record
	start, end uint32 // in the body
}

const slotBytes = int64(unsafe.Sizeof(recordSlot{}))

func summarize(r *record.Record) delivery.Record {
	return delivery.Record{Offset: r.Offset, Key: delivery.HashKey(r.Key), Timestamp: nanos(r.Timestamp), DeliverAt: deliverAt(r.Headers)}
}

func newChunk(log logName, from int64, data []byte) (*chunk, error) {
	c := &chunk{log: log, first: from, data: data}
	for rest := data; len(rest) > 0; {
		b := storedBatch{chunk: c, position: len(data) - len(rest)}
		raw, following, err := record.Split(rest)
		if err == nil {
			b.header, err = record.ParseHeader(raw)
		}
		if err != nil {
			return nil, err
		}
		c.batches, c.end, rest = append(c.batches, b), b.header.NextOffset(), following
	}
	c.size = int64(len(data) + cap(c.batches)*int(unsafe.Sizeof(storedBatch{})))
	return c, nil
}

// from returns the batches that end at or after an offset.
func (c *chunk) from(offset int64) []storedBatch {
	return c.batches[sort.Search(len(c.batches), func(i int) bool { return c.batches[i].header.LastOffset() >= offset }):]
}

func (b *storedBatch) raw() []byte {
	end := b.position + b.header.Size()
	return b.chunk.data[b.position:end:end]
}

// from returns the records of an indexed batch at or after an offset.
func (b *storedBatch) from(offset int64) []recordSlot {
	if i := offset - b.header.BaseOffset; i >= 0 && i < int64(len(b.slots)) && b.slots[i].Offset == offset {
		return b.slots[i:]
	}
	return b.slots[sort.Search(len(b.slots), func(i int) bool { return b.slots[i].Offset >= offset }):]
}

// find returns the record at an offset, if that has a slot.
func (b *storedBatch) find(offset int64) (located, bool) {
	if slots := b.from(offset); len(slots) > 0 && slots[0].Offset == offset {
		return located{batch: b, encoded: b.body[slots[0].start:slots[0].end]}, true
	}
	return located{}, false
}

// batchCache keeps the recent reads of a ledPartition, so that a request for one record neither
// reads nor decompresses its batch again.
type batchCache struct {
	chunks    []*chunk // the most recently used first
	nodeBytes *atomic.Int64
	memory    int64 // Options.MemoryBytes
	decoder   record.Reader
	cursor    batchCursor
}

// nodeLimit limits the caches of a node. Above half of it, each read replaces older ones.
func (c *batchCache) nodeLimit() int64 {
	return min(max(cmp.Or(c.memory, defaultMemoryBytes), minCachedBytes), maxCachedBytes)
}

func (c *batchCache) find(log logName, offset int64) *chunk {
	for i, found := range c.chunks {
		if found.first <= offset && offset < found.end && found.log == log {
			copy(c.chunks[1:], c.chunks[:i])
			c.chunks[0], found.used = found, true
			return found
		}
	}
	return nil
}

func (c *batchCache) add(added *chunk, needed func(*chunk) bool) {
	added.used = true
	c.nodeBytes.Add(added.size)
	c.chunks = slices.Insert(c.chunks, 0, added)
	if len(c.chunks) > recentChunks {
		if old := c.chunks[recentChunks]; !needed(old) {
			c.drop(func(cached *chunk) bool { return cached == old })
		}
	}
	for len(c.chunks) > 1 && c.nodeBytes.Load() > c.nodeLimit()/2 {
		c.keep(len(c.chunks) - 1)
	}
	c.keep(maxChunks)
}

// index decodes a batch of the chunk that was found or added last. A control batch has no records.
func (c *batchCache) index(b *storedBatch) error {
	if b.indexed || b.header.Control() || b.header.Count == 0 {
		return nil
	}
	if b.chunk.indexed > maxIndexedBytes {
		c.unindex(b.chunk)
	}
	reader := &c.decoder
	compressed := b.header.Codec() != record.CodecNone
	if compressed {
		reader = new(record.Reader) // the batch keeps its buffer
	}
	if _, err := reader.Reset(b.raw(), 0); err != nil {
		return err
	}
	body := reader.Rest()
	slots := make([]recordSlot, 0, b.header.Count)
	var r record.Record
	for start := uint32(0); reader.Next(&r); {
		end := uint32(len(body) - len(reader.Rest()))
		slots = append(slots, recordSlot{summarize(&r), start, end})
		start = end
	}
	if err := reader.Err(); err != nil {
		return err
	}
	b.body, b.slots, b.indexed = body, slots, true
	size := int64(len(slots)) * slotBytes
	if compressed {
		size += int64(cap(body))
	}
	c.addIndexed(b.chunk, size)
	return nil
}

func (c *batchCache) unindex(of *chunk) {
	for i := range of.batches {
		b := &of.batches[i]
		b.body, b.slots, b.indexed = nil, nil, false
	}
	c.addIndexed(of, -of.indexed)
}

func (c *batchCache) addIndexed(to *chunk, size int64) {
	to.size += size
	to.indexed += size
	c.nodeBytes.Add(size)
}

// decode returns a record as a read of the log shows it. It is a copy, so that a small record does
// not keep a large batch in memory.
func (c *batchCache) decode(b *storedBatch, encoded []byte) (r record.Record, err error) {
	if err := c.decoder.Decode(&b.header, bytes.Clone(encoded), &r); err != nil {
		return r, err
	}
	partition.HideIdempotency(&b.header, &r)
	r.Headers = append([]record.HeaderKV(nil), r.Headers...) // the decoder reuses the slice
	return r, nil
}

func (c *batchCache) drop(match func(*chunk) bool) {
	c.chunks = slices.DeleteFunc(c.chunks, func(dropped *chunk) bool {
		if !match(dropped) {
			return false
		}
		c.nodeBytes.Add(-dropped.size)
		c.decoder = record.Reader{} // it may refer to the chunk
		if b := c.cursor.batch; b != nil && b.chunk == dropped {
			c.cursor = batchCursor{}
		}
		return true
	})
}

func (c *batchCache) keep(n int) {
	c.drop(func(*chunk) bool { n--; return n < 0 })
}

func (c *batchCache) clear() { c.keep(0) }

// limit enforces the node's limit at the end of a request.
func (c *batchCache) limit() {
	if c.nodeBytes.Load() > c.nodeLimit() {
		c.clear()
	}
}

// sweep drops the chunks that were not used since its last call.
func (c *batchCache) sweep() {
	c.drop(func(swept *chunk) bool {
		used := swept.used
		swept.used = false
		return !used
	})
}

// deliverAt returns the latest valid DeliverAtHeader in Unix nanoseconds, or 0.
func deliverAt(headers []record.HeaderKV) (at int64) {
	for _, h := range headers {
		if h.Key != DeliverAtHeader {
			continue
		}
		if ms, err := strconv.ParseInt(string(bytes.TrimSpace(h.Value)), 10, 64); err == nil {
			at = max(at, nanos(ms))
		}
	}
	return at
}

// nanos converts Unix milliseconds, and clamps them to the range of the result.
func nanos(ms int64) int64 {
	const perMilli = int64(time.Millisecond)
	return min(max(ms, 0), math.MaxInt64/perMilli) * perMilli
}
