package plog

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"

	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/storage/segment"
)

// rewriter copies batches to a new segment, without the records that compaction drops.
type rewriter struct {
	c              *compaction
	seg            *segment.Segment
	dryRun         bool // write nothing, and stop with errFound at the first change
	dropTombstones bool // the current segment's tombstones and markers have expired
	todo           []segment.Batch
	bytes          int
	changed        int // number of records removed plus number of batches modified
	tombstones     bool
	spared         bool    // expired tombstones were not dropped from the last batch that consumers can read
	purged         int64   // offset after the last tombstone or marker that was removed
	repair         *repair // nil in a compaction
	reader         record.Reader
	builders       [record.CodecZstd + 1]*record.Builder
}

// batch compacts one batch and buffers the result for the new segment.
func (w *rewriter) batch(h *record.Header, b []byte) error {
	if w.dropTombstones && w.c.isLast(h.NextOffset()) {
		w.dropTombstones, w.spared = false, true
	}
	out, err := w.compactBatch(h, b)
	if w.dryRun && err == nil && w.changed > 0 {
		return errFound
	}
	if err != nil || w.dryRun || out == nil {
		return err
	}
	if len(out) == len(b) && &out[0] == &b[0] {
		out = bytes.Clone(b) // Walk reuses its buffer
	}
	n, err := record.ParseHeader(out)
	if err != nil {
		return err
	}
	w.keepAge(h, &n)
	return w.add(&n, out)
}

// keepAge prevents that a batch expires earlier because it has lost its newest records.
func (w *rewriter) keepAge(old, rewritten *record.Header) {
	if keep := w.c.cfg.lateAfter(); keep > 0 && rewritten.Count > 0 && rewritten.MaxTimestamp < old.MaxTimestamp-keep {
		w.seg.Late = max(w.seg.Late, old.MaxTimestamp)
	}
}

// add buffers a batch for the new segment, and takes ownership of it.
func (w *rewriter) add(h *record.Header, b []byte) error {
	_, aborts := abortedBy(h, b)
	w.seg.Aborts = w.seg.Aborts || aborts
	w.todo = append(w.todo, segment.Batch{B: b, Base: h.BaseOffset, Next: h.NextOffset(), Ts: h.MaxTimestamp})
	w.bytes += len(b)
	if w.bytes < flushBytes {
		return nil
	}
	return w.flush()
}

// compactBatch returns the compacted form of a batch, or nil if the whole batch is removed.
func (w *rewriter) compactBatch(h *record.Header, b []byte) ([]byte, error) {
	switch {
	case h.NextOffset() <= w.c.start: // the batch is below the log's start offset
		w.changed += max(int(h.Count), 1)
		return nil, nil
	case h.Control() && h.Transactional():
		return w.marker(h, b), nil
	case h.Control():
		return b, nil
	case w.c.aborts.aborted(h):
		w.changed += max(int(h.Count), 1)
		return w.emptyBatch(h), nil
	}
	out, err := w.filter(h, b)
	if err != nil || len(out) == 0 || out[atBatchAttributes+1]&transactional == 0 {
		return out, err
	}
	w.changed++
	out = bytes.Clone(out)
	setAttributes(out, h.Attributes&^(transactional|record.MarkSourceGaps)) // no mirror writes a transactional batch
	return out, nil
}

// marker returns the transaction marker b, or nil if it has expired. Compacted records no longer need their marker.
// But a consumer that read them before compaction still waits for it, so markers are kept as long as tombstones.
func (w *rewriter) marker(h *record.Header, b []byte) []byte {
	if !w.dropTombstones {
		w.tombstones = true
		return b
	}
	w.changed++
	w.purged = h.NextOffset()
	return nil
}

// emptyBatch returns the replacement for a batch that has lost all its records. That is nil, except
// for the log's last batch, which becomes an empty batch.
func (w *rewriter) emptyBatch(h *record.Header) []byte {
	if h.NextOffset() != w.c.end {
		return nil
	}
	return record.AppendHole(nil, h.BaseOffset, w.c.end, h.LeaderEpoch)
}

// filter returns the batch without its dropped records: b itself if all are kept, and nil
// if none is. The log's last batch is kept as an empty batch instead.
func (w *rewriter) filter(h *record.Header, b []byte) ([]byte, error) {
	if _, err := w.reader.Reset(b, maxDecompressed); err != nil {
		return nil, err
	}
	var rec record.Record
	kept, dropped := 0, 0
	for w.reader.Next(&rec) {
		if w.keeps(&rec) {
			kept++
			w.tombstones = w.tombstones || rec.Value == nil && rec.Key != nil
		} else {
			dropped++
		}
	}
	if err := w.reader.Err(); err != nil {
		return nil, err
	}
	w.changed += dropped
	switch {
	case dropped == 0 && (kept > 0 || h.NextOffset() == w.c.end):
		return b, nil
	case kept == 0:
		return w.emptyBatch(h), nil
	}
	return w.rebuild(h, b)
}

func (w *rewriter) keeps(rec *record.Record) bool {
	if rec.Key == nil || rec.Offset >= w.c.upto {
		return true
	}
	if last, ok := w.c.keys.last[string(rec.Key)]; ok && last > rec.Offset {
		return false
	}
	if rec.Value == nil && w.dropTombstones {
		w.purged = rec.Offset + 1
		return false
	}
	return true
}

// Byte positions in a batch header.
const (
	atBatchCRC        = 17
	atBatchAttributes = 21
	transactional     = 1 << 4 // bit in the attributes
)

// setAttributes sets a batch's attributes and updates its checksum.
func setAttributes(b []byte, attributes int16) {
	binary.BigEndian.PutUint16(b[atBatchAttributes:], uint16(attributes))
	binary.BigEndian.PutUint32(b[atBatchCRC:], crc32.Checksum(b[atBatchAttributes:], castagnoli))
}

// rebuild encodes the surviving records as a batch with the same codec, offsets, producer and attributes.
// It clears record.MarkSourceGaps, because a follower must now assume that a tombstone is missing.
func (w *rewriter) rebuild(h *record.Header, b []byte) ([]byte, error) {
	builder := w.builders[h.Codec()]
	if builder == nil {
		builder = record.NewBuilder(h.Codec())
		w.builders[h.Codec()] = builder
	}
	builder.Reset(h.BaseOffset, h.LeaderEpoch)
	builder.SetProducer(h.ProducerID, h.ProducerEpoch, h.BaseSequence)
	if h.LogAppendTime() {
		builder.SetAppendTime(h.MaxTimestamp)
	}
	if _, err := w.reader.Reset(b, maxDecompressed); err != nil {
		return nil, err
	}
	var rec record.Record
	for w.reader.Next(&rec) {
		if w.keeps(&rec) {
			builder.AppendAt(rec.Offset, rec.Timestamp, rec.Key, rec.Value, rec.Headers)
		}
	}
	builder.SetLastOffset(h.LastOffset())
	out := builder.Build(nil)
	setAttributes(out, h.Attributes&^record.MarkSourceGaps) // also preserves the attributes that the builder does not set
	return out, w.reader.Err()
}

func (w *rewriter) flush() error {
	if len(w.todo) == 0 {
		return nil
	}
	end, index, err := w.seg.Write(w.c.l.s.segFiles, w.todo)
	if err != nil {
		return err
	}
	from := w.seg.End.Pos
	w.seg.End, w.seg.Index = end, index
	w.todo, w.bytes = w.todo[:0], 0
	return w.c.l.s.writeBackFile(w.seg.Name, from, end.Pos-from)
}

// complete seals and syncs the new segment. last is the last of the segments that it replaces.
func (w *rewriter) complete(last *segment.Segment) error {
	s := w.c.l.s
	if err := w.flush(); err != nil {
		return err
	}
	w.seg.End.Next, w.seg.Created, w.seg.Tombstones = last.End.Next, last.Created, w.tombstones
	index, err := w.seg.Seal(s.segFiles)
	if err != nil {
		return err
	}
	if err := s.syncSeg(w.seg); err != nil {
		return err
	}
	if err := s.syncDir(shardOf(w.c.l.id)); err != nil {
		return err
	}
	w.seg.Index, w.seg.Sealed, w.seg.Named = index, true, true
	// Known is the end of the data that recovery would find. It can be set before a checkpoint lists the
	// new segment, because until then recovery finds the old segments, which cover the same offsets.
	w.seg.Synced, w.seg.Known, w.seg.SyncedPages = w.seg.End, w.seg.End, index.Pages
	return nil
}

// abandon schedules the files of the new segment for removal.
func (w *rewriter) abandon() { w.c.l.s.trash(w.seg.Name, w.seg.Index.Name) }
