package segment

import (
	"sync"

	"github.com/chroniklog/chronik/storage/record"
)

// scratch holds a page of an index, or the headers of all batches between two of its entries.
type scratch [IndexBytes + record.HeaderLen]byte

var scratches = sync.Pool{New: func() any { return new(scratch) }}

const (
	// cachedPages is how many pages of indexes ReadPart keeps: 4 MiB, for at least 4 GB of segments.
	cachedPages = 1024
	// smallBatchBytes is the size below which one read for all headers is cheaper than one for each.
	smallBatchBytes = 4 << 10
)

type cachedPage struct {
	name   string
	number int
	page   *[PageBytes]byte
}

// cachedPage may return a page from before a truncation.
func (s *Segment) cachedPage(files *Files, number int) (*[PageBytes]byte, error) {
	const stride = 67 // a prime above the pages of a default segment
	slot := &files.pages[(s.Number*stride+uint64(number))%cachedPages]
	if c := slot.Load(); c != nil && c.number == number && c.name == s.Index.Name {
		return c.page, nil
	}
	page := new([PageBytes]byte)
	if err := s.readPage(files, number, page); err != nil {
		return nil, err
	}
	slot.Store(&cachedPage{s.Index.Name, number, page})
	return page, nil
}

// ReadPart fills dst with the header of the batch that has an offset, and then with the batch's bytes from position
// at. It returns what it has filled, or nil after any failure. It verifies no checksum.
func (s *Segment) ReadPart(files *Files, dst []byte, offset int64, at int) []byte {
	rel := offset - s.Base
	e, _, err := s.Index.last(func(number int) (*[PageBytes]byte, error) { return s.cachedPage(files, number) },
		s.likelyPage(rel), func(e Entry) bool { return int64(e.Offset) <= rel })
	if err != nil {
		return nil
	}
	room, _ := scratches.Get().(*scratch)
	defer scratches.Put(room)
	var buf []byte
	for pos, ahead := max(int64(e.Pos), HeaderBytes), int64(record.HeaderLen); pos < s.End.Pos; {
		if len(buf) < record.HeaderLen {
			buf = room[:min(ahead, s.End.Pos-pos)]
			err = s.readCached(files, buf, pos)
		}
		h, bad := record.ParseHeader(buf)
		switch {
		case err != nil || bad != nil || pos+int64(h.Size()) > s.End.Pos:
			return nil
		case h.NextOffset() <= offset:
			pos, buf = pos+int64(h.Size()), buf[min(h.Size(), len(buf)):]
			if h.Size() < smallBatchBytes {
				ahead = int64(len(room))
			}
			continue
		case at >= h.Size():
			return nil
		}
		dst = dst[:min(len(dst), record.HeaderLen+h.Size()-at)]
		part := dst[copy(dst, buf[:record.HeaderLen]):]
		if copy(part, buf[min(at, len(buf)):]) < len(part) && s.readCached(files, part, pos+int64(at)) != nil {
			return nil
		}
		return dst
	}
	return nil
}
