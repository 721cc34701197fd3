package partition

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/chroniklog/chronik/storage/record"
)

// snapshotVersion begins an encoded snapshot. Version 2 added transactions, version 3
// uploads, version 4 the owners of Idempotency-Keys. The lowest one that holds the state
// is written, for nodes that read no later one.
const snapshotVersion = 4

// Snapshot is a copy of the derived state, made under the executor's lock and
// encoded outside of it.
type Snapshot struct {
	offset    int64
	fence     fence
	producers []producer // idle longest first; links are nil
	idem      []idemEntry
	uploads   uploadSnapshot
}

// Offset is the log end that the snapshot holds for.
func (sn *Snapshot) Offset() int64 { return sn.offset }

// Empty tells whether there is nothing to remember.
func (sn *Snapshot) Empty() bool {
	return len(sn.producers) == 0 && len(sn.idem) == 0 && len(sn.uploads.batches) == 0 && sn.fence.offset == NoOffset
}

// HasDerived tells whether a snapshot would hold anything.
func (s *State) HasDerived() bool {
	return len(s.producers.byID) > 0 || s.idem.head != s.idem.tail || len(s.idem.uploads.queue) > 0 || s.fence.offset != NoOffset
}

// Snapshot forgets what has expired at now, the earliest that the time may be,
// and copies the rest of the derived state.
func (s *State) Snapshot(now int64) *Snapshot {
	s.producers.expire(now)
	s.idem.expire(now)
	sn := &Snapshot{offset: s.end, fence: s.fence, producers: make([]producer, 0, len(s.producers.byID))}
	for p := s.producers.root.next; p != s.producers.root; p = p.next {
		c := *p
		c.prev, c.next = nil, nil
		sn.producers = append(sn.producers, c)
	}
	sn.idem = make([]idemEntry, 0, s.idem.tail-s.idem.head)
	for n := s.idem.head; n != s.idem.tail; n++ {
		if e := s.idem.slot(n); e.at > now-s.idem.ttl {
			sn.idem = append(sn.idem, *e)
		}
	}
	sn.uploads = s.idem.uploads.snapshot()
	return sn
}

// Encode writes the snapshot: varints throughout, counts before lists.
func (sn *Snapshot) Encode() []byte {
	b := make([]byte, 0, 64+len(sn.producers)*80+len(sn.idem)*80)
	version := sn.version()
	b = append(b, version)
	b = binary.AppendVarint(b, sn.offset)
	b = binary.AppendVarint(b, sn.fence.offset)
	b = appendString(b, sn.fence.token)
	b = binary.AppendUvarint(b, uint64(len(sn.producers)))
	for i := range sn.producers {
		b = sn.producers[i].append(b)
		if version > 1 {
			b = sn.producers[i].appendTransaction(b)
		}
	}
	b = binary.AppendUvarint(b, uint64(len(sn.idem)))
	for i := range sn.idem {
		e := &sn.idem[i]
		b = appendString(b, e.key)
		if version > 3 {
			b = appendOwner(b, e.owner)
		}
		b = append(b, e.hash[:]...)
		b = binary.AppendVarint(b, e.offset)
		b = binary.AppendVarint(b, e.timestamp)
		b = binary.AppendVarint(b, e.at)
	}
	if version > 2 {
		b = sn.uploads.append(b, version)
	}
	return b
}

func (sn *Snapshot) version() byte {
	if slices.ContainsFunc(sn.idem, func(e idemEntry) bool { return !e.owner.Unknown() }) ||
		slices.ContainsFunc(sn.uploads.batches, func(b *uploadBatch) bool { return b.owner.isUser() }) {
		return 4
	}
	if len(sn.uploads.batches) > 0 {
		return 3
	}
	for i := range sn.producers {
		if p := &sn.producers[i]; p.first != NoOffset || p.n == 0 || p.transactional() {
			return 2
		}
	}
	return 1
}

// appendTransaction has no place for a transaction that has ended: a snapshot is
// kept once the watermark has passed its offset, and so the marker.
func (p *producer) appendTransaction(b []byte) []byte {
	b = binary.AppendVarint(b, p.first)
	b = binary.AppendVarint(b, int64(p.number.Epoch))
	b = binary.AppendVarint(b, p.number.Offset)
	return binary.AppendVarint(b, p.decided)
}

func (p *producer) append(b []byte) []byte {
	b = binary.AppendVarint(b, p.id)
	b = binary.AppendVarint(b, int64(p.epoch))
	b = binary.AppendVarint(b, p.seen)
	b = append(b, p.n)
	for i := range p.n {
		w := p.at(i)
		b = binary.AppendVarint(b, int64(w.seq))
		b = binary.AppendVarint(b, int64(w.count))
		b = binary.AppendVarint(b, w.base)
		b = binary.AppendVarint(b, w.timestamp)
	}
	return b
}

func appendString(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

// appendOwner appends the length of a stored owner, 0 if there is none, and its bytes.
func appendOwner(b []byte, o Owner) []byte { return append(append(b, byte(o.size())), o[:o.size()]...) }

// Restore replaces the derived state by an encoded snapshot, whose offset
// becomes the log end: Replay goes on from there. On ErrSnapshot the derived
// state is empty and the log end 0.
func (s *State) Restore(b []byte) error {
	s.clearDerived(0)
	d := decoder{b: b}
	s.restore(&d)
	if d.bad || len(d.b) > 0 {
		s.clearDerived(0)
		return fmt.Errorf("%w: %d bytes, undecoded %d", ErrSnapshot, len(b), len(d.b))
	}
	return nil
}

// ResetDerived empties the derived state of a log that now starts, or is to be
// replayed, at offset.
func (s *State) ResetDerived(offset int64) { s.clearDerived(offset) }

func (s *State) restore(d *decoder) {
	version := d.byte()
	if version < 1 || version > snapshotVersion {
		d.bad = true
		return
	}
	s.end = d.offset()
	s.covered = s.end
	s.fence.offset = d.between(NoOffset, math.MaxInt64)
	s.fence.token = d.string(MaxFenceToken)
	for n := d.count(); n > 0 && !d.bad; n-- {
		s.restoreProducer(d, version)
	}
	if !s.restoreUndecided() {
		d.bad = true
	}
	for n := d.count(); n > 0 && !d.bad; n-- {
		e := idemEntry{key: d.string(MaxIdempotencyKey)}
		if version > 3 {
			e.owner = d.optionalOwner()
		}
		copy(e.hash[:], d.take(len(e.hash)))
		e.offset, e.timestamp, e.at = d.offset(), d.varint(), d.varint()
		if !d.bad && e.key != "" {
			s.idem.put(e)
		}
	}
	if version > 2 {
		s.restoreUploads(d, version)
	}
}

func (s *State) restoreProducer(d *decoder, version byte) {
	seq := ProducerSeq{ID: d.between(0, math.MaxInt64), Epoch: int16(d.between(0, math.MaxInt16))}
	seen, n := d.varint(), d.byte()
	if n == 0 && version == 1 || n > windowBatches {
		d.bad = true
	}
	if d.bad {
		return
	}
	p := s.producers.touch(seen, seq.ID, seq.Epoch)
	for ; n > 0 && !d.bad; n-- {
		seq.Seq = int32(d.between(0, math.MaxInt32))
		w := span{count: int32(d.between(1, math.MaxInt32)), base: d.offset(), timestamp: d.varint()}
		if !d.bad {
			s.producers.put(seen, &seq, w)
		}
	}
	if version > 1 {
		p.first = d.between(NoOffset, math.MaxInt64)
		p.number = record.TxnNumber{Epoch: int32(d.between(0, math.MaxInt32)), Offset: d.offset()}
		p.decided = d.offset()
	}
}

// decoder reads a snapshot; after the first fault it yields zeros.
type decoder struct {
	b   []byte
	bad bool
}

func (d *decoder) take(n int) []byte {
	if d.bad || n > len(d.b) {
		d.bad = true
		return nil
	}
	v := d.b[:n]
	d.b = d.b[n:]
	return v
}

func (d *decoder) byte() byte {
	if v := d.take(1); v != nil {
		return v[0]
	}
	return 0
}

func (d *decoder) varint() int64 {
	v, n := binary.Varint(d.b)
	if n <= 0 {
		d.bad = true
	}
	if d.bad {
		return 0
	}
	d.b = d.b[n:]
	return v
}

func (d *decoder) uvarint(most uint64) uint64 {
	v, n := binary.Uvarint(d.b)
	if n <= 0 || v > most {
		d.bad = true
	}
	if d.bad {
		return 0
	}
	d.b = d.b[n:]
	return v
}

func (d *decoder) between(low, high int64) int64 {
	v := d.varint()
	if v < low || v > high {
		d.bad = true
		return 0
	}
	return v
}

func (d *decoder) owner() (o Owner) {
	if copy(o[:], d.take(len(o))); o.Unknown() {
		d.bad = true
	}
	return o
}

// optionalOwner reads what appendOwner wrote.
func (d *decoder) optionalOwner() (o Owner) {
	switch n := d.byte(); int(n) {
	case 0:
	case len(o):
		o = d.owner()
	default:
		d.bad = true
	}
	return o
}

func (d *decoder) offset() int64 { return d.between(0, math.MaxInt64) }

// count reads a list's length; every element takes a byte at least.
func (d *decoder) count() uint64 { return d.uvarint(uint64(len(d.b))) }

func (d *decoder) string(limit int) string {
	n := d.count()
	if n > uint64(limit) {
		d.bad = true
		return ""
	}
	return string(d.take(int(n)))
}
