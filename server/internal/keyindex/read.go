package keyindex

import (
	"context"
	"errors"
	"slices"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

const (
	// A read indexes a gap of up to smallGapBytes itself, or of recentGapBytes if a file precedes it.
	smallGapBytes, recentGapBytes = 8 << 20, 128 << 20
	// maxLoads limits the reads of whole batches, and so the time, of one Read.
	maxLoads = 16
	// If denseHits hits are within denseOffsets offsets, reading denseBytes is cheaper than reading each record's batch.
	// Within adjacentOffsets, it is also cheaper than reading only the records.
	denseHits, denseOffsets, adjacentOffsets, denseBytes = 16, 256, 64, 64 << 10
)

// Query selects the records of a key between two offsets.
type Query struct {
	Key         []byte
	From, To    int64
	MaxBytes    int
	HideAborted bool
}

// Read returns a batch for each of the first records of a query, without Chronik's own headers. An empty batch spans
// the further offsets that it has searched. The result is nil if q.From is not indexed, so that the caller must scan.
func (x *Index) Read(ctx context.Context, q Query) ([]byte, error) {
	r := keyRead{lookup: x.newLookup(q.HideAborted), Query: q, hash: x.set.hash(q.Key), written: q.From}
	var err error
	for err == nil && r.bounds.Start <= r.From && r.From < r.To && !r.full() {
		part := r.runAt(r.From)
		err = r.readRun(ctx, part)
		if errors.Is(err, errDropped) || errors.Is(err, errGap) && r.small(part) && r.fill(ctx, part) {
			err = nil
		}
	}
	if errors.Is(err, errGap) || len(r.out) > 0 { // the next call gets the error again
		err = nil
	}
	if x.log.Bounds().Start > q.From { // the caller's scan reports the trim
		r.out, r.written = nil, r.From
	}
	batches := r.takeResult()
	if err := r.end(err); err != nil {
		return nil, err
	}
	return batches, nil
}

// keyRead is one call of Read. Its From moves past the offsets that it has searched.
type keyRead struct {
	*lookup
	Query
	hash    uint32
	written int64 // the offset after out
}

// takeResult returns out and its final empty batch in memory that no later lookup uses.
func (r *keyRead) takeResult() []byte {
	r.out = record.AppendHole(r.out, r.written, r.From, -1)
	if cap(r.out) > maxKeptBytes {
		return r.out
	}
	return append([]byte(nil), r.out...)
}

func (r *keyRead) full() bool { return len(r.out) >= max(r.MaxBytes, 1) || r.loads >= maxLoads }

func (r *keyRead) small(gap run) bool {
	size := r.x.log.SizeBetween(gap.from, gap.to)
	return gap.from == r.bounds.LocalStart && size <= smallGapBytes || gap.from > r.bounds.LocalStart && size <= recentGapBytes
}

func (r *keyRead) readRun(ctx context.Context, part run) error {
	s := part.within(span{r.From, r.To})
	more, err := r.find(ctx, part, r.hash, s, false)
	if err != nil {
		return err
	}
	for i, h := range r.hits {
		if r.full() {
			return nil
		}
		ahead := 0
		if i+denseHits < len(r.hits) && r.hits[i+denseHits].offset-h.offset <= denseOffsets {
			ahead = denseBytes
		}
		if ahead > 0 && r.hits[i+denseHits].offset-h.offset <= adjacentOffsets {
			h.position = 0
		}
		found, err := r.fetch(ctx, h, ahead)
		if err != nil {
			return err
		}
		if found && r.hasKey(r.Key) {
			r.add(more)
		}
		r.From = h.offset + 1
	}
	if !more {
		r.From = s.to
	}
	return nil
}

// add appends the fetched record. long means that the key has more records than one search of the index returns.
func (r *keyRead) add(long bool) {
	if r.builder == nil {
		r.builder = record.NewBuilder(record.CodecNone)
	}
	rec := r.record
	partition.HideIdempotency(&r.header, &rec)
	r.builder.Reset(rec.Offset, r.header.LeaderEpoch)
	r.builder.AddAttributes(r.header.Attributes & record.MarkStream) // It decides which of the record's headers count.
	r.builder.Append(rec.Timestamp, rec.Key, rec.Value, rec.Headers)
	if size := r.builder.Len(); long && cap(r.out)-len(r.out) < size { // Growing in steps would copy the result several times.
		r.out = slices.Grow(r.out, max(r.MaxBytes-len(r.out), 0)+2*size)
	}
	r.out, r.written = r.builder.Build(r.out), rec.Offset+1
}
