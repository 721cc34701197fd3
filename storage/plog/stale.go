package plog

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"

	"github.com/chroniklog/chronik/storage/segment"
)

// A recovery or a truncation can discard batches, whose offsets are then assigned again. The active segment's files
// may still hold those batches and their index pages, past the segment's end. Such stale bytes look valid, because
// their checksums are correct. Overwriting them is not enough: a power loss before the next sync brings them back.

// markStale notes that the active segment's file may have discarded (stale) bytes past the segment's
// end. It does not check the file's size: a truncation of the file that was never synced can be undone
// by a power loss. The caller holds l.io and l.mu.
func (l *Log) markStale() {
	n := len(l.segs)
	if n == 0 || l.segs[n-1].Sealed {
		return
	}
	if last := l.segs[n-1]; last.Blank() { // the segment is empty because its first write failed, so drop it
		l.cutSegs(&cutPoint{seg: last, at: last.End})
	} else {
		l.stale, last.Index.Ready, last.Early = true, false, 0
	}
}

// prepareInBackground makes a stale log ready for direct writes, and then releases l.io. That can read hundreds of
// batches for the index, so a commit cycle must not wait for it. The caller is the committer, and holds l.io and l.mu.
func (s *Store) prepareInBackground(l *Log) {
	if s.diskFull.Load() || s.running.Err() != nil {
		l.io.Unlock()
		return
	}
	l.preparing = true
	s.preparations.Go(func() {
		s.prepareSlots <- struct{}{}
		var err error
		if s.running.Err() == nil {
			_, _, err = l.prepareDirect(l.flushed.Load())
		}
		<-s.prepareSlots
		if isDiskFull(err) {
			s.noteDiskFull(err)
		} else if err != nil && !errors.Is(err, ErrClosed) {
			s.fail(l.wrap("prepare", err))
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		l.preparing = false
		l.MarkDirty() // first, so that a waiting trim is not durable before the batches
		l.io.Unlock()
	})
}

// eraseStale durably removes discarded (stale) batches from the end of the segment file. The caller holds l.io.
//
// It must run before a write that bypasses the journal. The journal records only the range of such a write, and
// that record can become durable before the data does. Recovery would then take the stale batches in that range
// for the new ones. Journaled batches are safe, because a checkpoint lists them only after the segment's sync.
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

// hasStalePages reports whether an index file may have outdated pages after its valid ones. Such a file must be
// replaced. Overwriting is not enough: indexes are never synced, so a power loss could bring the old pages back.
func (l *Log) hasStalePages(x *segment.Index) bool {
	info, err := l.s.opts.FS.Stat(x.Name)
	if err != nil {
		return !errors.Is(err, fs.ErrNotExist)
	}
	return info.Size > int64(x.Pages)*segment.PageBytes
}

// checkJournaled compares a directly written batch with the journal's copy, if there is one. They can differ because
// releases up to commit 0.3.0 did not erase discarded batches from a segment before a direct write.
func (l *recoveringLog) checkJournaled(at segment.Mark, batch []byte) error {
	if l.tail.holds(at.Next) && !bytes.Equal(l.tail.batches()[l.tail.from(at.Next)].b, batch) {
		return fmt.Errorf("%w: the batch at byte %d differs from offset %d in the journal", segment.ErrCorrupt, at.Pos, at.Next)
	}
	return nil
}
