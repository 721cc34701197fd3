package plog

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"

	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/storage/segment"
)

// rewriter copies batches to a new segment, without the records that
// compaction drops.
type rewriter struct {
	c          *compaction
	seg        *segment.Segment
	looking    bool // nothing is written: is there anything to drop?
	drop       bool // tombstones have been kept long enough
	todo       []segment.Batch
	bytes      int
	changed    int // records that are gone, and batches that are not what they were
	tombstones bool
	spared     bool  // the last readable batch was exempted from drop
	purged     int64 // offset after the last tombstone or marker that was removed
	reader     record.Reader
	builders   [record.CodecZstd + 1]*record.Builder
}

// batch copies one batch, as it is if all of its records stay.
func (w *rewriter) batch(h *record.Header, b []byte) error {
	if w.drop && w.c.last(h.NextOffset()) {
		w.drop, w.spared = false, true
	}
	out, err := w.left(h, b)
	if w.looking && err == nil && w.changed > 0 {
		return errFound
	}
	if err != nil || w.looking || out == nil {
		return err
	}
	if len(out) == len(b) && &out[0] == &b[0] {
		out = bytes.Clone(b) // Walk's memory
	}
	n, err := record.ParseHeader(out)
	if err != nil {
		return err
	}
	if keep := w.c.cfg.Retention.Milliseconds(); keep > 0 && n.Count > 0 && n.MaxTimestamp < h.MaxTimestamp-keep {
		w.seg.Late = max(w.seg.Late, h.MaxTimestamp) // what is left was late, but came with others
	}
	_, aborts := abortedBy(&n, out)
	w.seg.Aborts = w.seg.Aborts || aborts
	w.todo = append(w.todo, segment.Batch{B: out, Base: n.BaseOffset, Next: n.NextOffset(), Ts: n.MaxTimestamp})
	if w.bytes += len(out); w.bytes < flushBytes {
		return nil
	}
	return w.flush()
}

// left is what stays of a batch, nil if nothing does.
func (w *rewriter) left(h *record.Header, b []byte) ([]byte, error) {
	switch {
	case h.NextOffset() <= w.c.start: // trimmed
		w.changed += max(int(h.Count), 1)
		return nil, nil
	case h.Control() && h.Transactional():
		return w.marker(h, b), nil
	case h.Control():
		return b, nil
	case w.c.fates.aborted(h):
		w.changed += max(int(h.Count), 1)
		return w.none(h), nil
	}
	out, err := w.filter(h, b)
	if err != nil || len(out) == 0 || out[atBatchAttributes+1]&transactional == 0 {
		return out, err
	}
	w.changed++
	out = bytes.Clone(out)
	setAttributes(out, h.Attributes&^transactional)
	return out, nil
}

// marker is what stays of the end of a transaction. Nothing before a segment
// that was cleaned needs its markers; but who has read the transaction's records
// already may still wait for them, as for a tombstone.
func (w *rewriter) marker(h *record.Header, b []byte) []byte {
	if !w.drop {
		w.tombstones = true
		return b
	}
	w.changed++
	w.purged = h.NextOffset()
	return nil
}

// none is what stays of a batch without records: nothing, but for the log's last.
func (w *rewriter) none(h *record.Header) []byte {
	if h.NextOffset() != w.c.end {
		return nil
	}
	return record.AppendHole(nil, h.BaseOffset, w.c.end, h.LeaderEpoch)
}

// filter returns the batch without the records that go: itself if none does,
// nil if all do. The log's last batch stays even then, without records.
func (w *rewriter) filter(h *record.Header, b []byte) ([]byte, error) {
	if _, err := w.reader.Reset(b, maxDecompressed); err != nil {
		return nil, err
	}
	var rec record.Record
	kept, gone := 0, 0
	for w.reader.Next(&rec) {
		if w.keeps(&rec) {
			kept++
			w.tombstones = w.tombstones || rec.Value == nil && rec.Key != nil
		} else {
			gone++
		}
	}
	if err := w.reader.Err(); err != nil {
		return nil, err
	}
	w.changed += gone
	switch {
	case gone == 0 && (kept > 0 || h.NextOffset() == w.c.end):
		return b, nil
	case kept == 0:
		return w.none(h), nil
	}
	return w.rebuild(h, b)
}

// keeps tells whether a record stays.
func (w *rewriter) keeps(rec *record.Record) bool {
	if rec.Key == nil || rec.Offset >= w.c.upto {
		return true
	}
	if last, ok := w.c.keys.last[string(rec.Key)]; ok && last > rec.Offset {
		return false
	}
	if rec.Value == nil && w.drop {
		w.purged = rec.Offset + 1
		return false
	}
	return true
}

// Places in a batch's header.
const (
	atBatchCRC        = 17
	atBatchAttributes = 21
	transactional     = 1 << 4 // in the attributes
)

// setAttributes changes a batch's attributes, and its checksum.
func setAttributes(b []byte, attributes int16) {
	binary.BigEndian.PutUint16(b[atBatchAttributes:], uint16(attributes))
	binary.BigEndian.PutUint32(b[atBatchCRC:], crc32.Checksum(b[atBatchAttributes:], castagnoli))
}

// rebuild encodes the records that stay: same codec, offsets, producer and
// attributes.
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
	setAttributes(out, h.Attributes) // those that the builder doesn't know are kept too
	return out, w.reader.Err()
}

// flush writes what was gathered.
func (w *rewriter) flush() error {
	if len(w.todo) == 0 {
		return nil
	}
	end, index, err := w.seg.Write(w.c.l.s.segFiles, w.todo)
	if err != nil {
		return err
	}
	w.seg.End, w.seg.Index = end, index
	w.todo, w.bytes = w.todo[:0], 0
	return nil
}

// complete makes the new segment durable. It takes the place of others, the
// last of which is given.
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
	// Known: until a checkpoint lists this segment, recovery knows the old
	// ones, which are as good.
	w.seg.Synced, w.seg.Known, w.seg.SyncedPages = w.seg.End, w.seg.End, index.Pages
	return nil
}

// abandon lets go of a segment that is not wanted.
func (w *rewriter) abandon() { w.c.l.s.trash(w.seg.Name, w.seg.Index.Name) }
