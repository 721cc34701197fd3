package plog

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/storage/segment"
	"github.com/chroniklog/chronik/storage/vfs"
)

// written returns the offset up to which the log is written to segments. The caller holds l.mu.
func (l *Log) written() int64 {
	if n := len(l.segs); n > 0 {
		return l.segs[n-1].End.Next
	}
	return l.emptyBase
}

// synced returns the offset up to which the log is durable in segments. The caller holds l.mu.
func (l *Log) synced() int64 {
	for _, s := range l.segs {
		if s.Synced != s.End {
			return s.Synced.Next
		}
	}
	return l.written()
}

// recoveryLSN returns the journal sequence number (LSN) at which recovery must start to replay this log.
// That is the LSN of the log's first frame that is not yet durable in segments. The result never exceeds the
// journal's durable end, because a crash may cause later LSNs to be assigned again. The caller holds l.mu.
func (l *Log) recoveryLSN() uint64 {
	lsn := l.s.journaled.Load()
	if l.directLSN != 0 {
		lsn = min(lsn, l.directLSN)
	}
	for _, seg := range l.segs {
		if seg.Synced != seg.End && seg.FirstLSN != 0 {
			return min(lsn, seg.FirstLSN)
		}
	}
	q := l.tail.batches()
	if i := l.tail.from(l.written()); i < len(q) && q[i].lsn != 0 {
		lsn = min(lsn, q[i].lsn)
	}
	return lsn
}

// recount recomputes the byte counters l.pending and l.staged, and adjusts Store.unwritten. The caller holds l.mu.
func (l *Log) recount() {
	pending := l.tail.bytesFrom(l.written())
	l.s.unwritten.Add(pending - l.pending)
	l.pending = pending
	l.staged = l.tail.bytesFrom(l.taken)
}

// newSegment returns a segment that starts at base. Its file is created by the first write.
func (l *Log) newSegment(base int64) *segment.Segment {
	name := l.newName(base, segmentExt)
	return &segment.Segment{
		Header: segment.Header{
			Topic: l.id.Topic, Partition: l.id.Partition, Incarnation: l.incarnation,
			Base: base, Number: name.number,
		},
		Name: l.s.path(name), End: segment.Start(base), Synced: segment.Start(base), Known: segment.Start(base),
		Created: l.s.clock.latest(),
		Index:   segment.Index{Name: l.s.path(l.newName(base, indexExt)), Ready: true},
	}
}

// Limits of a single segment write in flush.
const (
	flushBytes   = 4 << 20
	flushBatches = 4096
)

// flush writes the in-memory batches below the offset upto to segments, without a sync. reserve is the number
// of bytes to preallocate. flush returns nil if the log is deleted concurrently. The caller holds l.io.
func (l *Log) flush(upto int64, reserve int64) error {
	var todo []segment.Batch
	for {
		if l.s.aborted.Load() {
			return ErrClosed
		}
		seg, full := l.collect(upto, &todo)
		if len(todo) == 0 {
			return nil
		}
		if full {
			if err := l.seal(seg); err != nil {
				return l.unlessDeleted(err)
			}
			continue
		}
		if err := l.ensureIndex(seg); err != nil {
			return l.unlessDeleted(err)
		}
		if err := l.write(seg, todo, reserve); err != nil {
			return l.unlessDeleted(err)
		}
	}
}

// unlessDeleted returns err, or nil if the log was deleted, because its files may then be missing.
func (l *Log) unlessDeleted(err error) error {
	if errors.Is(l.checkUsable(), ErrDeleted) {
		return nil
	}
	return err
}

// collect fills todo with the next batches to write and returns the active segment, which it
// creates if necessary. If full is true, no batch fits and the caller must seal the segment first.
func (l *Log) collect(upto int64, todo *[]segment.Batch) (seg *segment.Segment, full bool) {
	*todo = (*todo)[:0]
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.unusable != nil {
		return nil, false
	}
	written := l.written()
	q := l.tail.batches()
	i := l.tail.from(written)
	if i == len(q) || q[i].next > upto {
		return nil, false
	}
	if n := len(l.segs); n > 0 && !l.segs[n-1].Sealed {
		seg = l.segs[n-1]
	} else {
		seg = l.newSegment(written)
		seg.Created = min(seg.Created, l.pendingSince) // the segment ages from the arrival of its first batch
		l.segs = append(l.segs, seg)
	}
	m, limit := seg.End, l.cfg.segmentBytes()
	for bytes := 0; i < len(q) && q[i].next <= upto && bytes < flushBytes && len(*todo) < flushBatches; i++ {
		b := segment.Batch{
			B: q[i].b, Base: q[i].base, Next: q[i].next, Ts: q[i].maxTs, LSN: q[i].lsn, Late: q[i].late,
			Aborts: q[i].aborts, SourceGaps: q[i].sourceGaps, Empty: q[i].empty,
		}
		if !seg.Room(m, &b, limit) {
			break
		}
		m.Pos += int64(len(b.B))
		bytes += len(b.B)
		*todo = append(*todo, b)
	}
	if len(*todo) == 0 {
		*todo = append(*todo, segment.Batch{})
		return seg, true
	}
	return seg, false
}

// write appends batches to a segment's file and then advances the segment's end.
func (l *Log) write(seg *segment.Segment, batches []segment.Batch, reserve int64) error {
	var bytes int64
	for i := range batches {
		bytes += int64(len(batches[i].B))
	}
	reserved := seg.Reserved
	if reserve > 0 {
		var err error
		if reserved, err = seg.Reserve(l.s.segFiles, bytes, reserve); err != nil {
			return err
		}
	}
	end, index, err := seg.Write(l.s.segFiles, batches)
	if err != nil {
		return fmt.Errorf("write %s: %w", seg.Name, err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	seg.Reserved = reserved
	if l.unusable == nil {
		if seg.Synced == seg.End {
			seg.FirstLSN = batches[0].LSN
		}
		blank := seg.Blank()
		seg.End, seg.Index = end, index
		l.pending -= bytes
		l.s.unwritten.Add(-bytes)
		l.pendingSince = l.s.clock.latest()
		for i := range batches {
			seg.Late = max(seg.Late, batches[i].Late)
			seg.Aborts = seg.Aborts || batches[i].Aborts
			seg.NoteGaps(blank && i == 0, batches[i].SourceGaps, batches[i].Empty)
		}
	}
	return nil
}

// seal closes the active segment to further appends. The caller holds l.io.
func (l *Log) seal(seg *segment.Segment) error {
	if err := l.ensureIndex(seg); err != nil {
		return err
	}
	l.mu.Lock()
	seg.Early = 0 // the file is truncated even if sealing fails or is undone
	l.mu.Unlock()
	index, err := seg.Seal(l.s.segFiles)
	if err != nil {
		return fmt.Errorf("seal %s: %w", seg.Name, err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	seg.Index, seg.Sealed = index, true
	return nil
}

// ensureIndex completes a segment's index if it is not ready, as after a restart. The caller holds l.io.
func (l *Log) ensureIndex(seg *segment.Segment) error {
	if seg.Index.Ready {
		return nil
	}
	if l.hasStalePages(&seg.Index) {
		return l.replaceIndex(seg)
	}
	index, err := seg.Build(l.s.segFiles, "", seg.End.Pos)
	if errors.Is(err, segment.ErrIndex) {
		return l.reindex(seg)
	}
	if err != nil {
		return l.reportCorrupt(seg, err)
	}
	l.mu.Lock()
	seg.Index = index
	l.mu.Unlock()
	return nil
}

// reindex replaces an index that can't be read. The caller holds l.io.
func (l *Log) reindex(seg *segment.Segment) error {
	if err := l.replaceIndex(seg); err != nil {
		return err
	}
	l.s.opts.Logger.Warn("index was rebuilt", "log", l.id.String(), "segment", seg.Name)
	return nil
}

// replaceIndex builds the index in a new file. The caller holds l.io.
func (l *Log) replaceIndex(seg *segment.Segment) error {
	name := l.s.path(l.newName(seg.Base, indexExt))
	index, err := seg.Build(l.s.segFiles, name, seg.End.Pos)
	if err != nil {
		return l.reportCorrupt(seg, err)
	}
	l.mu.Lock()
	old := seg.Index.Name
	seg.Index, seg.SyncedPages = index, 0
	l.mu.Unlock()
	l.s.trash(old)
	return nil
}

// unsyncedSegs returns the segments whose data or directory entry is not durable yet. The caller holds l.mu.
func (l *Log) unsyncedSegs() []*segment.Segment {
	var list []*segment.Segment
	for _, s := range l.segs {
		if s.Synced != s.End || !s.Named && !s.Blank() {
			list = append(list, s)
		}
	}
	return list
}

// syncSegs syncs the log's segments. The caller holds io, so there are no concurrent writes.
func (l *Log) syncSegs() error {
	l.mu.Lock()
	list := l.unsyncedSegs()
	named := true
	for _, seg := range list {
		named = named && seg.Named
	}
	l.mu.Unlock()
	for _, seg := range list {
		if err := l.s.syncSeg(seg); err != nil {
			return l.unlessDeleted(err)
		}
	}
	if !named {
		if err := l.s.syncDir(shardOf(l.id)); err != nil {
			return l.unlessDeleted(err)
		}
	}
	l.mu.Lock()
	for _, seg := range list { // in one critical section, because recoveryLSN reads all of them
		seg.Named, seg.Synced, seg.SyncedPages = true, seg.End, seg.Index.Pages
	}
	l.mu.Unlock()
	return nil
}

func (s *Store) syncSeg(seg *segment.Segment) error {
	if s.opts.NoSync {
		return nil
	}
	return s.failOnSyncError(seg.Sync(s.segFiles))
}

func (s *Store) syncDir(shard int) error { return s.syncDirAt(s.shard(shard)) }

func (s *Store) syncDirAt(dir string) error {
	if s.opts.NoSync {
		return nil
	}
	return s.failOnSyncError(vfs.SyncFailed(dir, s.opts.FS.SyncDir(dir)))
}

// dropSegs removes the segments that end at or below the offset before. The caller holds l.io and l.mu.
func (l *Log) dropSegs(before int64) (segments int, bytes int64) {
	for len(l.segs) > 0 && l.segs[0].End.Next <= before && !l.segs[0].Blank() {
		seg := l.segs[0]
		l.emptyBase = seg.End.Next
		l.segs = slices.Delete(l.segs, 0, 1)
		l.s.trash(seg.Name, seg.Index.Name)
		segments++
		bytes += seg.End.Pos
	}
	return segments, bytes
}

// find returns a copy (a view) of the metadata of the first segment that ends after offset. The caller holds l.mu.
func (l *Log) find(offset int64) (segment.Segment, bool) {
	i, _ := slices.BinarySearchFunc(l.segs, offset, func(s *segment.Segment, offset int64) int {
		if s.End.Next <= offset {
			return -1
		}
		return 1
	})
	if i == len(l.segs) {
		return segment.Segment{}, false
	}
	return *l.segs[i], true
}

// liveSegment returns the segment that view is a copy of, or nil if the log dropped it. The caller holds l.mu.
func (l *Log) liveSegment(view *segment.Segment) *segment.Segment {
	i, _ := slices.BinarySearchFunc(l.segs, view.Base, func(s *segment.Segment, base int64) int {
		return cmp.Compare(s.Base, base)
	})
	for ; i < len(l.segs) && l.segs[i].Base == view.Base; i++ { // an empty segment can share its base with another
		if l.segs[i].Name == view.Name {
			return l.segs[i]
		}
	}
	return nil
}

// cutPoint is the position at which a truncation cuts a segment.
type cutPoint struct {
	seg   *segment.Segment
	at    segment.Mark
	index segment.Index // index of the part that remains
}

// planCut finds the point at which a truncation to offset to cuts the segments, or nil if it leaves them
// unchanged. It does all the I/O that cutSegs needs. The caller holds l.io.
func (l *Log) planCut(to int64) (*cutPoint, error) {
	l.mu.Lock()
	view, ok := l.find(to)
	if !ok {
		l.mu.Unlock()
		return nil, nil
	}
	c := &cutPoint{seg: l.liveSegment(&view), at: segment.Start(view.Base)}
	l.mu.Unlock()
	if to <= view.Base {
		return c, nil
	}
	if err := l.ensureIndex(c.seg); err != nil {
		return nil, err
	}
	seek := func() (segment.Mark, error) {
		l.mu.Lock()
		view := *c.seg // a survey may update the segment
		l.mu.Unlock()
		return view.Seek(l.s.segFiles, to)
	}
	from, err := seek()
	if errors.Is(err, segment.ErrIndex) {
		if err = l.reindex(c.seg); err == nil {
			from, err = seek()
		}
	}
	if err != nil {
		return nil, err
	}
	c.at, err = c.seg.Walk(l.s.segFiles, from, func(_ segment.Mark, h *record.Header, _ []byte) error {
		if h.NextOffset() > to {
			to = min(to, h.BaseOffset)
			return errFound
		}
		return nil
	})
	if err != nil && !errors.Is(err, errFound) {
		return nil, l.reportCorrupt(c.seg, err)
	}
	c.at.Next = to // the previous batch may end below this offset, if compaction has removed records
	if to == view.Base {
		return c, nil
	}
	l.mu.Lock()
	sealed := *c.seg // copied under mu, because a checkpoint may update the segment
	l.mu.Unlock()
	sealed.Sealed = true
	c.index, err = sealed.Build(l.s.segFiles, l.s.path(l.newName(view.Base, indexExt)), c.at.Pos)
	return c, err
}

// errFound stops a walk or scan early.
var errFound = errors.New("found")

// cutSegs drops everything after the cut point. It seals the segment that it cuts, so that the
// discarded bytes are never overwritten. Recovery may still have to read those bytes, when it replays
// the journal frame that recorded their write. The caller holds l.io and l.mu.
func (l *Log) cutSegs(c *cutPoint) {
	if c == nil {
		return
	}
	i := slices.Index(l.segs, c.seg)
	if i < 0 {
		return
	}
	keep := i
	if c.at.Next > c.seg.Base { // the segment keeps some offsets, even if compaction has removed their records
		keep = i + 1
		l.s.trash(c.seg.Index.Name)
		c.seg.End, c.seg.Index, c.seg.Sealed = c.at, c.index, true
		c.seg.Damaged = slices.DeleteFunc(slices.Clone(c.seg.Damaged), func(d segment.Damage) bool { return d.To.Pos > c.at.Pos })
		if c.seg.Known.Pos >= c.at.Pos { // with equal byte positions, the offsets can still differ after compaction
			c.seg.Known = c.at
		}
		if c.seg.Synced.Pos >= c.at.Pos {
			c.seg.Synced, c.seg.SyncedPages = c.at, c.index.Pages
		} else {
			c.seg.SyncedPages = 0 // the index pages may cover unsynced batches
		}
	} else if i == 0 {
		l.emptyBase = c.seg.Base
	}
	for _, s := range l.segs[keep:] {
		l.s.trash(s.Name, s.Index.Name)
	}
	l.segs = slices.Delete(l.segs, keep, len(l.segs))
}
