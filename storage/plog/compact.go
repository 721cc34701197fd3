package plog

import (
	"context"
	"errors"
	"slices"

	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/storage/segment"
)

// Compaction keeps the last record of each key among the sealed segments below
// the high watermark and the last stable offset. A pass maps the keys of what is new since the last one,
// as many as fit in memory, to their last offsets, and rewrites the segments up
// to there without the records that a later one supersedes. Offsets stay, and
// so do control batches and records without a key. Records of aborted transactions
// go, whatever their keys; those of committed ones become like all others, so that
// nothing needs their markers, which go as tombstones do.
//
// Tombstones and markers in the last readable batch do not expire until another
// batch follows. Many Kafka clients advance only by records, and could not reach the
// end of the log otherwise. Kafka gets the same by never cleaning the active segment.
//
// The new segments are complete and durable before the log lets go of the old
// ones, and the old files stay until a checkpoint lists the new: whichever of
// the two a crash leaves, the log reads the same.

// compactAll compacts the logs that want it. What has to be compacted now, on a
// quiet node, too, may still be in the journal.
func (s *Store) compactAll(ctx context.Context, now int64) error {
	if slices.ContainsFunc(s.snapshot(), func(l *Log) bool { return l.waits(now) }) {
		if err := s.Checkpoint(ctx); err != nil {
			return err
		}
	}
	return s.eachClaimed(ctx, func(l *Log) error {
		if err := l.sealByAge(now); err != nil {
			return s.orFatal(err)
		}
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

// waits tells whether something is as old as Config.MaxCompactionLag that no
// checkpoint knows yet.
func (l *Log) waits(now int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.claimed || l.gone != nil || !l.cfg.Compact || l.cfg.MaxCompactionLag <= 0 {
		return false
	}
	due := now - l.cfg.MaxCompactionLag.Milliseconds()
	return l.pending > 0 && l.since <= due || slices.ContainsFunc(l.segs, func(seg *segment.Segment) bool {
		return seg.Known != seg.End && seg.Created <= due
	})
}

// compaction is one pass over a log.
type compaction struct {
	l     *Log
	cfg   Config
	now   int64
	gen   uint64
	start int64
	end   int64             // of the log
	hw    int64             // or the last stable offset
	purge int64             // tombstones and markers may be removed below here
	spare uint64            // Log.spared
	segs  []segment.Segment // copies, those that may be rewritten
	from  int64             // keys are new from here
	fates fates             // of the segment at hand
	keys  keyMap
	upto  int64 // keys are mapped below here
	// What rewriting did, in bytes.
	before, after int64
	garbage       int64 // of files that go with the next checkpoint
}

// errCut ends a pass: the log was cut or deleted meanwhile.
var errCut = errors.New("the log was truncated")

// planCompaction decides whether a log is worth a pass now.
func (l *Log) planCompaction(now int64) *compaction {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.cfg.Compact || l.gone != nil {
		return nil
	}
	c := &compaction{
		l: l, cfg: l.cfg, now: now, gen: l.gen, start: l.start.Load(), end: l.end.Load(), hw: min(l.hw.Load(), l.stable.Load()),
		from: max(l.cleaned, l.start.Load()), purge: l.purgeLimit.Load(), spare: l.spared,
	}
	young := now - l.cfg.MinCompactionLag.Milliseconds()
	var clean, dirty int64
	overdue := false
	for _, seg := range l.segs {
		if !seg.Sealed || seg.Synced != seg.End || seg.Known != seg.End || seg.End.Next > c.hw {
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
			// Of what was not compacted, the oldest was written no earlier.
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

// expired tells whether a segment's tombstones have been kept long enough.
func (c *compaction) expired(seg *segment.Segment) bool {
	if seg.Number == c.spare && c.last(seg.End.Next) {
		return false // another pass would read the segment and remove nothing
	}
	return seg.Tombstones && seg.CleanedAt > 0 && seg.End.Next <= c.purge &&
		c.now-seg.CleanedAt >= c.cfg.DeleteRetention.Milliseconds()
}

// last reports whether no readable batch follows the one that ends at next.
func (c *compaction) last(next int64) bool { return next == min(c.end, c.hw) }

// pass maps keys and rewrites. done: there is nothing left for another pass.
func (c *compaction) pass(ctx context.Context) (done bool, err error) {
	end := c.segs[len(c.segs)-1].End.Next
	err = c.mapKeys(ctx)
	for groups := c.groups(); err == nil && len(groups) > 0; groups = groups[1:] {
		err = c.rewrite(ctx, groups[0])
		if err == nil && c.garbage >= c.l.s.opts.garbageBytes { // the disk need not have room for all of the log
			c.garbage = 0
			err = c.l.s.ask(ctx, request{})
		}
	}
	if errors.Is(err, errCut) {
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

// mapKeys maps the keys from c.from on, as far as memory allows, but of one
// batch at least.
func (c *compaction) mapKeys(ctx context.Context) error {
	c.keys, c.upto = keyMap{}, c.from
	var r record.Reader
	for i := range c.segs {
		view := &c.segs[i]
		if view.End.Next <= c.from {
			continue
		}
		if err := c.judge(view); err != nil {
			return err
		}
		err := c.walk(ctx, view, func(h *record.Header, batch []byte) error {
			if h.NextOffset() <= c.from {
				return nil
			}
			if c.keys.bytes >= c.l.s.opts.CompactionMemory {
				return errFound
			}
			if !h.Control() && !c.fates.aborted(h) {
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

// judge finds out what was aborted in a segment.
func (c *compaction) judge(view *segment.Segment) error {
	list, err := c.l.abortedIn(view.Base, view.End.Next)
	c.fates = fatesOf(list)
	return err
}

// walk reads a segment at the rate of maintenance. One that a trim takes
// meanwhile counts as read: nobody wants what was in it. errCut.
func (c *compaction) walk(ctx context.Context, view *segment.Segment, fn func(*record.Header, []byte) error) error {
	_, err := view.Walk(c.l.s.segFiles, segment.Start(view.Base),
		func(_ segment.Mark, h *record.Header, batch []byte) error {
			if err := c.l.s.pace(ctx, int64(h.Size())); err != nil {
				return err
			}
			return fn(h, batch)
		})
	if err == nil || errors.Is(err, errFound) || ctx.Err() != nil || !c.l.changed(view, c.gen) {
		return c.l.corrupted(view, err)
	}
	c.l.mu.Lock()
	defer c.l.mu.Unlock()
	if c.l.gone != nil || c.l.gen != c.gen {
		return errCut
	}
	return nil
}

// keyMap has the last offset of each key.
type keyMap struct {
	last  map[string]int64
	bytes int64 // about what it takes
}

// keyOverhead is about what a key takes in the map beside its bytes.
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

// groups joins neighbours that fit in one segment together. Only segments where
// a key that was mapped may be are looked at, those that were never looked at to
// their end, and those whose tombstones go.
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
				seg.End.Next-last[0].Base < 1<<32 && c.alike(last, seg) {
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

// alike tells whether a segment may join a group: the time that tombstones
// have left must not change by that.
func (c *compaction) alike(group []segment.Segment, seg *segment.Segment) bool {
	for i := range group {
		a, b := c.cleanedAt(&group[i]), c.cleanedAt(seg)
		if a != b && a >= 0 && b >= 0 {
			return false
		}
	}
	return true
}

// cleanedAt is when a segment's tombstones began to expire: 0, they have not,
// for it was not cleaned to its end before; -1, it has none.
func (c *compaction) cleanedAt(seg *segment.Segment) int64 {
	if seg.CleanedAt > 0 && !seg.Tombstones {
		return -1
	}
	return seg.CleanedAt
}

// rewrite replaces a group of segments by one without superseded records. A
// segment that would stay as it is is only read.
func (c *compaction) rewrite(ctx context.Context, group []segment.Segment) error {
	last := &group[len(group)-1]
	cleanedAt := int64(0)
	for i := range group {
		cleanedAt = max(cleanedAt, c.cleanedAt(&group[i]))
	}
	if cleanedAt == 0 && last.End.Next <= c.upto { // else it has records that wait for the next pass
		cleanedAt = c.now
	}
	if len(group) == 1 {
		look := rewriter{c: c, looking: true, drop: c.expired(last)}
		err := c.judge(last)
		if err == nil {
			err = c.walk(ctx, last, look.batch)
		}
		if err == nil {
			c.mark(last, &look, cleanedAt)
		}
		if !errors.Is(err, errFound) {
			return err
		}
	}
	w := rewriter{c: c, seg: c.l.begin(group[0].Base)}
	w.seg.Sparse, w.seg.CleanedAt = true, cleanedAt
	for i := range group {
		w.seg.Late = max(w.seg.Late, group[i].Late)
		w.drop = c.expired(&group[i])
		err := c.judge(&group[i])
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
		return c.l.s.orFatal(err)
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

// mark notes that a segment was cleaned, though it stays as it is.
func (c *compaction) mark(view *segment.Segment, look *rewriter, cleanedAt int64) {
	c.l.mu.Lock()
	defer c.l.mu.Unlock()
	if seg := c.l.original(view); seg != nil && c.l.gen == c.gen {
		seg.Tombstones, seg.CleanedAt = look.tombstones, cleanedAt
		if look.spared {
			c.l.spared = seg.Number
		}
	}
}

// swap puts a new segment in the place of a group, or of what a trim has left
// of it: the range counts as cleaned, so its tombstones must not outlive the
// records that they stand for.
// False: nothing is left, or the log was cut.
func (c *compaction) swap(group []segment.Segment, w *rewriter) bool {
	l, seg := c.l, w.seg
	l.lockFiles()
	defer l.io.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	last := l.original(&group[len(group)-1])
	if l.gone != nil || l.gen != c.gen || last == nil {
		return false
	}
	from := slices.IndexFunc(l.segs, func(s *segment.Segment) bool { return s.Base >= seg.Base })
	to := slices.Index(l.segs, last) + 1
	for _, old := range l.segs[from:to] {
		l.s.trash(old.Name, old.Index.Name)
	}
	l.notePurged(w.purged) // before anybody can read the new segment
	l.localPurged.Store(max(l.localPurged.Load(), w.purged))
	l.rewrites++
	if w.spared {
		l.spared = seg.Number
	}
	l.segs = slices.Replace(l.segs, from, to, seg)
	// What is in memory still has the records that are gone.
	l.s.forget(l.tail.dropBelow(seg.End.Next))
	return true
}
