// Package result encodes the result of a job as a record of its queue's results topic. It is pure.
// server/queue/FORMAT.md describes the record.
package result

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"math"
	"strconv"

	"github.com/chroniklog/chronik/storage/binread"
	"github.com/chroniklog/chronik/storage/record"
)

const (
	// MaxBytes limits a Value, and MaxErrorBytes an Error.
	MaxBytes      = 256 << 10
	MaxErrorBytes = 1024

	header      = "chronik-result"
	errorHeader = "chronik-result-error"
	version     = 1
)

// Result is what one accept has stored.
type Result struct {
	// Source identifies the delivery state, and Timestamp the record, because names and offsets can be used again.
	Source    uint64
	Timestamp int64
	Order     Order
	// HasKey means that the job has a key. Key is zero if its record was no longer readable.
	HasKey bool
	Key    record.KeyDigest
	Value  string // JSON; empty with an Error, or if the worker sent no result
	Error  string // why the worker's result was not stored
}

// Order decides among the results of a job. The accept that has taken effect has the highest, because an earlier
// session cannot store an accept, and a session writes nothing for a finished job.
type Order struct {
	Redrives uint16
	Session  uint32
	Sequence uint64
}

// Compare returns a negative number if o is lower than other.
func (o Order) Compare(other Order) int {
	return cmp.Or(cmp.Compare(o.Redrives, other.Redrives), cmp.Compare(o.Session, other.Session), cmp.Compare(o.Sequence, other.Sequence))
}

// KeyPrefix returns the start of the keys for a partition's jobs, which the decimal offset follows.
func KeyPrefix(topic string, partition int32) []byte {
	return append(strconv.AppendInt([]byte(topic+"/"), int64(partition), 10), '/')
}

// OffsetOf returns the offset in a key that begins with prefix.
func OffsetOf(key, prefix []byte) (offset int64, ok bool) {
	digits, ok := bytes.CutPrefix(key, prefix)
	if !ok {
		return 0, false
	}
	offset, err := strconv.ParseInt(string(digits), 10, 64)
	return offset, err == nil
}

// Encoder adds results to batches. It reuses its buffers.
type Encoder struct {
	Prefix                []byte // from KeyPrefix
	key, raw, text, value []byte
}

// Append adds the result of the job at an offset, with a timestamp in Unix milliseconds.
func (e *Encoder) Append(b *record.Builder, now, offset int64, r *Result) {
	e.raw = binary.AppendVarint(binary.BigEndian.AppendUint64(append(e.raw[:0], version), r.Source), r.Timestamp)
	for _, n := range [...]uint64{uint64(r.Order.Redrives), uint64(r.Order.Session), r.Order.Sequence} {
		e.raw = binary.AppendUvarint(e.raw, n)
	}
	if r.HasKey {
		e.raw = append(e.raw, r.Key[:]...)
	}
	e.text = base64.RawURLEncoding.AppendEncode(e.text[:0], e.raw)
	e.key = strconv.AppendInt(append(e.key[:0], e.Prefix...), offset, 10)
	switch {
	case r.Error != "":
		b.Append(now, e.key, nil, []record.HeaderKV{{Key: header, Value: e.text}, {Key: errorHeader, Value: []byte(r.Error)}})
	case r.Value == "":
		b.Append(now, e.key, nil, []record.HeaderKV{{Key: header, Value: e.text}})
	default:
		e.value = append(e.value[:0], r.Value...)
		b.Append(now, e.key, e.value, []record.HeaderKV{{Key: header, Value: e.text}})
	}
}

// Decode returns false for a record that is not a result.
func Decode(rec *record.Record) (r Result, ok bool) {
	var raw []byte
	for _, h := range rec.Headers {
		switch h.Key {
		case header:
			raw, _ = base64.RawURLEncoding.AppendDecode(nil, h.Value) // The reader rejects what is left of invalid text.
		case errorHeader:
			r.Error = string(h.Value)
		}
	}
	in := binread.New(raw)
	if in.Byte() != version {
		return Result{}, false
	}
	var source [8]byte
	in.Fill(source[:])
	r.Source, r.Timestamp, r.Value = binary.BigEndian.Uint64(source[:]), in.Varint(), string(rec.Value)
	r.Order = Order{uint16(in.UvarintMax(math.MaxUint16)), uint32(in.UvarintMax(math.MaxUint32)), in.Uvarint()}
	r.HasKey = in.Len() > 0
	if r.HasKey {
		in.Fill(r.Key[:])
	}
	return r, !in.Failed() && in.Len() == 0
}
