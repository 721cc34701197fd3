package remotelog

import (
	"encoding/binary"
	"errors"

	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/storage/binread"
)

const (
	version = 1
	// MaxEncodedBytes limits the result of Encode.
	MaxEncodedBytes = (10 + 5*maxSpans + 2*maxEpochs) * binary.MaxVarintLen64
)

var errMalformed = errors.New("malformed remote range")

// Encode returns the value of the metadata entry. ../logobject/FORMAT.md gives the layout.
func (r Range) Encode() []byte {
	b := []byte{version}
	put := func(values ...int64) {
		for _, v := range values {
			b = binary.AppendVarint(b, v)
		}
	}
	put(int64(r.LeaderEpoch), r.Start, r.Origin.Next, int64(r.Origin.Sum), int64(r.LastEpoch), r.ChainBytes, r.ChainMaxTimestamp)
	b = binary.AppendUvarint(b, uint64(len(r.Spans)))
	for _, s := range r.Spans {
		put(s.Next, int64(s.Sum), s.Bytes, s.MaxTimestamp, s.Time)
	}
	b = binary.AppendUvarint(b, uint64(len(r.Epochs)))
	for _, e := range r.Epochs {
		put(e.Offset, int64(e.Epoch))
	}
	return b
}

// Decode reverses Encode.
func Decode(b []byte) (Range, error) {
	d := binread.New(b)
	if d.Byte() != version {
		d.Fail("unknown version")
	}
	r := Range{
		LeaderEpoch: int32(d.Varint()), Start: d.Varint(), Origin: logobject.Link{Next: d.Varint(), Sum: uint32(d.Varint())},
		LastEpoch: int32(d.Varint()), ChainBytes: d.Varint(), ChainMaxTimestamp: d.Varint(),
	}
	for range d.Count(5) {
		s := Span{logobject.Link{Next: d.Varint(), Sum: uint32(d.Varint())}, d.Varint(), d.Varint(), d.Varint()}
		if s.Next <= r.End() {
			d.Fail("unordered spans")
		}
		r.Spans = append(r.Spans, s)
	}
	for range d.Count(2) {
		r.Epochs = append(r.Epochs, logobject.EpochStart{Offset: d.Varint(), Epoch: int32(d.Varint())})
	}
	if r.Start < 0 || len(r.Spans) > maxSpans || len(r.Epochs) > maxEpochs {
		d.Fail("out of range")
	}
	if err := d.End(errMalformed); err != nil {
		return Range{}, err
	}
	return r, nil
}
