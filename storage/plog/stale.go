package plog

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"

	"github.com/chroniklog/chronik/storage/segment"
)

// After a recovery or a truncation, offsets are assigned again. The files of the active segment may
// still hold the discarded batches and their index pages past its end. These stale bytes have valid
// checksums, and overwriting them does not help until the next sync: a power loss would bring them back.

// markStale notes that the active segment's file may have discarded (stale) bytes past the segment's end. The
// file size cannot rule that out, because the previous process may have truncated the file without a sync.
// The caller holds l.io and l.mu.
func (l *Log) markStale() {
	n := len(l.segs)
	if n == 0 || l.segs[n-1].Sealed {
		return
	}
	if last := l.segs[n-1]; last.Blank() { // the segment is empty because its first write failed, so drop it
		l.cutSegs(&cutPoint{seg: last, at: last.End})
	} else {
		l.stale, last.Index.Ready = true, false
	}
}

// eraseStale durably removes discarded (stale) bytes from the segment files. It must precede a direct write: that
// write's journal frame can become durable before its batches do, and recovery would then accept the stale bytes.
// Journaled writes need no such step, because a checkpoint lists them only after their sync. The caller holds l.io.
func (l *Log) eraseStale(last *segment.Segment) error {
	if !l.stale {
		return nil
	}
	if last != nil && !last.Sealed && !last.Blank() {
		if err := last.TruncateFile(l.s.segFiles); err != nil {
			return fmt.Errorf("truncate %s: %w", last.Name, err)
		}
		l.mu.Lock()
		last.Reserved = 0
		l.mu.Unlock()
		if err := l.s.syncSeg(last); err != nil {
			return err
		}
	}
	if err := l.syncSegs(); err != nil {
		return err
	}
	l.stale = false
	return nil
}

// hasStalePages reports whether an index file may extend past its valid pages. Indexes
// are never synced, so such a file must be replaced instead of overwritten.
func (l *Log) hasStalePages(x *segment.Index) bool {
	info, err := l.s.opts.FS.Stat(x.Name)
	if err != nil {
		return !errors.Is(err, fs.ErrNotExist)
	}
	return info.Size > int64(x.Pages)*segment.PageBytes
}

// checkJournaled compares a directly written batch with the journal's copy, if there is one. They can differ because
// releases up to commit 4fbd93f2 did not erase discarded batches from a segment before a direct write.
func (l *recoveringLog) checkJournaled(at segment.Mark, batch []byte) error {
	if l.tail.holds(at.Next) && !bytes.Equal(l.tail.batches()[l.tail.from(at.Next)].b, batch) {
		return fmt.Errorf("%w: the batch at byte %d differs from offset %d in the journal", segment.ErrCorrupt, at.Pos, at.Next)
	}
	return nil
}
