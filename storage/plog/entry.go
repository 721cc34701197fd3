package plog

import (
	"encoding/binary"
	"math"

	"github.com/chroniklog/chronik/storage/binread"
	"github.com/chroniklog/chronik/storage/segment"
)

// This file encodes and decodes the entries of a checkpoint; see FORMAT.md.

const (
	flagSealed     = 1
	flagSparse     = 2
	flagTombstones = 4
	flagLate       = 8
	flagAborts     = 16
	flagSourceGaps = 32
	flagOnlyHoles  = 64
)

func (e *logEntry) append(b []byte, version uint32) []byte {
	b = append(b, e.ID.Topic[:]...)
	b = binary.AppendUvarint(b, uint64(uint32(e.ID.Partition)))
	b = binary.AppendUvarint(b, uint64(e.Incarnation))
	b = binary.AppendUvarint(b, e.LSN)
	for _, v := range []int64{e.Start, e.Empty, e.HW, e.Cleaned} {
		b = binary.AppendVarint(b, v)
	}
	if version >= purgedVersion {
		b = binary.AppendVarint(b, e.Purged)
	}
	if version >= erasedVersion {
		b = binary.AppendVarint(b, e.Erased)
	}
	b = binary.AppendUvarint(b, uint64(len(e.Broken)))
	b = append(b, e.Broken...)
	b = binary.AppendUvarint(b, uint64(len(e.Epochs)))
	for _, x := range e.Epochs {
		b = binary.AppendVarint(b, int64(x.epoch))
		b = binary.AppendVarint(b, x.start)
	}
	b = binary.AppendUvarint(b, uint64(len(e.Segs)))
	for i := range e.Segs {
		b = e.Segs[i].append(b)
	}
	return b
}

func (e *segEntry) append(b []byte) []byte {
	flags := byte(0)
	if e.Sealed {
		flags |= flagSealed
	}
	if e.Sparse {
		flags |= flagSparse
	}
	if e.Tombstones {
		flags |= flagTombstones
	}
	if e.Late != 0 {
		flags |= flagLate
	}
	if e.Aborts {
		flags |= flagAborts
	}
	if e.SourceGaps {
		flags |= flagSourceGaps
	}
	if e.OnlyHoles {
		flags |= flagOnlyHoles
	}
	b = append(b, flags)
	b = binary.AppendUvarint(b, e.Number)
	b = binary.AppendUvarint(b, e.Index)
	b = binary.AppendUvarint(b, uint64(e.Pages))
	for _, v := range []int64{e.Base, e.End.Pos, e.End.Next, e.End.MaxTs, e.Cleaned, e.Created, e.Scrubbed} {
		b = binary.AppendVarint(b, v)
	}
	if e.Late != 0 {
		b = binary.AppendVarint(b, e.Late)
	}
	return b
}

func readLogEntry(d *binread.Reader, version uint32) (e logEntry) {
	d.Fill(e.ID.Topic[:])
	e.ID.Partition = int32(d.UvarintMax(math.MaxInt32))
	e.Incarnation = uint32(d.UvarintMax(math.MaxUint32))
	e.LSN = d.Uvarint()
	for _, v := range []*int64{&e.Start, &e.Empty, &e.HW, &e.Cleaned} {
		*v = d.Varint()
	}
	e.Purged = e.Cleaned // default for old versions, which lack Purged: compaction removed nothing above Cleaned
	if version >= purgedVersion {
		e.Purged = d.Varint()
	}
	if version >= erasedVersion {
		e.Erased = d.Varint()
	}
	e.Broken = string(d.Bytes())
	for range d.Count(2) {
		e.Epochs = append(e.Epochs, epochStart{epoch: int32(d.Varint()), start: d.Varint()})
	}
	for range d.Count(11) {
		e.Segs = append(e.Segs, readSegEntry(d))
	}
	if e.Start < 0 || e.Empty < 0 {
		d.Fail("negative offset")
	}
	return e
}

func readSegEntry(d *binread.Reader) (e segEntry) {
	flags := d.Byte()
	e.Sealed, e.Sparse = flags&flagSealed != 0, flags&flagSparse != 0
	e.Tombstones, e.Aborts = flags&flagTombstones != 0, flags&flagAborts != 0
	e.SourceGaps, e.OnlyHoles = flags&flagSourceGaps != 0, flags&flagOnlyHoles != 0
	e.Number, e.Index = d.Uvarint(), d.Uvarint()
	e.Pages = int(d.UvarintMax(math.MaxInt32))
	for _, v := range []*int64{&e.Base, &e.End.Pos, &e.End.Next, &e.End.MaxTs, &e.Cleaned, &e.Created, &e.Scrubbed} {
		*v = d.Varint()
	}
	if flags&flagLate != 0 {
		e.Late = d.Varint()
	}
	if e.Base < 0 || e.End.Pos < segment.HeaderBytes || e.End.Next < e.Base ||
		flags&^(flagSealed|flagSparse|flagTombstones|flagLate|flagAborts|flagSourceGaps|flagOnlyHoles) != 0 {
		d.Fail("invalid segment")
	}
	return e
}
