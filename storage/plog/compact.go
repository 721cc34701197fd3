package plog

import (
	"context"
	"errors"
	"math"
	"slices"

	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/storage/segment"
)

// Compaction keeps only the last record of each key. It works on the sealed segments below both the high
// watermark and the last stable offset. A pass first maps each newly written key to its last offset, for
// as many keys as fit in memory. It then rewrites the segments up to the last mapped offset, without the
// superseded records. Offsets do not change. Control batches and records without a key are kept.
//
// Records of aborted transactions are removed, and records of committed ones become non-transactional.
// Transaction markers are then no longer needed, so they expire like tombstones.
//
// Tombstones and markers in the last readable batch do not expire until another batch follows. Many Kafka clients
// advance only when they receive a record, so without that batch they would never reach the end of the log.
//
// New segments are durable before they replace the old ones, and the old files are kept
// until a checkpoint lists the new ones. So a crash leaves one complete set or the other.

// compactAll compacts the logs that are due. Compaction works only on segments, but on a quiet node overdue
// records may still be only in the journal. compactAll then first writes a checkpoint, which moves them.
func (s *Store) compactAll(ctx context.Context, now int64) error {
	if slices.ContainsFunc(s.allLogs(), func(l *Log) bool { return l.compactionOverdue(now) }) {
		if err := s.Checkpoint(ctx); err != nil {
			return err
		}
	}
	return s.eachClaimed(ctx, func(l *Log) error {
		if err := l.sealByAge(now); err != nil {
			return s.failOnWriteError(err)
		}
		l.rewriteMu.Lock()
		defer l.rewriteMu.Unlock()
		l.compacting.Store(true)
		defer l.compacting.Store(false)
		for {
			c := l.planCompaction(now)
			if c == nil {
				return nil
			}
			done, err := c.pass(ctx)
			if err != nil {
				return l.wrap("compact", err)
			}
			if done {
				return nil
			}
		}
	})
}

// compactionOverdue reports whether the log has data that has reached
// Config.MaxCompactionLag but cannot be compacted until a checkpoint covers it.
func (l *Log) compactionOverdue(now int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.claimed || l.unusable != nil || !l.cfg.Compact || l.cfg.MaxCompactionLag <= 0 {
		return false
	}
	due := now - l.cfg.MaxCompactionLag.Milliseconds()
	return l.pending > 0 && l.pendingSince <= due || slices.ContainsFunc(l.segs, func(seg *segment.Segment) bool {
		return seg.Known != seg.End && seg.Created <= due
	})
}

// compaction is the state of one compaction pass over a log.
type compaction struct {
	l         *Log
	cfg       Config
	now       int64
	gen       uint64
	start     int64
	end       int64             // the log's end offset
	hw        int64             // the lower of the high watermark and the last stable offset
	purge     int64             // tombstones and markers may be removed only below this offset
	sparedSeg uint64            // copy of Log.sparedSeg, a segment whose tombstones must stay because they end the log
	segs      []segment.Segment // copies of the metadata of the segments that may be rewritten
	from      int64             // first offset that is not compacted yet
	aborts    abortIndex        // aborted transactions that overlap the segment being read
	keys      keyMap
	upto      int64 // keys covers the offsets [from, upto)
	// before and after are the total sizes of the rewritten segments, in bytes.
	before, after int64
	garbage       int64 // bytes of replaced segment files that stay on disk until the next checkpoint
}

// errTruncated stops a compaction pass or a Stream whose log was truncated or deleted concurrently.
var errTruncated = errors.New("the log was truncated")

// Settle sets the offset below which the records of a provisional log are final. It is 0 when the log is opened.
func (l *Log) Settle(offset int64) { l.settled.Store(offset) }

// SettledEnd returns the offset below which committed records are final.
func (l *Log) SettledEnd() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.cfg.Provisional {
		return l.settled.Load()
	}
	return math.MaxInt64
}

// planCompaction returns the next compaction pass for the log, or nil if none is due.
func (l *Log) planCompaction(now int64) *compaction {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.cfg.Compact || l.unusable != nil {
		return nil
	}
	c := &compaction{
		l: l, cfg: l.cfg, now: now, gen: l.gen, start: l.start.Load(), end: l.end.Load(), hw: min(l.hw.Load(), l.stable.Load()),
		from: max(l.cleaned, l.start.Load()), purge: l.purgeLimit.Load(), sparedSeg: l.sparedSeg,
	}
	if l.purgePauses.Load() > 0 {
		c.purge = 0
	}
	young := now - l.cfg.MinCompactionLag.Milliseconds()
	var clean, dirty int64
	overdue := false
	for _, seg := range l.segs {
		if !seg.Sealed || seg.Synced != seg.End || seg.Known != seg.End || seg.End.Next > c.hw {
			break
		}
		if l.cfg.Provisional && seg.End.Next > l.settled.Load() {
			break
		}
		if l.cfg.MinCompactionLag > 0 && seg.End.Next > l.cleaned && newestTime(seg) > young {
			break
		}
		c.segs = append(c.segs, *seg)
		if seg.End.Next <= l.cleaned {
			clean += seg.End.Pos
		} else {
			dirty += seg.End.Pos
			// The segment's creation time stands for the arrival of its oldest record.
			overdue = overdue || l.cfg.MaxCompactionLag > 0 && now-seg.Created >= l.cfg.MaxCompactionLag.Milliseconds()
		}
		overdue = overdue || c.expired(seg)
	}
	ratio := l.cfg.MinDirtyRatio
	if ratio <= 0 {
		ratio = 0.5
	}
	if len(c.segs) == 0 || !overdue && (dirty == 0 || float64(dirty) < ratio*float64(clean+dirty)) {
		return nil
	}
	return c
}

// expired reports whether a segment's tombstones and markers may be removed now.
func (c *compaction) expired(seg *segment.Segment) bool {
	if seg.Number == c.sparedSeg && c.isLast(seg.End.Next) {
		return false // the segment's only tombstones are in the log's last batch, which is always kept
	}
	return seg.Tombstones && seg.CleanedAt > 0 && seg.End.Next <= c.purge &&
		c.now-seg.CleanedAt >= c.cfg.DeleteRetention.Milliseconds()
}

// isLast reports whether the batch that ends at offset next is the last one that consumers can read.
func (c *compaction) isLast(next int64) bool { return next == min(c.end, c.hw) }

// pass runs one compaction pass. done is false if not all keys fit in memory, so that another pass is needed.
func (c *compaction) pass(ctx context.Context) (done bool, err error) {
	end := c.segs[len(c.segs)-1].End.Next
	err = c.mapKeys(ctx)
	for groups := c.groups(); err == nil && len(groups) > 0; groups = groups[1:] {
		err = c.rewrite(ctx, groups[0])
		if err == nil && c.garbage >= c.l.s.opts.garbageBytes { // a checkpoint frees the replaced files
			c.garbage = 0
			err = c.l.s.requestCheckpoint(ctx, request{})
		}
	}
	if errors.Is(err, errTruncated) {
		return true, nil
	}
	if err != nil {
		return false, err
	}
	l := c.l
	l.mu.Lock()
	same := l.gen == c.gen
	if same {
		l.cleaned = max(l.cleaned, c.upto)
	}
	l.mu.Unlock()
	if c.before > 0 {
		l.s.opts.Logger.Info("compacted", "log", l.id.String(), "upto", c.upto,
			"before_bytes", c.before, "after_bytes", c.after)
		if m := l.s.opts.Metrics.Compacted; m != nil {
			m(c.before, c.after)
		}
	}
	return !same || c.upto >= end, nil
}

// mapKeys fills c.keys from offset c.from on, up to Options.CompactionMemory. It always maps at least one batch.
func (c *compaction) mapKeys(ctx context.Context) error {
	c.keys, c.upto = keyMap{}, c.from
	var r record.Reader
	for i := range c.segs {
		view := &c.segs[i]
		if view.End.Next <= c.from {
			continue
		}
		if err := c.loadAborts(view); err != nil {
			return err
		}
		err := c.walk(ctx, view, func(h *record.Header, batch []byte) error {
			if h.NextOffset() <= c.from {
				return nil
			}
			if c.keys.bytes >= c.l.s.opts.CompactionMemory {
				return errFound
			}
			if !h.Control() && !c.aborts.aborted(h) {
				if err := c.keys.add(&r, batch); err != nil {
					return err
				}
			}
			c.upto = h.NextOffset()
			return nil
		})
		if errors.Is(err, errFound) {
			return nil
		}
		if err != nil {
			return err
		}
		c.upto = view.End.Next
	}
	return nil
}

func (c *compaction) loadAborts(view *segment.Segment) error {
	list, err := c.l.abortedIn(view.Base, view.End.Next)
	c.aborts = newAbortIndex(list)
	return err
}

// walk calls fn for each batch of a segment, limited to Options.MaintenanceRate. It ignores a read error
// if the segment was trimmed concurrently, and returns errTruncated if the log was truncated or deleted.
func (c *compaction) walk(ctx context.Context, view *segment.Segment, fn func(*record.Header, []byte) error) error {
	_, err := view.Walk(c.l.s.segFiles, segment.Start(view.Base),
		func(_ segment.Mark, h *record.Header, batch []byte) error {
			if err := c.l.s.throttle(ctx, int64(h.Size())); err != nil {
				return err
			}
			return fn(h, batch)
		})
	if err == nil || errors.Is(err, errFound) || ctx.Err() != nil || !c.l.viewInvalid(view, c.gen) {
		return c.l.reportCorrupt(view, err)
	}
	c.l.mu.Lock()
	defer c.l.mu.Unlock()
	if c.l.unusable != nil || c.l.gen != c.gen {
		return errTruncated
	}
	return nil
}

// keyMap maps each key to its last offset.
type keyMap struct {
	last  map[string]int64
	bytes int64 // approximate memory use
}

// keyOverhead is the approximate memory use of a map entry, in addition to the key's bytes.
const keyOverhead = 56

func (m *keyMap) add(r *record.Reader, batch []byte) error {
	if _, err := r.Reset(batch, maxDecompressed); err != nil {
		return err
	}
	if m.last == nil {
		m.last = map[string]int64{}
	}
	var rec record.Record
	for r.Next(&rec) {
		if rec.Key == nil {
			continue
		}
		n := len(m.last)
		m.last[string(rec.Key)] = rec.Offset
		if len(m.last) > n {
			m.bytes += int64(len(rec.Key)) + keyOverhead
		}
	}
	return r.Err()
}

// groups returns the segments to rewrite, in runs of adjacent ones that can be merged into one segment. A segment is
// rewritten if it may contain a key in c.keys, was never fully compacted, or has expired tombstones.
func (c *compaction) groups() [][]segment.Segment {
	var groups [][]segment.Segment
	size, limit := int64(0), c.cfg.segmentBytes()
	for i := range c.segs {
		seg := &c.segs[i]
		if !c.expired(seg) && (seg.Base >= c.upto || len(c.keys.last) == 0 && seg.CleanedAt > 0) {
			continue
		}
		if n := len(groups); n > 0 {
			last := groups[n-1]
			if last[len(last)-1].End.Next == seg.Base && size+seg.End.Pos <= limit &&
				seg.End.Next-last[0].Base < 1<<32 && c.sameExpiry(last, seg) {
				groups[n-1] = append(last, *seg)
				size += seg.End.Pos
				continue
			}
		}
		groups = append(groups, []segment.Segment{*seg})
		size = seg.End.Pos
	}
	return groups
}

// sameExpiry reports whether seg can be merged with the segments in group without changing when any tombstone expires.
func (c *compaction) sameExpiry(group []segment.Segment, seg *segment.Segment) bool {
	for i := range group {
		a, b := c.cleanedAt(&group[i]), c.cleanedAt(seg)
		if a != b && a >= 0 && b >= 0 {
			return false
		}
	}
	return true
}

// cleanedAt returns when the DeleteRetention period of a segment's tombstones began, in Unix milliseconds.
// It returns 0 if the segment was never fully compacted, and -1 for a compacted segment without tombstones.
func (c *compaction) cleanedAt(seg *segment.Segment) int64 {
	if seg.CleanedAt > 0 && !seg.Tombstones {
		return -1
	}
	return seg.CleanedAt
}

// rewrite replaces a group of segments with one segment that omits the superseded
// records. A single segment with nothing to remove is only read.
func (c *compaction) rewrite(ctx context.Context, group []segment.Segment) error {
	last := &group[len(group)-1]
	cleanedAt := int64(0)
	for i := range group {
		cleanedAt = max(cleanedAt, c.cleanedAt(&group[i]))
	}
	if cleanedAt == 0 && last.End.Next <= c.upto { // this pass compacts all records of the group
		cleanedAt = c.now
	}
	if len(group) == 1 {
		probe := rewriter{c: c, dryRun: true, dropTombstones: c.expired(last)}
		err := c.loadAborts(last)
		if err == nil {
			err = c.walk(ctx, last, probe.batch)
		}
		if err == nil {
			c.markCleaned(last, &probe, cleanedAt)
		}
		if !errors.Is(err, errFound) {
			return err
		}
	}
	w := rewriter{c: c, seg: c.l.newSegment(group[0].Base)}
	w.seg.Sparse, w.seg.CleanedAt = true, cleanedAt
	for i := range group {
		w.seg.Late = max(w.seg.Late, group[i].Late)
		w.dropTombstones = c.expired(&group[i])
		err := c.loadAborts(&group[i])
		if err == nil {
			err = c.walk(ctx, &group[i], w.batch)
		}
		if err != nil {
			w.abandon()
			return err
		}
	}
	if err := w.complete(last); err != nil {
		w.abandon()
		return c.l.s.failOnWriteError(err)
	}
	if !c.swap(group, &w) {
		w.abandon()
		return nil
	}
	for i := range group {
		c.before += group[i].End.Pos
		c.garbage += group[i].End.Pos
	}
	c.after += w.seg.End.Pos
	return nil
}

// markCleaned records that a segment was compacted without being rewritten.
func (c *compaction) markCleaned(view *segment.Segment, probe *rewriter, cleanedAt int64) {
	c.l.mu.Lock()
	defer c.l.mu.Unlock()
	if seg := c.l.liveSegment(view); seg != nil && c.l.gen == c.gen {
		seg.Tombstones, seg.CleanedAt = probe.tombstones, cleanedAt
		if probe.spared {
			c.l.sparedSeg = seg.Number
		}
	}
}

// swap replaces the segments in group with w's new segment. It returns false and changes nothing if
// all of them were trimmed, or if the log was truncated or deleted.
//
// If a trim has dropped only some of them, swap must still replace the rest. Their offsets count as
// compacted after this pass, so a superseded record left there could outlive the tombstone that deletes it.
func (c *compaction) swap(group []segment.Segment, w *rewriter) bool {
	l, seg := c.l, w.seg
	l.lockFiles()
	defer l.io.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	last := l.liveSegment(&group[len(group)-1])
	if l.unusable != nil || l.gen != c.gen || last == nil {
		return false
	}
	from := slices.IndexFunc(l.segs, func(s *segment.Segment) bool { return s.Base >= seg.Base })
	to := slices.Index(l.segs, last) + 1
	for _, old := range l.segs[from:to] {
		l.s.trash(old.Name, old.Index.Name)
	}
	l.notePurged(w.purged) // raise PurgedOffset before readers can see the new segment
	l.rewrites++
	l.s.wipes.removals.Add(1)
	if w.spared {
		l.sparedSeg = seg.Number
	}
	l.segs = slices.Replace(l.segs, from, to, seg)
	if w.repair != nil {
		l.noteRepair(seg, w.repair.from)
	} else {
		l.localPurged.Store(max(l.localPurged.Load(), w.purged))
	}
	// Drop the in-memory copies of these batches, which still contain the removed records.
	l.s.releaseTailCost(l.tail.dropBelow(seg.End.Next))
	return true
}

// CompactableEnd returns the offset below which a record may have made compaction remove an older one.
func (l *Log) CompactableEnd() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	end := l.cleaned
	for _, seg := range l.segs {
		if seg.Sealed {
			end = max(end, seg.End.Next)
		}
	}
	return end
}
