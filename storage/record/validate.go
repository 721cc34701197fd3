package record

import (
	"encoding/binary"
	"fmt"
	"math"
)

// Limits bound what Validate accepts. A field that is 0 or less takes the
// HardMax constant of its name.
type Limits struct {
	MaxBatchBytes   int  // whole batch as stored, Kafka's max.message.bytes
	MaxDecompressed int  // records' bytes after decompression
	MaxRecords      int  // records in a batch
	MaxHeaders      int  // headers of one record
	RequireKey      bool // refuse a null key, as compacted topics must
	// Stored accepts what another broker may have stored: missing offsets, no records, and a delete horizon.
	Stored bool
}

// Limits that apply where no other is set.
const (
	HardMaxBatchBytes   = 128 << 20
	HardMaxDecompressed = 256 << 20
	HardMaxRecords      = 16 << 20
	HardMaxHeaders      = 64 << 10
)

func limitOr(v, hard int) int {
	if v <= 0 {
		return hard
	}
	return v
}

// NoTimestamp is the timestamp of a record that its producer gave none.
const NoTimestamp int64 = -1

// Times are the lowest and the highest timestamp of a batch's records, in Unix
// milliseconds, those without one left out; NoTimestamp if none has one.
type Times struct{ First, Last int64 }

// Validate judges b as exactly one batch from a client: length, magic, CRC,
// count = last offset delta + 1 ≥ 1, a known codec, and records that
// decompress within lim, parse, and have the offset deltas 0..n-1. Flags
// (transactional, control, log append time) are returned, not judged; the
// delete horizon, which reuses the base timestamp, is refused. Every error
// matches ErrCorrupt or ErrInvalid. It allocates nothing that grows with an
// unchecked number.
//
// The header's highest timestamp is computed from the records, since retention
// and look-ups by time rely on it: where the client's differs, b is corrected
// in place, CRC included. Base offset and leader epoch are the broker's to
// write; see Place.
func Validate(b []byte, lim Limits) (Header, error) {
	h, _, err := ValidateTimes(b, lim)
	return h, err
}

// ValidateTimes is Validate, and tells the times of the records.
func ValidateTimes(b []byte, lim Limits) (Header, Times, error) { return ValidateWith(b, lim, nil) }

// ValidateWith is ValidateTimes, and lets check, unless it is nil, read the records of a valid batch
// without decompressing them again. They are valid only during that call, whose error is returned as it is.
func ValidateWith(b []byte, lim Limits, check func(*Reader) error) (Header, Times, error) {
	h, err := ParseHeader(b)
	if err != nil {
		return Header{}, Times{}, err
	}
	if most := limitOr(lim.MaxBatchBytes, HardMaxBatchBytes); h.Size() > most {
		return Header{}, Times{}, fmt.Errorf("%w: batch of %d bytes, the limit is %d", ErrTooLarge, h.Size(), most)
	}
	if err := h.check(b); err != nil {
		return Header{}, Times{}, err
	}
	if err := h.validate(&lim); err != nil {
		return Header{}, Times{}, err
	}
	records := b[HeaderLen:]
	if codec := h.Codec(); codec != CodecNone {
		buf := scratch.Get().(*[]byte)
		defer putScratch(buf)
		most := limitOr(lim.MaxDecompressed, HardMaxDecompressed)
		if records, err = decompress(codec, (*buf)[:0], records, most); err != nil {
			return Header{}, Times{}, err
		}
		*buf = records
		if codec == CodecLZ4 && hasLZ4ReservedBits(b[HeaderLen:]) {
			return Header{}, Times{}, damaged(codec, errLZ4Reserved)
		}
	}
	times, err := validateRecords(&h, records, &lim)
	if err == nil && check != nil {
		err = check(&Reader{h: h, rest: records, left: h.Count, last: -1})
	}
	if err != nil {
		return Header{}, Times{}, err
	}
	if !h.LogAppendTime() && h.MaxTimestamp != times.Last {
		h.MaxTimestamp = times.Last
		binary.BigEndian.PutUint64(b[atMaxTimestamp:], uint64(h.MaxTimestamp))
		h.CRC = checksum(b)
		binary.BigEndian.PutUint32(b[atCRC:], h.CRC)
	}
	return h, times, nil
}

// validate judges what the header alone tells.
func (h *Header) validate(lim *Limits) error {
	switch most := limitOr(lim.MaxRecords, HardMaxRecords); {
	case h.LastOffsetDelta < 0 || h.LastOffsetDelta == math.MaxInt32 || h.Count < 0 || h.Count > h.LastOffsetDelta+1,
		!lim.Stored && h.Count != h.LastOffsetDelta+1:
		return fmt.Errorf("%w: %d records, last offset delta %d", ErrCount, h.Count, h.LastOffsetDelta)
	case int(h.Count) > most:
		return fmt.Errorf("%w: %d records, the limit is %d", ErrTooMany, h.Count, most)
	case !h.Codec().Known():
		return fmt.Errorf("%w: %d", ErrCodec, h.Codec())
	case lim.Stored:
	case h.Attributes&bitDeleteHorizon != 0:
		return fmt.Errorf("%w: delete horizon", ErrAttributes)
	case h.ProducerID >= 0 && !h.Control() && (h.BaseSequence < 0 || h.ProducerEpoch < 0):
		return fmt.Errorf("%w: id %d, epoch %d, sequence %d", ErrSequence,
			h.ProducerID, h.ProducerEpoch, h.BaseSequence)
	}
	return nil
}

func validateRecords(h *Header, p []byte, lim *Limits) (Times, error) {
	if err := h.checkCount(len(p)); err != nil {
		return Times{}, err
	}
	maxHeaders := limitOr(lim.MaxHeaders, HardMaxHeaders)
	first, last := int64(math.MaxInt64), int64(NoTimestamp)
	var f fields
	previous := int32(-1)
	for i := range h.Count {
		size := f.parse(p)
		switch {
		case size == 0:
			return Times{}, fmt.Errorf("record %d: %w", i, ErrRecord)
		case f.offsetDelta != i && !lim.Stored || f.offsetDelta <= previous || f.offsetDelta > h.LastOffsetDelta:
			return Times{}, fmt.Errorf("record %d: %w: %d", i, ErrOffsets, f.offsetDelta)
		case f.key == nil && lim.RequireKey:
			return Times{}, fmt.Errorf("record %d: %w", i, ErrNullKey)
		case f.headerCount > maxHeaders:
			return Times{}, fmt.Errorf("record %d: %w: %d headers, the limit is %d", i, ErrTooMany, f.headerCount, maxHeaders)
		case f.headerCount > 0 && !f.validHeaders():
			return Times{}, fmt.Errorf("record %d: %w: headers", i, ErrRecord)
		}
		if ts := h.timestamp(&f); ts != NoTimestamp {
			first, last = min(first, ts), max(last, ts)
		}
		p, previous = p[size:], f.offsetDelta
	}
	if len(p) != 0 {
		return Times{}, fmt.Errorf("%w: %d bytes after the last record", ErrRecord, len(p))
	}
	if first == math.MaxInt64 && last == NoTimestamp {
		first = NoTimestamp
	}
	return Times{first, last}, nil
}

// timestamp is that of a record of the batch.
func (h *Header) timestamp(f *fields) int64 {
	if h.Attributes&bitLogAppendTime != 0 { // LogAppendTime would copy the header for each record
		return h.MaxTimestamp
	}
	return h.BaseTimestamp + f.tsDelta
}

func (f *fields) validHeaders() bool {
	p := f.headers
	for range f.headerCount {
		var ok bool
		if _, _, p, ok = cutHeader(p); !ok {
			return false
		}
	}
	return len(p) == 0
}
