package partition

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/chroniklog/chronik/storage/binread"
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
	d := decoder{binread.New(b)}
	s.restore(&d)
	if err := d.End(ErrSnapshot); err != nil {
		s.clearDerived(0)
		return fmt.Errorf("%w (%d bytes)", err, len(b))
	}
	return nil
}

// ResetDerived empties the derived state of a log that now starts, or is to be
// replayed, at offset.
func (s *State) ResetDerived(offset int64) { s.clearDerived(offset) }

func (s *State) restore(d *decoder) {
	version := d.Byte()
	if version < 1 || version > snapshotVersion {
		d.Fail("unknown version")
		return
	}
	s.end = d.offset()
	s.covered = s.end
	s.fence.offset = d.VarintIn(NoOffset, math.MaxInt64)
	s.fence.token = d.string(MaxFenceToken)
	for n := d.Count(1); n > 0 && !d.Failed(); n-- {
		s.restoreProducer(d, version)
	}
	if !s.restoreUndecided() {
		d.Fail("invalid open transactions")
	}
	for n := d.Count(1); n > 0 && !d.Failed(); n-- {
		e := idemEntry{key: d.string(MaxIdempotencyKey)}
		if version > 3 {
			e.owner = d.optionalOwner()
		}
		d.Fill(e.hash[:])
		e.offset, e.timestamp, e.at = d.offset(), d.Varint(), d.Varint()
		if !d.Failed() && e.key != "" {
			s.idem.put(e)
		}
	}
	if version > 2 {
		s.restoreUploads(d, version)
	}
}

func (s *State) restoreProducer(d *decoder, version byte) {
	seq := ProducerSeq{ID: d.VarintIn(0, math.MaxInt64), Epoch: int16(d.VarintIn(0, math.MaxInt16))}
	seen, n := d.Varint(), d.Byte()
	if n == 0 && version == 1 || n > windowBatches {
		d.Fail("invalid number of batches")
	}
	if d.Failed() {
		return
	}
	p := s.producers.touch(seen, seq.ID, seq.Epoch)
	for ; n > 0 && !d.Failed(); n-- {
		seq.Seq = int32(d.VarintIn(0, math.MaxInt32))
		w := span{count: int32(d.VarintIn(1, math.MaxInt32)), base: d.offset(), timestamp: d.Varint()}
		if !d.Failed() {
			s.producers.put(seen, &seq, w)
		}
	}
	if version > 1 {
		p.first = d.VarintIn(NoOffset, math.MaxInt64)
		p.number = record.TxnNumber{Epoch: int32(d.VarintIn(0, math.MaxInt32)), Offset: d.offset()}
		p.decided = d.offset()
	}
}

// decoder reads the fields of a snapshot or an upload manifest.
type decoder struct{ binread.Reader }

func (d *decoder) owner() (o Owner) {
	if d.Fill(o[:]); o.Unknown() {
		d.Fail("bad owner")
	}
	return o
}

// optionalOwner reads what appendOwner wrote.
func (d *decoder) optionalOwner() (o Owner) {
	switch n := d.Byte(); int(n) {
	case 0:
	case len(o):
		o = d.owner()
	default:
		d.Fail("bad owner length")
	}
	return o
}

func (d *decoder) offset() int64 { return d.VarintIn(0, math.MaxInt64) }

func (d *decoder) string(limit uint64) string { return string(d.Take(int(d.UvarintMax(limit)))) }
