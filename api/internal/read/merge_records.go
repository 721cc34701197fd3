package read

import (
	"math"
	"slices"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

// heldRecords are the records of one batch that a merge has not passed yet. They are decompressed
// but still encoded, so they need no decoder of their own and any number of them can be dropped.
type heldRecords struct {
	h       record.Header
	data    []byte
	refs    []recordRef // in the order of delivery
	first   int         // index in refs of the next record
	decoded int         // bytes of all records of the batch
	partial bool        // the batch has more records after the last of refs
}

// recordRef locates a record in heldRecords.data.
type recordRef struct {
	rank             int64 // within the batch
	delta, at, bytes int32
}

const recordRefBytes = 24

func (hr *heldRecords) size() int     { return len(hr.data) + cap(hr.refs)*recordRefBytes }
func (hr *heldRecords) empty() bool   { return hr.first == len(hr.refs) }
func (hr *heldRecords) rank() int64   { return hr.refs[hr.first].rank }
func (hr *heldRecords) offset() int64 { return hr.h.BaseOffset + int64(hr.refs[hr.first].delta) }

// clear drops the records, and keeps a small index for the next batch.
func (hr *heldRecords) clear() {
	const maxKeptRefs = 16
	if cap(hr.refs) > maxKeptRefs {
		hr.refs = nil
	}
	*hr = heldRecords{refs: hr.refs[:0]}
}

// decodeFirst decodes the next record. rec stays valid when the records are trimmed or cleared.
func (hr *heldRecords) decodeFirst(decoder *record.Reader, rec *record.Record) error {
	ref := hr.refs[hr.first]
	err := decoder.Decode(&hr.h, hr.data[ref.at:ref.at+ref.bytes], rec)
	partition.HideIdempotency(&hr.h, rec)
	return err
}

// loadForward holds up to most records of a batch, from ps.next on. A record that cannot be
// decoded is an error only if it is the first of them.
func (hr *heldRecords) loadForward(decoder *record.Reader, batch []byte, ps *partitionState, most int) error {
	err := hr.index(decoder, batch, ps, ps.next, math.MaxInt64, most)
	if err != nil && hr.empty() {
		hr.clear()
		return err
	}
	hr.partial = hr.partial || err != nil
	hr.own(most)
	return nil
}

// loadReverse holds up to most records of a batch, from the one before ps.next back.
// oldest is the timestamp of the batch's first record that is not trimmed.
func (hr *heldRecords) loadReverse(decoder *record.Reader, batch []byte, ps *partitionState, most int) (oldest int64, err error) {
	if err := hr.index(decoder, batch, ps, ps.offsets.LogStart, ps.next, math.MaxInt); err != nil || hr.empty() {
		hr.clear()
		return 0, err
	}
	oldest = hr.rank()
	for i := 1; i < len(hr.refs); i++ {
		hr.refs[i].rank = max(hr.refs[i].rank, hr.refs[i-1].rank)
	}
	slices.Reverse(hr.refs)
	hr.own(most)
	return oldest, nil
}

// index lists up to most records between two offsets, each with its timestamp as its rank.
func (hr *heldRecords) index(decoder *record.Reader, batch []byte, ps *partitionState, from, to int64, most int) (err error) {
	hr.clear()
	if hr.h, err = decoder.Reset(batch, ps.limits.MaxDecompressed); err != nil {
		return err
	}
	hr.data = decoder.Rest()
	hr.decoded = len(hr.data)
	hr.refs = slices.Grow(hr.refs, min(int(hr.h.Count), most))
	var rec record.Record
	for at, end := 0, 0; decoder.Next(&rec) && rec.Offset < to; at = end {
		if end = len(hr.data) - len(decoder.Rest()); rec.Offset < from {
			continue
		}
		if hr.partial = len(hr.refs) == most; hr.partial {
			break
		}
		hr.refs = append(hr.refs, recordRef{rec.Timestamp, int32(rec.Offset - hr.h.BaseOffset), int32(at), int32(end - at)})
	}
	return decoder.Err()
}

// own makes the first records independent of the decoder's buffer, and of a batch that is mostly unneeded.
func (hr *heldRecords) own(most int) {
	if hr.h.Codec() != record.CodecNone || len(hr.refs) > most || len(hr.refs) < int(hr.h.Count)/2 {
		hr.keep(math.MaxInt, most)
	}
}

// keep copies the first records, within a size and a count, and drops the others.
func (hr *heldRecords) keep(maxBytes, most int) {
	refs, n, size := hr.refs[hr.first:], 0, 0
	for ; n < min(len(refs), most) && size+int(refs[n].bytes)+(n+1)*recordRefBytes <= maxBytes; n++ {
		size += int(refs[n].bytes)
	}
	data, kept := make([]byte, 0, size), make([]recordRef, n)
	for i, ref := range refs[:n] {
		kept[i] = ref
		kept[i].at, data = int32(len(data)), append(data, hr.data[ref.at:ref.at+ref.bytes]...)
	}
	hr.data, hr.refs, hr.first, hr.partial = data, kept, 0, hr.partial || n < len(refs)
}
