package plog

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/storage/journal"
	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/storage/segment"
)

// recovery rebuilds the logs from the checkpoint and then replays the journal. Unreadable data in the
// last commit cycle is a harmless torn write. In an earlier cycle it is corruption. Which cycle is the
// last is known only after the replay, so recovery decides then.
type recovery struct {
	s               *Store
	c               *checkpoint
	logs            map[logKey]*recoveringLog
	files           map[string]int64 // size of each log file, by path
	states          map[logKey][]stateRef
	wasCorrupt      map[logKey]bool // for each deleted log, whether it was corrupt
	tmpFiles        []string        // temporary files that writeFile left behind
	needsCheckpoint bool            // Open must write a checkpoint after recovery
}

// logKey identifies one incarnation of a log.
type logKey struct {
	id          ID
	incarnation uint32
}

// recoveringLog is a log with the state that only recovery needs.
type recoveringLog struct {
	*Log
	lsn    uint64 // the checkpoint already reflects this log's journal frames below this sequence number
	broken error
	// deleting is set if the log was being deleted when the checkpoint was written.
	deleting bool
	// badExtent is set if the journal records a direct write to a segment, but the written range is unreadable.
	// In the last commit cycle, this means that a crash interrupted the write. Otherwise the log is corrupt.
	badExtent      error
	badExtentCycle uint64
	unapplied      []journal.Frame // that extent, and the later extents of its cycle
	tolerant       bool            // the extents are known to be durable, so an unreadable batch is damage
	applied        []appliedExtent // the directly written ranges that were replayed for the commit cycle appliedCycle
	appliedCycle   uint64
}

// appliedExtent is a directly written range that recovery has added to seg. It runs from the position from to seg.End.
type appliedExtent struct {
	seg  *segment.Segment
	from segment.Mark
}

func newRecovery(s *Store, c *checkpoint) *recovery {
	r := &recovery{
		s: s, wasCorrupt: map[logKey]bool{}, c: c, logs: map[logKey]*recoveringLog{},
		files: map[string]int64{}, states: map[logKey][]stateRef{},
	}
	s.seq = c.Seq
	exact := c.version() >= purgedVersion
	s.PersistPurgedOffsets(exact)
	s.lastFileNumber.Store(c.Files)
	s.clock.storeTime.Store(c.Clock)
	s.clock.read()
	for i := range c.Logs {
		if !exact {
			c.Logs[i].estimatePurged()
		}
		r.load(&c.Logs[i])
	}
	return r
}

// load creates a log from its checkpoint entry.
func (r *recovery) load(e *logEntry) {
	l := &recoveringLog{Log: newLog(r.s, e.ID, e.Incarnation), lsn: e.LSN}
	l.emptyBase, l.cleaned, l.erased, l.epochs = e.Empty, e.Cleaned, e.Erased, e.Epochs
	l.SetHighWatermark(e.HW)
	l.purged.Store(e.Purged)
	for i := range e.Segs {
		x := &e.Segs[i]
		l.segs = append(l.segs, &segment.Segment{
			Header: l.header(x.Base, x.Number), Name: l.file(x.Base, x.Number, segmentExt),
			End: x.End, Synced: x.End, Known: x.End, SyncedPages: x.Pages, Named: true, Sealed: x.Sealed, Sparse: x.Sparse,
			CleanedAt: x.Cleaned, Tombstones: x.Tombstones, Created: x.Created, Scrubbed: x.Scrubbed,
			Late: x.Late, Aborts: x.Aborts, SourceGaps: x.SourceGaps, OnlyHoles: x.OnlyHoles, Suspect: x.Scrubbed == needsSurvey,
			Index: segment.Index{Name: l.file(x.Base, x.Index, indexExt), Pages: x.Pages},
		})
	}
	l.hasAborts = slices.ContainsFunc(l.segs, func(s *segment.Segment) bool { return s.Aborts })
	l.start.Store(e.Start)
	l.end.Store(l.written())
	l.replayedFrom, l.aborts.from = l.written(), l.written()
	switch e.Broken {
	case "":
	case deletedText, deletedCorruptText:
		l.deleting, l.broken = true, ErrDeleted
		if l.wasCorrupt = e.Broken == deletedCorruptText; l.wasCorrupt {
			l.broken = ErrCorrupt
		}
	default:
		l.broken = fmt.Errorf("%w: %s", ErrCorrupt, strings.TrimPrefix(e.Broken, ErrCorrupt.Error()+": "))
	}
	r.logs[logKey{e.ID, e.Incarnation}] = l
}

func (l *Log) header(base int64, number uint64) segment.Header {
	return segment.Header{
		Topic: l.id.Topic, Partition: l.id.Partition, Incarnation: l.incarnation, Base: base, Number: number,
	}
}

func (l *Log) file(base int64, number uint64, ext string) string {
	return l.s.path(fileName{id: l.id, incarnation: l.incarnation, base: base, number: number, ext: ext})
}

// list scans the log directories and assigns the snapshot files to their logs.
func (r *recovery) list() error {
	for n := range shards {
		dir := r.s.shard(n)
		infos, err := r.s.opts.FS.ReadDir(dir)
		if err != nil {
			return fmt.Errorf("%w: %w", ErrCorrupt, err)
		}
		for _, info := range infos {
			name := path.Join(dir, info.Name)
			if stem, found := strings.CutSuffix(info.Name, ".tmp"); found {
				if _, ok := parseName(stem); ok {
					r.tmpFiles = append(r.tmpFiles, name)
				}
				continue
			}
			f, ok := parseName(info.Name)
			if !ok || shardOf(f.id) != n {
				continue // not a file of this store
			}
			r.files[name] = info.Size
			r.s.lastFileNumber.Store(max(r.s.lastFileNumber.Load(), f.number))
			if f.ext == stateExt {
				key := logKey{f.id, f.incarnation}
				r.states[key] = append(r.states[key], stateRef{offset: f.base, number: f.number})
			}
		}
	}
	for key, states := range r.states {
		slices.SortFunc(states, func(a, b stateRef) int { return cmp.Compare(a.number, b.number) })
		if l := r.logs[key]; l != nil {
			l.states = states
		}
	}
	return nil
}

func (r *recovery) replay(f *journal.Frame) error {
	if f.Kind == journal.Confirm {
		return nil
	}
	key := logKey{ID{Topic: f.Topic, Partition: f.Partition}, f.Incarnation}
	l := r.logs[key]
	if l == nil {
		if f.LSN < r.c.LSN {
			return nil // the log was deleted before the checkpoint
		}
		l = &recoveringLog{Log: newLog(r.s, key.id, key.incarnation)}
		l.states = r.states[key]
		r.logs[key] = l
	}
	if f.LSN < l.lsn {
		return nil
	}
	if f.Kind == journal.Delete {
		r.remove(l)
		return nil
	}
	if l.badExtent != nil && f.Cycle > l.badExtentCycle {
		if err := r.replayDamaged(l); err != nil {
			return err
		}
	}
	if l.broken != nil {
		return nil
	}
	switch f.Kind {
	case journal.Data:
		l.broken = l.replayData(f)
	case journal.Extent:
		return r.replayExtent(l, f)
	default:
		return l.replayOp(f)
	}
	return nil
}

func (r *recovery) remove(l *recoveringLog) {
	if l.broken != nil && !errors.Is(l.broken, ErrDeleted) {
		l.unusable = l.broken
	}
	l.Log.remove()
	r.wasCorrupt[logKey{l.id, l.incarnation}] = l.wasCorrupt
	delete(r.logs, logKey{l.id, l.incarnation})
}

func (l *recoveringLog) replayData(f *journal.Frame) error {
	h, err := record.ParseHeader(f.Payload)
	switch end := l.end.Load(); {
	case err != nil || h.Size() != len(f.Payload) || h.NextOffset() <= h.BaseOffset:
		return corrupt(l.id, "journal", "the frame with LSN %d holds no batch: %v", f.LSN, err)
	case h.BaseOffset != end:
		return corrupt(l.id, "journal", "the frame with LSN %d has offset %d, but the log ends at %d",
			f.LSN, h.BaseOffset, end)
	}
	l.push(bytes.Clone(f.Payload), &h)
	if h.MaxTimestamp > 0 { // use the timestamp as the arrival time, or every crash would reset the batch's age
		l.pendingSince = min(l.pendingSince, h.MaxTimestamp)
	}
	q := l.tail.batches()
	q[len(q)-1].lsn = f.LSN
	return nil
}

func (l *recoveringLog) replayOp(f *journal.Frame) error {
	if len(f.Payload) != 8 {
		return corrupt(l.id, "journal", "the frame with LSN %d is malformed", f.LSN)
	}
	arg := int64(binary.LittleEndian.Uint64(f.Payload))
	switch f.Kind {
	case journal.Trim: // old segments are dropped only after the replay, as later frames may still extend them
		if arg > l.start.Load() {
			l.start.Store(arg)
			l.epochs.trim(arg)
		}
	case journal.Truncate:
		if arg < l.end.Load() {
			c, err := l.planCut(arg)
			if view, ok := l.find(arg); ok && errors.Is(err, ErrCorrupt) { // the truncation may have passed known damage
				_, err = l.survey(&view, l.gen, func(int64) error { return nil })
				if err == nil {
					l.liveSegment(&view).Suspect = true
					c, err = l.planCut(arg)
				}
			}
			if errors.Is(err, fs.ErrNotExist) {
				err = corrupt(l.id, "a segment", "%v", err)
			}
			if errors.Is(err, ErrCorrupt) {
				l.broken = err
				return nil
			}
			if err != nil { // an I/O error does not prove that the log is corrupt
				return l.wrap("truncate", err)
			}
			l.cutTo(arg, c)
		}
	case journal.Reset:
		l.resetTo(arg)
	} // no snapshots to remove here: Truncate and Reset remove them before they write their journal frame
	l.replayedFrom = min(l.replayedFrom, l.end.Load())
	return nil
}

// replayExtent replays an extent, the journal frame that records a range written directly to a segment. If
// the batches in that range are missing or corrupt, it records the error in l.badExtent instead.
func (r *recovery) replayExtent(l *recoveringLog, f *journal.Frame) error {
	x, index, err := decodeExtent(f.Payload)
	if err != nil {
		return corrupt(l.id, "journal", "the frame with LSN %d: %v", f.LSN, err)
	}
	if l.badExtent != nil {
		l.postpone(f)
		return nil // an earlier direct write of this commit cycle was incomplete, so skip the later ones
	}
	r.s.lastFileNumber.Store(max(r.s.lastFileNumber.Load(), x.Number, index))
	if l.hasExtent(&x) {
		return nil
	}
	var from segment.Mark
	seg, err := l.segmentFor(&x, index)
	if err == nil {
		from = seg.End
		err = r.verify(l, seg, &x)
	}
	if err != nil {
		if !errors.Is(err, segment.ErrCorrupt) && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		l.badExtent = corrupt(l.id, l.file(x.Base, x.Number, segmentExt), "%v", err)
		l.badExtentCycle = f.Cycle
		l.postpone(f)
		return nil
	}
	if l.appliedCycle != f.Cycle {
		l.applied, l.appliedCycle = nil, f.Cycle
	}
	l.applied = append(l.applied, appliedExtent{seg: seg, from: from})
	return nil
}

func (l *recoveringLog) postpone(f *journal.Frame) {
	l.unapplied = append(l.unapplied, journal.Frame{LSN: f.LSN, Cycle: f.Cycle, Payload: bytes.Clone(f.Payload)})
}

// replayDamaged applies the extents of l.badExtent once a later cycle proves that they were durable. Their unreadable
// batches are then damage, which Options.OnCorrupt can have repaired. Any other fault makes the log corrupt.
func (r *recovery) replayDamaged(l *recoveringLog) error {
	if frames := l.unapplied; l.broken == nil && r.s.opts.OnCorrupt != nil {
		l.badExtent, l.unapplied, l.tolerant = nil, nil, true
		for i := range frames {
			if err := r.replayExtent(l, &frames[i]); err != nil {
				return err
			}
		}
		l.tolerant, r.needsCheckpoint = false, true
	}
	l.broken = cmp.Or(l.broken, l.badExtent)
	return nil
}

// hasExtent reports whether the log's segments already include the whole directly written range x. That
// happens if the checkpoint was taken during that write.
func (l *recoveringLog) hasExtent(x *extent) bool {
	for _, seg := range l.segs {
		if seg.Number == x.Number {
			return seg.End.Pos >= x.To.Pos
		}
	}
	return false
}

// segmentFor returns the segment that the directly written range x extends, or a new one that is not in l.segs yet.
func (l *recoveringLog) segmentFor(x *extent, index uint64) (*segment.Segment, error) {
	if n := len(l.segs); n > 0 && l.segs[n-1].Number == x.Number {
		// The checkpoint may already cover the beginning of the extent.
		if seg := l.segs[n-1]; x.From.Pos <= seg.End.Pos && seg.End.Pos <= x.To.Pos {
			return seg, nil
		}
		return nil, fmt.Errorf("%w: the extent has bytes %d to %d, the segment ends at %d",
			segment.ErrCorrupt, x.From.Pos, x.To.Pos, l.segs[n-1].End.Pos)
	}
	if x.Base > l.written() && x.Base <= l.start.Load() {
		// Everything below the extent was trimmed, and its segments were dropped.
		l.dropSegs(x.Base)
		l.s.releaseTailCost(l.tail.dropBelow(x.Base))
		l.emptyBase = x.Base
		l.end.Store(max(l.end.Load(), x.Base))
	}
	if x.From != segment.Start(x.Base) || x.Base != l.written() {
		return nil, fmt.Errorf("%w: the extent starts a segment at offset %d, the log is written up to %d",
			segment.ErrCorrupt, x.Base, l.written())
	}
	return &segment.Segment{
		Header: l.header(x.Base, x.Number), Name: l.file(x.Base, x.Number, segmentExt),
		End: x.From, Synced: x.From, Created: x.Created,
		Index: segment.Index{Name: l.file(x.Base, index, indexExt)},
	}, nil
}

// verify checks the batches in the directly written range x and, if they are valid, adds them to the log.
func (r *recovery) verify(l *recoveringLog, seg *segment.Segment, x *extent) error {
	extended := *seg
	extended.End, extended.Suspect, extended.Damaged = x.To, false, nil // a read error must not pass for a torn write
	if err := extended.Check(r.s.segFiles); err != nil {
		return err
	}
	var found epochs
	var purged int64
	var differs error
	m := seg.End
	damaged, err := extended.Survey(r.s.segFiles, seg.End, func(at segment.Mark, h *record.Header, b []byte) error {
		m = segment.Mark{Pos: at.Pos + int64(len(b)), Next: h.NextOffset(), MaxTs: max(at.MaxTs, h.MaxTimestamp)}
		found.add(h.LeaderEpoch, at.Next)
		if h.CompactionGaps() {
			purged = h.NextOffset()
		}
		_, aborts := abortedBy(h, b)
		extended.Aborts = extended.Aborts || aborts
		extended.NoteGaps(at.Pos == segment.HeaderBytes, h.SourceGaps(), h.Count == 0)
		differs = cmp.Or(differs, l.checkJournaled(at, b))
		return nil
	})
	switch {
	case err != nil || differs != nil:
		return cmp.Or(err, differs)
	case len(damaged) > 0 && l.tolerant:
		seg.Suspect, extended.OnlyHoles = true, false
		extended.Aborts = extended.Aborts || slices.ContainsFunc(damaged, func(d segment.Damage) bool { return damageOf(d).MayHaveMarkers() })
		r.s.reportCorruption(l.id, l.damageError(seg, damaged...))
		found = found.withDamaged(damaged)
	case len(damaged) > 0:
		return fmt.Errorf("%w: no batch at byte %d", segment.ErrCorrupt, damaged[0].From.Pos)
	case m != x.To:
		return fmt.Errorf("%w: the extent ends at %+v, the batches at %+v", segment.ErrCorrupt, x.To, m)
	}
	l.notePurged(purged)
	for _, e := range found {
		l.epochs.add(e.epoch, e.start)
	}
	if n := len(l.segs); n == 0 || l.segs[n-1] != seg {
		if n > 0 {
			l.segs[n-1].Sealed = true
		}
		l.segs = append(l.segs, seg)
	}
	r.files[seg.Name] = max(r.files[seg.Name], x.To.Pos)
	seg.End, seg.Synced, seg.Known, seg.Named, seg.Sealed = x.To, x.To, x.To, true, x.Sealed
	seg.Index.Ready, seg.Index.Rest, seg.Aborts = false, nil, extended.Aborts
	seg.SourceGaps, seg.OnlyHoles = extended.SourceGaps, extended.OnlyHoles
	l.hasAborts = l.hasAborts || seg.Aborts
	l.aborts.storedBelow(x.To.Next)
	seg.SyncedPages = seg.Index.Pages
	l.end.Store(max(l.end.Load(), x.To.Next))
	l.s.releaseTailCost(l.tail.dropBelow(x.To.Next)) // the in-memory batches must not have a gap before the end
	l.recount()
	return nil
}

// finish completes the recovery of each log and installs the logs in the store.
func (r *recovery) finish(rec journal.Recovered) error {
	r.s.lsn = rec.NextLSN
	r.s.journaled.Store(rec.NextLSN)
	// Damage can cut off frames that the checkpoint covers. The next replay must not skip the frames that get their numbers.
	r.needsCheckpoint = r.needsCheckpoint || r.c.LSN > rec.NextLSN ||
		slices.ContainsFunc(r.c.Logs, func(e logEntry) bool { return e.LSN > rec.NextLSN })
	for _, key := range r.sortedKeys() {
		if l := r.logs[key]; l.deleting {
			r.remove(l)
			r.needsCheckpoint = true // must record the deletion before the log can be re-created
			continue
		}
		if err := r.finishLog(r.logs[key], rec); err != nil {
			return err
		}
	}
	if err := r.dropLeftStates(); err != nil {
		return err
	}
	r.install()
	r.sweep()
	return nil
}

// dropLeftStates removes the snapshots that an interrupted deletion or reset left behind,
// before new records can reuse their offsets.
func (r *recovery) dropLeftStates() error {
	for _, key := range slices.SortedFunc(maps.Keys(r.states), compareLogKeys) {
		if r.logs[key] != nil || r.wasCorrupt[key] {
			continue
		}
		if err := newLog(r.s, key.id, key.incarnation).removeStates(r.states[key]); err != nil {
			return err
		}
	}
	for _, key := range r.sortedKeys() {
		if l := r.logs[key]; l.unusable == nil && l.end.Load() == 0 && len(l.states) > 0 {
			if err := l.dropStates(-1); err != nil {
				return err
			}
		}
	}
	return nil
}

// finishLog completes the recovery of one log, or marks it as corrupt.
func (r *recovery) finishLog(l *recoveringLog, rec journal.Recovered) error {
	if l.badExtent != nil && (l.badExtentCycle != rec.LastCycle || rec.Confirmed) {
		if err := r.replayDamaged(l); err != nil {
			return err
		}
	}
	if l.broken == nil {
		l.dropSegs(min(l.start.Load(), l.end.Load()))
		l.broken = r.checkSegments(l)
	}
	if l.broken != nil {
		if r.s.opts.OnCorrupt == nil {
			return l.broken
		}
		r.s.releaseTailCost(l.tail.cut(-1))
		r.s.unwritten.Add(-l.pending)
		l.pending, l.tail, l.unusable = 0, tail{}, l.broken
		r.needsCheckpoint = true
		r.s.reportCorruption(l.id, l.broken)
		return nil
	}
	if l.appliedCycle == rec.LastCycle {
		r.s.lastCycleDirect.Store(r.s.lastCycleDirect.Load() || len(l.applied) > 0)
		// The direct writes of the last commit cycle may be only in the page cache, if their sync failed.
		// They count as durable from now on, so write and sync them again.
		for _, a := range l.applied {
			if err := errors.Join(r.rewriteExtent(a), r.s.syncDir(shardOf(l.id))); err != nil {
				return err
			}
		}
	}
	end := l.end.Load()
	l.start.Store(min(l.start.Load(), end)) // a trim may have moved the start past batches that the crash lost
	l.flushed.Store(end)
	if len(l.epochs) > 0 && l.epochs[0].epoch == 0 && len(l.segs) > 0 && l.segs[0].Suspect { // damage may have hidden the log's first batches
		l.epochs[0].start = min(l.epochs[0].start, max(l.start.Load(), l.segs[0].Base))
	}
	l.taken, l.staged = end, 0
	l.markStale()
	l.stateDirDirty = true // the previous process may have removed snapshots without a sync
	if l.badExtent != nil {
		// A crash interrupted the last direct write. That is harmless only in the last commit cycle: once more
		// cycles follow, another recovery would report it as corruption. So sync the log, and request a
		// checkpoint that makes replay start after that write.
		r.needsCheckpoint = true
		err := l.flushAndSync()
		if isDiskFull(err) { // the committer retries; the log is readable meanwhile
			r.s.torn, r.s.needsCheckpoint, err = append(r.s.torn, l.Log), true, nil
		}
		return err
	}
	return nil
}

// flushAndSync writes all of the log's journaled batches to segments and syncs them. The caller holds l.io.
func (l *Log) flushAndSync() error {
	if err := l.flush(l.flushed.Load(), 0); err != nil {
		return err
	}
	return l.syncSegs()
}

// rewriteExtent writes the bytes of a directly written range again and syncs them.
func (r *recovery) rewriteExtent(a appliedExtent) error {
	if r.s.opts.NoSync {
		return nil
	}
	if err := a.seg.Renew(r.s.segFiles, a.from); err != nil {
		return fmt.Errorf("rewrite the last cycle: %s: %w", a.seg.Name, err)
	}
	return nil
}

// checkSegments returns ErrCorrupt if a segment's file is missing or too short.
func (r *recovery) checkSegments(l *recoveringLog) error {
	for _, seg := range l.segs {
		size, ok := r.files[seg.Name]
		switch {
		case !ok:
			return corrupt(l.id, seg.Name, "the segment is missing")
		case size < seg.Synced.Pos:
			return corrupt(l.id, seg.Name, "the segment has %d bytes, %d were durable", size, seg.Synced.Pos)
		}
	}
	return nil
}

func (r *recovery) sortedKeys() []logKey {
	return slices.SortedFunc(maps.Keys(r.logs), compareLogKeys)
}

func compareLogKeys(a, b logKey) int {
	return cmp.Or(compareIDs(a.id, b.id), cmp.Compare(a.incarnation, b.incarnation))
}

// install adds the newest incarnation of each log to the store and queues the deletion of older ones.
func (r *recovery) install() {
	for _, key := range r.sortedKeys() {
		l := r.logs[key]
		if n := l.tail.bytesFrom(-1); n > 0 {
			price := cost(int(n), len(l.tail.batches()))
			r.s.cachedQueue.push(cachedRef{log: l.Log, upto: l.end.Load(), cost: price})
		}
		other := r.s.logs[key.id]
		switch {
		case other == nil:
			r.s.logs[key.id] = l.Log
			continue
		case other.incarnation > key.incarnation:
			other = l.Log
		default:
			r.s.logs[key.id] = l.Log
		}
		r.s.replaced[other] = struct{}{}
		r.s.ops = append(r.s.ops, r.s.deletion(other))
	}
	if len(r.s.ops) > 0 {
		r.s.wake()
	}
}

// sweep schedules the removal of leftover files that no log references. Until the next checkpoint, another
// recovery could still need them, so they are removed only after it. A corrupt log keeps its files.
func (r *recovery) sweep() {
	known := map[string]bool{}
	broken := map[logKey]bool{}
	for key, l := range r.logs {
		broken[key] = l.unusable != nil
		for _, seg := range l.segs {
			known[seg.Name], known[seg.Index.Name] = true, true
		}
		for _, ref := range l.states {
			known[l.s.path(l.stateName(ref))] = true
		}
	}
	_, toQuarantine := r.s.takeTrash() // drop the list of files to remove; the loop below rebuilds it
	r.s.quarantine(toQuarantine...)
	r.s.trashDone()
	for _, x := range toQuarantine {
		broken[x] = true
	}
	for _, name := range append(slices.Sorted(maps.Keys(r.files)), r.tmpFiles...) {
		f, ok := parseName(path.Base(name))
		if !ok || !known[name] && !broken[logKey{f.id, f.incarnation}] {
			r.s.trash(name)
		}
	}
}
