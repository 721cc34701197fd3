package segment

import (
	"sync"

	"github.com/chroniklog/chronik/storage/record"
)

// scratch holds a page of an index, or the headers of all batches between two of its entries.
type scratch [IndexBytes + record.HeaderLen]byte

var scratches = sync.Pool{New: func() any { return new(scratch) }}

// ReadPart fills dst with the header of the batch that has an offset, and then with the batch's bytes from position
// at. It returns what it has filled, or nil after any failure. It verifies no checksum.
func (s *Segment) ReadPart(files *Files, dst []byte, offset int64, at int) []byte {
	m, err := s.Seek(files, offset)
	if err != nil {
		return nil
	}
	f, err := files.Get(s.Name)
	if err != nil {
		return nil
	}
	defer f.Release()
	room, _ := scratches.Get().(*scratch)
	defer scratches.Put(room)
	var buf []byte
	for pos, ahead := m.Pos, int64(record.HeaderLen); pos < s.End.Pos; ahead = int64(len(room)) { // a large batch is usually the first
		if len(buf) < record.HeaderLen {
			buf = room[:min(ahead, s.End.Pos-pos)]
			err = readFull(f, buf, pos)
		}
		h, bad := record.ParseHeader(buf)
		switch {
		case err != nil || bad != nil || pos+int64(h.Size()) > s.End.Pos:
			return nil
		case h.NextOffset() <= offset:
			pos, buf = pos+int64(h.Size()), buf[min(h.Size(), len(buf)):]
			continue
		case at >= h.Size():
			return nil
		}
		dst = dst[:min(len(dst), record.HeaderLen+h.Size()-at)]
		part := dst[copy(dst, buf[:record.HeaderLen]):]
		if copy(part, buf[min(at, len(buf)):]) < len(part) && readFull(f, part, pos+int64(at)) != nil {
			return nil
		}
		return dst
	}
	return nil
}
