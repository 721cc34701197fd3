package segment

import "fmt"

// Renew makes durable what another process has written between a mark and the
// segment's end, and may have failed to sync: it writes the same bytes again,
// syncs them, and reads the batches back from the disk where the file system
// allows it. ErrCorrupt, vfs.SyncError.
func (s *Segment) Renew(files *Files, from Mark) error {
	f, err := files.Get(s.Name)
	if err != nil {
		return err
	}
	defer f.Release()
	at := from.Pos
	if at == HeaderBytes {
		at = 0 // the header came with the first batch
	}
	buf := make([]byte, min(walkBytes, s.End.Pos-at))
	for pos := at; pos < s.End.Pos; pos += int64(len(buf)) {
		buf = buf[:min(int64(len(buf)), s.End.Pos-pos)]
		if err := readFull(f, buf, pos); err != nil {
			return err
		}
		if _, err := f.WriteAt(buf, pos); err != nil {
			return err
		}
	}
	if err := f.Sync(); err != nil {
		return err
	}
	if err := f.dropCache(at, s.End.Pos-at); err != nil {
		return err
	}
	end, err := Walk(f, from, s.End.Pos, s.Sparse, nil)
	if err == nil && end != s.End {
		err = fmt.Errorf("%w: the batches end at %+v, expected %+v", ErrCorrupt, end, s.End)
	}
	return err
}
