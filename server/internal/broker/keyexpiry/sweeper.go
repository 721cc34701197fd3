// Package keyexpiry writes a tombstone when a key's value expires, and an erasure marker when a key's stream (all
// records of the key) expires.
//
// An expiry time is a header of its record, so the log is the only stored state. A leader reads the log once, and
// remembers only the earliest pending time of each block of records. It reads a block again when that time has come.
package keyexpiry

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

const (
	blockBytes = 128 << 10
	// stepBlocks limits both the new and the known blocks that one step reads.
	stepBlocks = 64
	// retryMs is the pause of a block whose tombstone was not accepted.
	retryMs = 1000
	// spareBlocks is how many blocks a Sweeper may hold beyond those that the size of the log explains.
	spareBlocks = 64
)

// Leader is the leader of a partition; *replica.Replica implements it.
type Leader interface {
	Offsets() partition.Offsets
	ReadContext(ctx context.Context, from int64, maxBytes int, iso partition.Isolation) ([]byte, partition.Offsets, error)
	SkipPermanent(offset int64) int64
	// Expire stages a tombstone if the key's last record still has the offset.
	Expire(ctx context.Context, key []byte, offset, expiry int64) error
}

// Streams is the leader of a partition without compaction; *replica.Replica implements it.
type Streams interface {
	StreamExpiry(*partition.LastRecord) int64
	// ExpireStreams stages markers for the keys whose last records have expired.
	ExpireStreams(ctx context.Context, keys [][]byte) error
}

// Sweeper belongs to one leader epoch, in which a staged tombstone is never lost. It is not safe for concurrent use.
// Its times are Unix milliseconds.
type Sweeper struct {
	leader  Leader
	streams Streams // nil if values expire
	next    int64   // the first offset that it has not read
	blocks  []block
	due     int64 // the earliest of the blocks
}

type block struct {
	from, to int64
	bytes    int
	pending  int64 // the earliest expiry time that may still need a tombstone
	due      int64 // when to read the block again
}

// New returns a Sweeper that begins at the start of the log.
func New(l Leader) *Sweeper { return &Sweeper{leader: l, due: partition.Never} }

// NewForStreams is New for a partition whose whole histories expire.
func NewForStreams(l Leader, streams Streams) *Sweeper {
	return &Sweeper{leader: l, streams: streams, due: partition.Never}
}

// Due reports whether Step has work.
func (s *Sweeper) Due(now int64) bool {
	return s.due <= now || s.next < s.leader.Offsets().HighWatermark
}

// Step does a limited amount of work, and reports whether it has left any. A later step retries what has failed.
func (s *Sweeper) Step(ctx context.Context, now, logBytes int64) (more bool, err error) {
	if int64(len(s.blocks)) > 4*logBytes/blockBytes+spareBlocks { // compaction has emptied most blocks
		s.next, s.blocks = 0, nil
	}
	for i, left := 0, stepBlocks; i < len(s.blocks) && left > 0 && s.due <= now && err == nil; i++ {
		if b := &s.blocks[i]; b.due <= now {
			err = s.sweepAgain(ctx, b, now)
			left--
		}
	}
	offsets := s.leader.Offsets()
	for left := stepBlocks; left > 0 && err == nil; left-- {
		s.next = s.leader.SkipPermanent(max(s.next, offsets.LogStart))
		if s.next >= offsets.HighWatermark {
			break
		}
		var b block
		b, err = s.sweep(ctx, block{from: s.next, to: offsets.HighWatermark}, now)
		s.add(b)
	}
	s.blocks, s.due = slices.DeleteFunc(s.blocks, func(b block) bool { return b.due == partition.Never }), partition.Never
	for _, b := range s.blocks {
		s.due = min(s.due, b.due)
	}
	return err == nil && (s.due <= now || s.next < offsets.HighWatermark), err
}

func (s *Sweeper) add(b block) {
	s.next = b.to
	if n := len(s.blocks); n > 0 && s.blocks[n-1].to == b.from && s.blocks[n-1].bytes+b.bytes <= blockBytes {
		s.blocks[n-1].extend(b)
	} else {
		s.blocks = append(s.blocks, b)
	}
}

func emptyBlock(at int64) block {
	return block{from: at, to: at, pending: partition.Never, due: partition.Never}
}

func (b *block) extend(next block) {
	b.to, b.bytes, b.pending, b.due = next.to, b.bytes+next.bytes, min(b.pending, next.pending), min(b.due, next.due)
}

func (s *Sweeper) sweepAgain(ctx context.Context, b *block, now int64) error {
	swept := emptyBlock(max(b.from, s.leader.Offsets().LogStart))
	for swept.to < b.to {
		part, err := s.sweep(ctx, block{from: swept.to, to: b.to, pending: b.pending}, now)
		if err != nil {
			b.due = now + retryMs
			return err
		}
		swept.extend(part)
	}
	*b = swept
	return nil
}

// expired is a record that may need a tombstone.
type expired struct {
	key            string
	offset, expiry int64
}

// sweep expires the keys in the first part of a block, and returns that part. It is empty after an error.
func (s *Sweeper) sweep(ctx context.Context, in block, now int64) (block, error) {
	b, records, err := s.read(ctx, in, now)
	for len(records) > 0 && err == nil {
		var part []expired
		part, err = s.expireFirst(ctx, records)
		if errors.Is(err, partition.ErrKeyInTransaction) { // the newer record may yet be aborted
			for _, r := range part {
				b.pending = min(b.pending, r.expiry)
			}
			b.due, err = min(b.due, now+retryMs), nil
		}
		records = records[len(part):]
	}
	if err != nil {
		return emptyBlock(in.from), err
	}
	return b, nil
}

// expireFirst handles the first of the records, or all of them if they can share markers, and returns those.
func (s *Sweeper) expireFirst(ctx context.Context, records []expired) ([]expired, error) {
	if r := records[0]; s.streams == nil {
		return records[:1], s.leader.Expire(ctx, []byte(r.key), r.offset, r.expiry)
	}
	keys := make([][]byte, len(records))
	for i, r := range records {
		keys[i] = []byte(r.key)
	}
	slices.SortFunc(keys, bytes.Compare)
	return records, s.streams.ExpireStreams(ctx, slices.CompactFunc(keys, bytes.Equal))
}

func (s *Sweeper) expiryOf(h *record.Header, rec *record.Record) int64 {
	switch {
	case s.streams != nil:
		return s.streams.StreamExpiry(new(partition.LastRecordOf(h, rec)))
	case rec.Value == nil:
		return partition.Never
	}
	return partition.ExpiryOf(rec)
}

// read returns the first part of a block, and its expired records except those that it shows to be replaced.
func (s *Sweeper) read(ctx context.Context, in block, now int64) (b block, records []expired, err error) {
	batches, _, err := s.leader.ReadContext(ctx, in.from, blockBytes, partition.ReadUncommitted)
	if err == nil && len(batches) == 0 {
		err = partition.ErrOffsetNotAvailable
	}
	b = emptyBlock(in.from)
	replacedBy := map[string]int64{}
	var reader record.Reader
	for err == nil && len(batches) > 0 && b.to < in.to {
		var h record.Header
		h, err = reader.Reset(batches, 0)
		if err != nil {
			break
		}
		for rec := (record.Record{}); !h.Control() && reader.Next(&rec) && rec.Offset < in.to; {
			if _, ok := replacedBy[string(rec.Key)]; ok && rec.Key != nil && !h.Transactional() {
				replacedBy[string(rec.Key)] = rec.Offset
			}
			switch expiry := s.expiryOf(&h, &rec); {
			case rec.Key == nil || rec.Offset < in.from || expiry < in.pending:
			case expiry > now:
				b.pending, b.due = min(b.pending, expiry), min(b.due, expiry)
			default:
				key := string(rec.Key)
				records, replacedBy[key] = append(records, expired{key, rec.Offset, expiry}), max(replacedBy[key], 0)
			}
		}
		b.to, b.bytes, batches, err = min(h.NextOffset(), in.to), b.bytes+h.Size(), batches[h.Size():], reader.Err()
	}
	return b, slices.DeleteFunc(records, func(r expired) bool { return replacedBy[r.key] > r.offset }), err
}
