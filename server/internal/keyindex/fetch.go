package keyindex

import (
	"context"
	"encoding/binary"

	"github.com/chroniklog/chronik/storage/record"
)

// partBytes is the first guess for the size of a record. Later guesses are at most twice the previous record.
const partBytes = 1 << 10

// fetcher reads the records of hits. It decodes a batch once for all its hits, if they come in the order of the log.
type fetcher struct {
	header record.Header
	record record.Record

	reader   record.Reader
	buffered span   // the offsets that record, reader and rest hold
	rest     []byte // the batches after the reader's
	decoded  bool   // record belongs to the reader's batch
	loads    int    // reads of whole batches
	spare    int    // the bytes at the end of part that the next record is unlikely to need
	part     [record.HeaderLen + partBytes]byte
}

// fetch sets l.record and l.header, unless the log no longer has the record or it is hidden. If it has to read the
// record's batch, it reads up to ahead bytes for the hits that follow.
func (l *lookup) fetch(ctx context.Context, h hit, ahead int) (found bool, err error) {
	if !l.buffered.has(h.offset) {
		l.buffered = span{}
		if h.position != 0 && l.fetchPart(h) {
			return true, nil
		}
		if err := l.load(ctx, h.offset, ahead); err != nil {
			return false, err
		}
	}
	l.buffered.from = h.offset
	for l.header.NextOffset() <= h.offset {
		if err := l.nextBatch(); err != nil {
			return false, err
		}
	}
	l.reader.SkipTo(h.offset)
	for !l.decoded || l.record.Offset < h.offset {
		l.decoded = l.reader.Next(&l.record)
		if !l.decoded {
			return false, l.reader.Err()
		}
	}
	return l.record.Offset == h.offset, nil
}

// fetchPart reads only the record. If that fails for any reason, a read of the whole batch decides.
func (l *lookup) fetchPart(h hit) bool {
	b := l.x.log.ReadPart(l.part[:len(l.part)-l.spare], h.offset, h.at(), l.hideAborted)
	header, err := record.ParseHeader(b)
	if err != nil {
		return false
	}
	length, n := binary.Varint(b[record.HeaderLen:])
	if n <= 0 || length < 0 || length > int64(header.Size()-h.at()) {
		return false
	}
	size := record.HeaderLen + n + int(length)
	l.spare = max(partBytes-2*(size-record.HeaderLen), 0)
	if size > len(b) {
		b = l.x.log.ReadPart(make([]byte, size), h.offset, h.at(), l.hideAborted)
	}
	if size > len(b) || positionOf(h.at(), checksum(0, b[:record.HeaderLen]), b[record.HeaderLen:size]) != h.position {
		return false
	}
	l.header = header
	l.reader.ResetToRecord(header, b[record.HeaderLen:size])
	return l.reader.Next(&l.record) && l.record.Offset == h.offset
}

func (l *lookup) load(ctx context.Context, offset int64, maxBytes int) (err error) {
	l.loads++
	l.rest, err = l.x.read(ctx, offset, maxBytes, l.hideAborted)
	if err != nil {
		return err
	}
	for b := l.rest; len(b) > 0; {
		h, err := record.ParseHeader(b)
		if err != nil {
			return err
		}
		l.buffered, b = span{offset, h.NextOffset()}, b[h.Size():]
	}
	return l.nextBatch()
}

func (f *fetcher) nextBatch() (err error) {
	f.header, err = f.reader.Reset(f.rest, 0)
	if err == nil {
		f.rest, f.decoded = f.rest[f.header.Size():], false
	}
	return err
}
