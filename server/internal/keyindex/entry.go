package keyindex

import (
	"cmp"
	"context"
	"hash/crc32"
	"math"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/storage/segment"
)

const (
	// maxSpan limits the offsets of a file or a tail, which are stored in 32 bits.
	maxSpan = 1<<32 - 1
	// positionBits is the size of each half of a position.
	positionBits = 24
	positionMask = 1<<positionBits - 1
	// scanBytes is how much of the log is read at once.
	scanBytes = 512 << 10
)

// entry describes one record.
type entry struct {
	order uint64 // see orderOf
	position
}

// orderOf sorts entries by hash, and then by their offset from the start of a file or tail.
func orderOf(hash uint32, delta int64) uint64 { return uint64(hash)<<32 | uint64(delta) }

func (e entry) hash() uint32 { return uint32(e.order >> 32) }
func (e entry) delta() int64 { return int64(uint32(e.order)) }

// position lets a lookup read a record without the rest of its batch. It has the record's first byte in the batch,
// and a checksum of the batch's header and the record. It is 0 if the whole batch must be read.
type position uint64

func positionOf(at int, headerSum uint32, encoded []byte) position {
	if at > positionMask {
		return 0
	}
	return position(at)<<positionBits | position(checksum(headerSum, encoded)&positionMask)
}

func (p position) at() int { return int(p >> positionBits) }

func checksum(seed uint32, b []byte) uint32 {
	return crc32.Update(seed, crc32.MakeTable(crc32.Castagnoli), b)
}

// hit is a record that may have the key of a lookup.
type hit struct {
	offset int64
	position
}

// span is the offsets [from, to).
type span struct{ from, to int64 }

func (s span) len() int64         { return max(s.to-s.from, 0) }
func (s span) has(o int64) bool   { return s.from <= o && o < s.to }
func (s span) within(t span) span { return span{max(s.from, t.from), min(s.to, t.to)} }

// collection has the entries of a span, in the order of the log.
type collection struct {
	span
	entries  []entry
	contents contents
}

// collect extends c up to an offset. It stops earlier at maxEntries, or after about maxBytes.
func (x *Index) collect(ctx context.Context, c *collection, to int64, maxEntries, maxBytes int) error {
	var rec record.Record
	var bad error
	err := x.scan(ctx, span{c.to, to}, false, func(batch []byte, h *record.Header, r *record.Reader) bool {
		headerSum, wanted := checksum(0, batch[:record.HeaderLen]), span{c.to, to}
		if h.Control() && wanted.has(h.BaseOffset) {
			bad = x.collectMarker(c, batch, h.BaseOffset)
		}
		for rest := r.Rest(); !h.Control() && r.Next(&rec); rest = r.Rest() {
			if rec.Key == nil || !wanted.has(rec.Offset) {
				continue
			}
			if len(c.entries) >= maxEntries {
				c.to = rec.Offset
				return false
			}
			e := entry{order: orderOf(x.set.hash(rec.Key), rec.Offset-c.from)}
			if h.Codec() == record.CodecNone {
				e.position = positionOf(len(batch)-len(rest), headerSum, rest[:len(rest)-len(r.Rest())])
			}
			c.entries = append(c.entries, e)
			if partition.ExpiryOf(&rec) != partition.Never {
				c.contents |= hasExpiries
			}
		}
		c.to, maxBytes = min(h.NextOffset(), to), maxBytes-len(batch)
		return maxBytes > 0 && len(c.entries) < maxEntries && bad == nil
	})
	return cmp.Or(err, bad)
}

type scanBuffer [scanBytes + segment.IndexBytes]byte

// scan visits the batches of a span until visit returns false. The first and the last may exceed the span.
func (x *Index) scan(ctx context.Context, s span, hideAborted bool, visit func([]byte, *record.Header, *record.Reader) bool) error {
	var r record.Reader
	buf, ok := x.set.buffers.Get().(*scanBuffer)
	if !ok {
		buf = new(scanBuffer)
	}
	defer x.set.buffers.Put(buf)
	for s.from < s.to {
		var batches []byte
		var err error
		if !hideAborted && ctx.Err() == nil {
			batches, err = x.log.ReadInto(buf[:], s.from, math.MaxInt64, scanBytes)
		}
		if len(batches) == 0 { // they may be in tiered storage
			batches, err = x.read(ctx, s.from, scanBytes, hideAborted)
		}
		if err != nil {
			return err
		}
		for len(batches) > 0 && s.from < s.to {
			h, err := r.Reset(batches, 0)
			if err != nil {
				return err
			}
			if !visit(batches[:h.Size()], &h, &r) || r.Err() != nil {
				return r.Err()
			}
			s.from, batches = h.NextOffset(), batches[h.Size():]
		}
	}
	return nil
}

// read returns at least one batch, for an offset that was below the end of the log.
func (x *Index) read(ctx context.Context, from int64, maxBytes int, hideAborted bool) ([]byte, error) {
	if err := context.Cause(ctx); err != nil {
		return nil, err
	}
	batches, err := x.log.Batches(ctx, from, maxBytes, hideAborted)
	if err == nil && len(batches) == 0 {
		err = errTruncated
	}
	return batches, err
}

// sortByHash is a stable radix sort, so the entries of a hash stay in the order of the log.
func sortByHash(entries []entry) []entry {
	const bits, mask = 11, 1<<11 - 1
	sorted := make([]entry, len(entries))
	for shift := 32; shift < 64; shift += bits {
		var next [mask + 2]int32
		for _, e := range entries {
			next[e.order>>shift&mask+1]++
		}
		for i := range mask {
			next[i+1] += next[i]
		}
		for _, e := range entries {
			digit := e.order >> shift & mask
			sorted[next[digit]] = e
			next[digit]++
		}
		entries, sorted = sorted, entries
	}
	return entries
}
