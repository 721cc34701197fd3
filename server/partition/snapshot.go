package partition

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/chroniklog/chronik/storage/binread"
	"github.com/chroniklog/chronik/storage/record"
)

// snapshotVersion is the highest version, which is the first byte of an encoded snapshot. Version 2
// added transactions, 3 uploads, and 4 the owners of Idempotency-Keys. Encode writes the lowest
// version that can represent the state, so that older nodes can read it.
const snapshotVersion = 4

// Snapshot is a copy of the state derived from the log: producers, idempotency keys, upload manifests and
// the fence. The caller takes it under the partition's lock and can encode it without the lock.
type Snapshot struct {
	offset    int64
	fence     fence
	producers []producer // longest idle first; prev and next are nil
	idem      []idemEntry
	uploads   uploadSnapshot
	spilled   Spilled
}

// Offset returns the log end offset at which the snapshot was taken.
func (sn *Snapshot) Offset() int64 { return sn.offset }

// WithoutProducers returns a copy that has no producers, and so no open transactions.
func (sn *Snapshot) WithoutProducers() *Snapshot {
	c := *sn
	c.producers = nil
	return &c
}

// Empty reports whether the snapshot contains no state.
func (sn *Snapshot) Empty() bool {
	return len(sn.producers) == 0 && len(sn.idem) == 0 && len(sn.uploads.batches) == 0 && !sn.spilled.any() && sn.fence.offset == NoOffset
}

// HasDerived reports whether there is any producer, idempotency key, upload or fence to put in a snapshot.
func (s *State) HasDerived() bool {
	return len(s.producers.byID) > 0 || s.idem.head != s.idem.tail || len(s.idem.uploads.queue) > 0 ||
		s.idem.spilled.any() || s.fence.offset != NoOffset
}

// Snapshot removes the producers, idempotency keys and uploads that have expired at now, a lower bound of
// the current time in Unix milliseconds. It returns a copy of the remaining ones and of the fence.
func (s *State) Snapshot(now int64) *Snapshot {
	s.producers.expire(now)
	s.idem.expire(now)
	sn := &Snapshot{offset: s.end, fence: s.fence, spilled: s.idem.spilled, producers: make([]producer, 0, len(s.producers.byID))}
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

// Encode serializes the snapshot. Integers are varints, and each list is preceded by its length.
// If entries are spilled, use EncodeWith.
func (sn *Snapshot) Encode() []byte {
	b, _ := sn.EncodeWith(nil, 0) // only a source can fail
	return b
}

// EncodeWith is like Encode, and includes the entries that were spilled when the snapshot was taken. size is an
// estimate of their bytes. The format is the same.
func (sn *Snapshot) EncodeWith(source SpillSource, size int) ([]byte, error) {
	b := make([]byte, 0, 128+len(sn.producers)*80+len(sn.idem)*80+sn.uploads.maxSize()+size)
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
	b = binary.AppendUvarint(b, uint64(sn.spilled[SpilledKeys].Count+len(sn.idem)))
	b, err := appendSpilled(b, source, SpilledKeys, version)
	if err != nil {
		return nil, err
	}
	for i := range sn.idem {
		b = sn.idem[i].append(b, version)
	}
	if version > 2 {
		return sn.uploads.append(b, version, &sn.spilled, source)
	}
	return b, nil
}

func (e *idemEntry) append(b []byte, version byte) []byte {
	b = appendString(b, e.key)
	if version > 3 {
		b = appendOwner(b, e.owner)
	}
	b = append(b, e.hash[:]...)
	b = binary.AppendVarint(b, e.offset)
	b = binary.AppendVarint(b, e.timestamp)
	return binary.AppendVarint(b, e.at)
}

func (d *decoder) idemEntry(version byte) idemEntry {
	e := idemEntry{key: d.string(MaxIdempotencyKey)}
	if version > 3 {
		e.owner = d.optionalOwner()
	}
	d.Fill(e.hash[:])
	e.offset, e.timestamp, e.at = d.offset(), d.Varint(), d.Varint()
	return e
}

func (sn *Snapshot) version() byte {
	if slices.ContainsFunc(sn.idem, func(e idemEntry) bool { return !e.owner.Unknown() }) ||
		slices.ContainsFunc(sn.spilled[:], func(m SpillSummary) bool { return m.owned }) ||
		slices.ContainsFunc(sn.uploads.batches, func(b *uploadBatch) bool { return b.owner.isUser() }) {
		return 4
	}
	for k := range sn.uploads.evicted {
		if k.Owner.isUser() {
			return 4
		}
	}
	if len(sn.uploads.batches)+sn.spilled[SpilledBatches].Count > 0 {
		return 3
	}
	for i := range sn.producers {
		if p := &sn.producers[i]; p.txnFirst != NoOffset || p.n == 0 || p.transactional() {
			return 2
		}
	}
	return 1
}

// appendTransaction encodes the producer's open transaction and last marker. Ended transactions are not encoded. A
// snapshot is saved only after the high watermark has passed it, and by then they no longer affect readers.
func (p *producer) appendTransaction(b []byte) []byte {
	b = binary.AppendVarint(b, p.txnFirst)
	b = binary.AppendVarint(b, int64(p.markerNumber.Epoch))
	b = binary.AppendVarint(b, p.markerNumber.Offset)
	return binary.AppendVarint(b, p.markerEnd)
}

func (p *producer) append(b []byte) []byte {
	b = binary.AppendVarint(b, p.id)
	b = binary.AppendVarint(b, int64(p.epoch))
	b = binary.AppendVarint(b, p.lastActive)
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

// appendOwner appends one length byte, which is 0 for the zero Owner, and then the owner's bytes.
func appendOwner(b []byte, o Owner) []byte { return append(append(b, byte(o.size())), o[:o.size()]...) }

// Restore replaces the derived state with an encoded snapshot. The snapshot's offset becomes the
// log end offset, and Replay continues from there. On ErrSnapshot, the derived state is empty and
// the log end offset is 0.
func (s *State) Restore(b []byte) error { return s.RestoreWith(b, func() {}) }

// RestoreWith is like Restore, and calls added after each idempotency entry so that the caller can spill. If added
// is nil, those entries are only validated.
func (s *State) RestoreWith(b []byte, added func()) error {
	s.clearDerived(0)
	d := decoder{binread.New(b)}
	s.restore(&d, added)
	if err := d.End(ErrSnapshot); err != nil {
		s.clearDerived(0)
		return fmt.Errorf("%w (%d bytes)", err, len(b))
	}
	return nil
}

// ResetDerived clears the producers, idempotency keys and fence, and sets the log end offset to offset.
func (s *State) ResetDerived(offset int64) { s.clearDerived(offset) }

func (s *State) restore(d *decoder, added func()) {
	version := d.Byte()
	if version < 1 || version > snapshotVersion {
		d.Fail("unknown version")
		return
	}
	s.end = d.offset()
	s.derivedEnd = s.end
	s.fence.offset = d.VarintIn(NoOffset, math.MaxInt64)
	s.fence.token = d.string(MaxFenceToken)
	for n := d.Count(1); n > 0 && !d.Failed(); n-- {
		s.restoreProducer(d, version)
	}
	if !s.restoreUndecided() {
		d.Fail("invalid open transactions")
	}
	for n := d.Count(1); n > 0 && !d.Failed(); n-- {
		if e := d.idemEntry(version); !d.Failed() && e.key != "" && added != nil {
			s.idem.put(e)
			added()
		}
	}
	if version > 2 {
		s.restoreUploads(d, version, added)
	}
}

func (s *State) restoreProducer(d *decoder, version byte) {
	seq := ProducerSeq{ID: d.VarintIn(0, math.MaxInt64), Epoch: int16(d.VarintIn(0, math.MaxInt16))}
	lastActive, n := d.Varint(), d.Byte()
	if n == 0 && version == 1 || n > windowBatches {
		d.Fail("invalid number of batches")
	}
	if d.Failed() {
		return
	}
	p := s.producers.markActive(lastActive, seq.ID, seq.Epoch)
	for ; n > 0 && !d.Failed(); n-- {
		seq.Seq = int32(d.VarintIn(0, math.MaxInt32))
		w := span{count: int32(d.VarintIn(1, math.MaxInt32)), base: d.offset(), timestamp: d.Varint()}
		if !d.Failed() {
			s.producers.put(lastActive, &seq, w)
		}
	}
	if version > 1 {
		p.txnFirst = d.VarintIn(NoOffset, math.MaxInt64)
		p.markerNumber = record.TxnNumber{Epoch: int32(d.VarintIn(0, math.MaxInt32)), Offset: d.offset()}
		p.markerEnd = d.offset()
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
