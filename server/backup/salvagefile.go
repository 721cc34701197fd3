package backup

import (
	"bytes"
	"encoding/binary"
	"io"

	"github.com/chroniklog/chronik/storage/record"
)

// batchFinder searches a damaged file for the batches of a log.
type batchFinder struct {
	file   io.Reader
	log    *Log
	buffer bytes.Buffer
	err    error // follows buffer
}

// peek returns fewer than n bytes only at the end.
func (f *batchFinder) peek(n int) []byte {
	if missing := n - f.buffer.Len(); missing > 0 && f.err == nil {
		_, f.err = io.CopyN(&f.buffer, f.file, int64(max(missing, 64<<10)))
	}
	return f.buffer.Bytes()[:min(n, f.buffer.Len())]
}

// headerAt reports whether the bytes at a position could begin a batch from an offset on.
func (f *batchFinder) headerAt(position int, from int64) (h record.Header, ok bool) {
	b := f.peek(position + record.HeaderLen)
	if len(b) < position+record.HeaderLen {
		return h, false
	}
	if base := int64(binary.BigEndian.Uint64(b[position:])); base < from || base >= f.log.End {
		return h, false
	}
	h, err := record.ParseHeader(b[position:])
	return h, err == nil && h.Size() <= maxBatch && h.NextOffset() > h.BaseOffset && h.NextOffset() <= f.log.End
}

// repairLength corrects the length of the next batch, if its CRC matches the bytes up to its successor.
func (f *batchFinder) repairLength() bool {
	const atLength, afterLength, attempts = 8, 12, 4
	b := f.peek(restoreChunk)
	if len(b) < record.HeaderLen {
		return false
	}
	stored := binary.BigEndian.Uint32(b[atLength:])
	binary.BigEndian.PutUint32(b[atLength:], uint32(len(b)-afterLength))
	h, err := record.ParseHeader(b)
	successor := binary.BigEndian.AppendUint64(nil, uint64(h.NextOffset()))
	for end, left := record.HeaderLen-1, attempts; err == nil && end < len(b) && left > 0; left-- {
		before, _, _ := bytes.Cut(b[end+1:], successor)
		end += 1 + len(before)
		binary.BigEndian.PutUint32(b[atLength:], uint32(end-afterLength))
		if uint32(end-afterLength) != stored && record.CheckCRC(b[:end]) == nil {
			return true
		}
	}
	binary.BigEndian.PutUint32(b[atLength:], stored)
	return false
}

// salvageFile copies the intact batches of a full backup's file. Their CRCs do not cover offsets and epochs, so a batch must
// also fit one of its neighbors.
func salvageFile(src source, w *gapWriter) error {
	l := &w.log
	file, err := src.open(l.file())
	if lost(err) {
		w.lose(l.End, w.cause)
		return nil
	} else if err != nil {
		return err
	}
	defer file.Close()
	f, dense := &batchFinder{file: file, log: l}, l.Records == l.End-l.First
	next, skipped := l.First, false
	searched, found := false, int64(-1) // found is the offset at which the last search has ended
	search := func() {
		if !skipped && f.repairLength() {
			return
		}
		if found >= 0 { // only the log's own batches continue to the end of the file
			w.doubt(found, next, "the batches between two damaged parts may be from the value of a lost record")
		}
		f.buffer.Next(1)
		skipped, searched, found = true, true, -1
	}
	for len(f.peek(1)) > 0 {
		h, ok := f.headerAt(0, next)
		if !ok {
			search()
			continue
		}
		after, followed := f.headerAt(h.Size(), h.NextOffset())
		last := len(f.peek(h.Size()+1)) == h.Size()
		fits := h.BaseOffset == next && !skipped || followed && (after.BaseOffset == h.NextOffset() || !dense) || last && (h.NextOffset() == l.End || !dense)
		ordered := h.LeaderEpoch >= w.last.LeaderEpoch && h.LeaderEpoch <= l.LeaderEpoch &&
			(!followed || h.LeaderEpoch == w.last.LeaderEpoch || h.LeaderEpoch <= after.LeaderEpoch)
		switch batch := f.peek(h.Size()); {
		case fits && ordered && len(batch) == h.Size() && record.CheckCRC(batch) == nil:
			if skipped || dense {
				w.lose(h.BaseOffset, w.cause)
			}
			if err := w.add(f.buffer.Next(h.Size()), &h, nil); err != nil {
				return err
			}
			next, skipped = h.NextOffset(), false
			if searched {
				searched, found = false, h.BaseOffset
			}
		case followed && after.BaseOffset == h.NextOffset(): // its length is intact, and its values are not searched
			f.buffer.Next(h.Size())
			skipped = true
		default:
			search()
		}
	}
	if f.err != io.EOF {
		return f.err
	}
	w.lose(l.End, w.cause)
	if len(w.gaps) == 0 && w.unfilled == nil && l.End > l.Start {
		w.doubt(l.Start, l.End, reasonOf(w.cause)+", although its batches match their own checksums")
	}
	return nil
}
