package record

import (
	"bytes"
	"encoding/binary"
	"errors"
	"testing"
)

// spread returns a batch from offset 10 to last, with a record at each of the offsets.
func spread(codec Codec, last int64, offsets ...int64) []byte {
	b := NewBuilder(codec)
	b.Reset(10, 3)
	b.SetProducer(7, 1, 40)
	for _, offset := range offsets {
		b.AppendAt(offset, 1000+offset, []byte("k"), []byte("v"), nil)
	}
	b.SetLastOffset(last)
	return b.Build(nil)
}

func withAttributes(b []byte, bits int16) []byte {
	binary.BigEndian.PutUint16(b[atAttributes:], binary.BigEndian.Uint16(b[atAttributes:])|uint16(bits))
	return reseal(b)
}

func TestDetach(t *testing.T) {
	const foreign, kept = 1 << 13, 1 << 14
	for name, c := range map[string]struct {
		batch []byte
		want  int16
	}{
		"transactional":    {withAttributes(spread(CodecZstd, 11, 10, 11), bitTransactional), int16(CodecZstd)},
		"append time":      {withAttributes(spread(CodecNone, 10, 10), bitLogAppendTime|bitDeleteHorizon), bitLogAppendTime},
		"unknown bits":     {withAttributes(spread(CodecNone, 10, 10), foreign|kept|MarkSourceGaps), kept},
		"gap in between":   {spread(CodecNone, 12, 10, 12), MarkSourceGaps},
		"gap at the end":   {spread(CodecGzip, 12, 10, 11), int16(CodecGzip) | MarkSourceGaps},
		"without a record": {AppendHole(nil, 10, 11, 3), MarkSourceGaps},
	} {
		before, _ := ParseHeader(c.batch)
		records := bytes.Clone(c.batch[HeaderLen:])
		Detach(c.batch, before, kept)
		got, _ := ParseHeader(c.batch)
		want := before
		want.ProducerID, want.ProducerEpoch, want.BaseSequence, want.Attributes, want.CRC = NoProducerID, -1, NoSequence, c.want, got.CRC
		if err := CheckCRC(c.batch); err != nil || got != want || !bytes.Equal(c.batch[HeaderLen:], records) {
			t.Errorf("%s: %+v, want %+v: %v", name, got, want, err)
		}
		if gaps := c.want&MarkSourceGaps != 0; got.SourceGaps() != gaps || got.CompactionGaps() || before.CompactionGaps() != gaps {
			t.Errorf("%s: %+v has the wrong kind of gaps", name, got)
		}
	}
}

func TestValidateStored(t *testing.T) {
	put := func(b []byte, at int, v int32) []byte {
		binary.BigEndian.PutUint32(b[at:], uint32(v))
		return reseal(b)
	}
	first := spread(CodecNone, 12, 11)[HeaderLen:]
	repeated := spread(CodecNone, 12, 11, 12)
	copy(repeated[HeaderLen+len(first):], first)
	for name, c := range map[string]struct {
		batch            []byte
		stored, produced error
	}{
		"complete":             {spread(CodecNone, 11, 10, 11), nil, nil},
		"compacted":            {spread(CodecSnappy, 15, 11, 13), nil, ErrCount},
		"empty":                {AppendHole(nil, 10, 1<<31, 0), nil, ErrCount},
		"delete horizon":       {withAttributes(spread(CodecNone, 10, 10), bitDeleteHorizon), nil, ErrAttributes},
		"no sequence":          {put(spread(CodecNone, 10, 10), atBaseSequence, -1), nil, ErrSequence},
		"repeated offset":      {reseal(repeated), ErrOffsets, ErrCount},
		"record after the end": {put(spread(CodecNone, 15, 10, 15), atLastOffsetDelta, 4), ErrOffsets, ErrCount},
		"too many records":     {put(spread(CodecNone, 11, 10, 11), atLastOffsetDelta, 0), ErrCount, ErrCount},
		"negative range":       {put(AppendHole(nil, 10, 11, 0), atLastOffsetDelta, -1), ErrCount, ErrCount},
		"uncounted record":     {put(spread(CodecNone, 10, 10), atCount, 0), ErrRecord, ErrCount},
	} {
		for stored, want := range map[bool]error{true: c.stored, false: c.produced} {
			if _, err := Validate(c.batch, Limits{Stored: stored}); !errors.Is(err, want) {
				t.Errorf("%s, stored %v: %v, want %v", name, stored, err, want)
			}
		}
	}
}
