package plog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path"

	"github.com/chroniklog/chronik/storage/binread"
	"github.com/chroniklog/chronik/storage/journal"
	"github.com/chroniklog/chronik/storage/segment"
	"github.com/chroniklog/chronik/storage/vfs"
)

// One checkpoint describes all logs. It is stored twice, in two files that are overwritten one after the
// other, so one is always intact. A journal file is recycled only after neither checkpoint file needs it.
const (
	checkpointMagic   = "CHRNCKPT"
	checkpointVersion = 6 // the newest version that this release reads
	checkpointHeader  = 96
)

// The format versions that introduced a field. A checkpoint is written in the oldest version that has all it needs.
const (
	lateVersion   = 2 // segEntry.Late
	abortsVersion = 3 // segEntry.Aborts
	purgedVersion = 4 // logEntry.Purged
	gapsVersion   = 5 // segEntry.SourceGaps and OnlyHoles
	erasedVersion = 6 // logEntry.Erased
)

func (s *Store) checkpointName(copy int) string {
	return path.Join(s.opts.Dir, fmt.Sprintf("checkpoint.%d", copy))
}

// checkpoint is the decoded content of a checkpoint file.
type checkpoint struct {
	Seq   uint64 // sequence number; the copy with the higher one is newer
	Store [16]byte
	LSN   uint64 // journal sequence number at which replay starts for logs that are not in Logs
	Files uint64 // highest number used so far in the name of a segment, index or snapshot file
	Clock int64  // the store's own time at the checkpoint, in Unix milliseconds; see the type clock
	Start journal.Start
	Logs  []logEntry
	// WipeDue means that files may have removed records. It is stored negated, so it is set in checkpoints of 0.5.0.
	WipeDue bool
}

// logEntry describes the part of a log that is durable in segments.
type logEntry struct {
	ID          ID
	Incarnation uint32
	LSN         uint64 // journal sequence number at which recovery starts to replay this log
	Start       int64
	Empty       int64
	HW          int64
	Cleaned     int64
	Purged      int64
	Erased      int64
	Broken      string // why the log is unusable; empty if it is usable
	Epochs      epochs
	Segs        []segEntry

	log  *Log               // the log that this entry describes; not encoded
	segs []*segment.Segment // the segments that Segs describes; not encoded
}

// markKnown advances each segment's Known position, the end of the data that recovery would find. c must be durable.
func (c *checkpoint) markKnown() {
	for i := range c.Logs {
		e := &c.Logs[i]
		e.log.mu.Lock()
		for j, seg := range e.segs {
			mark := e.Segs[j].End
			if mark.Pos > seg.End.Pos { // the segment was truncated after its entry was built
				mark = seg.End
			}
			if mark.Pos > seg.Known.Pos {
				seg.Known = mark
			}
		}
		e.log.mu.Unlock()
	}
}

// segEntry describes the durable part of a segment.
type segEntry struct {
	Number, Index  uint64 // file numbers of the segment and its index
	Base           int64
	End            segment.Mark
	Pages          int
	Sealed, Sparse bool
	Tombstones     bool
	Cleaned        int64
	Created        int64
	Scrubbed       int64
	Late           int64
	Aborts         bool
	SourceGaps     bool
	OnlyHoles      bool
}

// checkpoint records how far each log is durable in segments, so that recovery starts there. It then recycles
// journal files and removes obsolete files. If flush is set, it first writes and syncs all journaled batches.
// closed means that the store is closing and writes no more journal frames.
func (s *Store) checkpoint(flush, closed bool) error {
	began := s.opts.Monotonic()
	replayBytes := s.replayBytes.Load()
	if flush {
		if err := s.flushAll(); err != nil {
			return err
		}
	}
	garbage, toQuarantine := s.takeTrash() // must precede capture, so that c references none of these files
	defer s.trashDone()
	s.opts.pause("between")
	c, minLSN := s.capture()
	s.opts.pause("between")
	c.Start = s.journal.Oldest(minLSN, closed)
	s.opts.pause("between")
	bytes, err := s.writeCheckpoint(&c)
	if err != nil {
		s.trash(garbage...)
		s.quarantine(toQuarantine...)
		return err
	}
	c.markKnown()
	s.opts.pause("between")
	s.journal.Release(c.Start)
	s.emptyTrash(garbage)
	for _, x := range toQuarantine {
		s.moveToQuarantine(x)
	}
	if flush {
		s.replayBytes.Add(-replayBytes)
	}
	if m := s.opts.Metrics.Checkpoint; m != nil {
		m(s.opts.Monotonic()-began, int64(bytes))
	}
	if m := s.opts.Metrics.Journal; m != nil {
		m(s.journal.Live())
	}
	return nil
}

// capture builds a checkpoint of all logs. minLSN is the oldest journal sequence number that any log must replay.
func (s *Store) capture() (c checkpoint, minLSN uint64) {
	// Read the journal's position before listing the logs. A log that is created after the listing gets no
	// entry. That is safe: all its journal frames come after this position, so recovery replays them.
	minLSN = s.journaled.Load()
	c = checkpoint{Store: s.id, LSN: minLSN, Clock: s.clock.storeTime.Load()}
	for _, l := range s.allLogs() {
		s.opts.pause("entry")
		if e, ok := l.entry(); ok {
			minLSN = min(minLSN, e.LSN)
			c.Logs = append(c.Logs, e)
		}
	}
	if !s.savePurged.Load() && c.version() < gapsVersion { // recovery takes the purged offsets of later versions as exact
		for i := range c.Logs {
			c.Logs[i].omitPurged()
		}
	}
	if s.omitLate.Load() {
		for i := range c.Logs {
			for j := range c.Logs[i].Segs {
				c.Logs[i].Segs[j].Late = 0
			}
		}
	}
	c.Files, c.WipeDue = s.lastFileNumber.Load(), s.wipes.due()
	return c, minLSN
}

// PersistArrivalTimes sets whether checkpoints store arrival times, which needs checkpoint version 2. The default
// is true. A record that arrives already past its retention ages from its arrival time. If that time is not
// stored, the record ages from its timestamp after a restart. It is enough to call this before the first Create.
func (s *Store) PersistArrivalTimes(persist bool) {
	if omitted := s.omitLate.Swap(!persist); omitted == persist {
		s.arrivalsDirty.Store(true) // the next retention pass rewrites the checkpoint
	}
}

// Values of logEntry.Broken for a log that is being deleted. Such a log's files may be removed at any
// time, so recovery must not replay its journal frames. A crash can lose the frame that records the
// deletion, so the checkpoint has to record the deletion too.
const (
	deletedText        = "deleted"
	deletedCorruptText = "deleted; it was corrupt"
)

// entry returns the log's checkpoint entry. ok is false if the log has never been written and needs none.
func (l *Log) entry() (e logEntry, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if errors.Is(l.unusable, ErrDeleted) {
		e = logEntry{ID: l.id, Incarnation: l.incarnation, Broken: deletedText, log: l}
		e.LSN = min(l.deleteLSN, l.s.journaled.Load())
		if l.wasCorrupt {
			e.Broken = deletedCorruptText
		}
		return e, true
	}
	e = logEntry{
		ID: l.id, Incarnation: l.incarnation, LSN: l.recoveryLSN(), Start: l.start.Load(), Empty: l.emptyBase,
		HW: min(l.hw.Load(), l.stable.Load()), Cleaned: l.cleaned, Purged: l.purged.Load(), Erased: l.erased, log: l,
	}
	if l.unusable != nil {
		e.Broken, e.LSN = l.unusable.Error(), l.s.journaled.Load()
	}
	end := l.synced()
	for _, x := range l.epochs {
		if x.start < end || x.start == l.start.Load() {
			e.Epochs = append(e.Epochs, x)
		}
	}
	for _, seg := range l.segs {
		if seg.Synced == segment.Start(seg.Base) || !seg.Named {
			break
		}
		e.Segs = append(e.Segs, segmentEntry(seg))
		e.segs = append(e.segs, seg)
		if seg.Synced != seg.End {
			break
		}
	}
	return e, l.end.Load() > 0 || l.gen > 0 || l.unusable != nil
}

// needsSurvey is the segEntry.Scrubbed of a damaged segment. To earlier releases it means that the segment was never scrubbed.
const needsSurvey = -1

func segmentEntry(seg *segment.Segment) segEntry {
	index, _ := parseName(baseName(seg.Index.Name))
	pages := seg.SyncedPages
	if seg.Synced == seg.End { // the segment is fully synced, so all index pages cover durable batches
		pages = seg.Index.Pages
	}
	scrubbed := seg.Scrubbed
	if seg.Suspect || len(seg.Damaged) > 0 {
		scrubbed = needsSurvey
	}
	return segEntry{
		Number: seg.Number, Index: index.number, Base: seg.Base, End: seg.Synced, Pages: pages,
		Sealed: seg.Sealed && seg.Synced == seg.End, Sparse: seg.Sparse,
		Tombstones: seg.Tombstones, Cleaned: seg.CleanedAt, Created: seg.Created, Scrubbed: scrubbed,
		Late: seg.Late, Aborts: seg.Aborts, SourceGaps: seg.SourceGaps, OnlyHoles: seg.OnlyHoles,
	}
}

func baseName(name string) string { return path.Base(name) }

// writeCheckpoint writes c to both checkpoint files, one after the other. It begins with the file that an
// interrupted write may have damaged, so that one file is always intact.
func (s *Store) writeCheckpoint(c *checkpoint) (bytes int, err error) {
	s.seq++
	c.Seq = s.seq
	b := c.encode()
	return len(b), s.writeCopies(b, false)
}

// writeCopies writes b to both checkpoint files. If verify is set, it also reads them back from the disk.
func (s *Store) writeCopies(b []byte, verify bool) error {
	for range 2 {
		if err := s.overwrite(s.checkpointName(s.nextCopy), b, verify); err != nil {
			return fmt.Errorf("checkpoint: %w", err)
		}
		s.nextCopy = 1 - s.nextCopy
	}
	return nil
}

// overwrite writes b over the start of a file and syncs it. A crash may leave a mix of old and new bytes.
func (s *Store) overwrite(name string, b []byte, verify bool) error {
	f, err := s.opts.FS.Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		if f, err = s.opts.FS.Create(name); err == nil {
			if err = s.opts.FS.SyncDir(path.Dir(name)); err != nil {
				_ = f.Close()
			}
		}
	}
	if err != nil {
		return err
	}
	if _, err = f.WriteAt(b, 0); err == nil {
		err = s.sync(f, name)
	}
	if err == nil && verify {
		err = vfs.Verify(f, name, b, 0)
	}
	return errors.Join(err, f.Close())
}

// encode returns the file's content: a header with the body's length and checksum, then the entries.
func (c *checkpoint) encode() []byte {
	b := make([]byte, checkpointHeader, checkpointHeader+64+len(c.Logs)*128)
	version := c.version()
	for i := range c.Logs {
		b = c.Logs[i].append(b, version)
	}
	body := b[checkpointHeader:]
	copy(b, checkpointMagic)
	binary.LittleEndian.PutUint32(b[8:], version)
	if c.Start.Begun {
		b[12] = 1
	}
	if !c.WipeDue {
		b[13] = 1
	}
	for i, v := range []uint64{
		c.Seq, c.LSN, c.Files, uint64(c.Clock), c.Start.Seq, c.Start.LSN, c.Start.Cycle,
	} {
		binary.LittleEndian.PutUint64(b[16+8*i:], v)
	}
	// The header's checksum includes the store's ID (from the FORMAT file), so another store's checkpoint is rejected.
	binary.LittleEndian.PutUint64(b[72:], uint64(len(body)))
	binary.LittleEndian.PutUint32(b[80:], uint32(len(c.Logs)))
	binary.LittleEndian.PutUint32(b[84:], crc32.Checksum(body, castagnoli))
	sum := crc32.Update(crc32.Checksum(c.Store[:], castagnoli), castagnoli, b[:92])
	binary.LittleEndian.PutUint32(b[92:], sum)
	return b
}

// version returns the oldest format version that can express the checkpoint.
func (c *checkpoint) version() uint32 {
	version := uint32(1)
	for i := range c.Logs {
		if c.Logs[i].Erased > 0 {
			return erasedVersion
		}
		if c.Logs[i].Purged != c.Logs[i].Cleaned {
			version = max(version, purgedVersion)
		}
		for j := range c.Logs[i].Segs {
			switch e := &c.Logs[i].Segs[j]; {
			case e.SourceGaps:
				version = gapsVersion
			case e.Aborts:
				version = max(version, abortsVersion)
			case e.Late != 0:
				version = max(version, lateVersion)
			}
		}
	}
	return version
}

// decodeCheckpoint is the inverse of encode. It rejects a checkpoint of another store.
func decodeCheckpoint(b []byte, store [16]byte) (c checkpoint, err error) {
	if len(b) < checkpointHeader || string(b[:8]) != checkpointMagic ||
		crc32.Update(crc32.Checksum(store[:], castagnoli), castagnoli, b[:92]) != binary.LittleEndian.Uint32(b[92:]) {
		return c, errors.New("bad header")
	}
	version := binary.LittleEndian.Uint32(b[8:])
	if version < 1 || version > checkpointVersion {
		return c, fmt.Errorf("version %d is unknown", version)
	}
	v := func(i int) uint64 { return binary.LittleEndian.Uint64(b[16+8*i:]) }
	c = checkpoint{
		Store: store, Seq: v(0), LSN: v(1), Files: v(2), Clock: int64(v(3)), WipeDue: b[13] == 0,
		Start: journal.Start{Seq: v(4), Begun: b[12] == 1, LSN: v(5), Cycle: v(6)},
	}
	length, count := v(7), int(binary.LittleEndian.Uint32(b[80:]))
	if length > uint64(len(b)-checkpointHeader) {
		return c, errors.New("the file is truncated")
	}
	body := b[checkpointHeader : checkpointHeader+length]
	if crc32.Checksum(body, castagnoli) != binary.LittleEndian.Uint32(b[84:]) {
		return c, errors.New("bad checksum")
	}
	if count > len(body) {
		return c, errors.New("bad count")
	}
	d := binread.New(body)
	c.Logs = make([]logEntry, 0, count)
	for range count {
		c.Logs = append(c.Logs, readLogEntry(&d, version))
		if d.Failed() {
			return c, errors.New("malformed entry")
		}
	}
	if d.Len() != 0 {
		return c, errors.New("bytes after the last entry")
	}
	return c, nil
}

// readCheckpoint reads the header of checkpoint file 0 or 1, and as much body as the header declares. There
// is no size limit, because the process that wrote the checkpoint also held it in memory.
func (s *Store) readCheckpoint(copy int) ([]byte, error) {
	name := s.checkpointName(copy)
	f, err := s.opts.FS.OpenRead(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	b := make([]byte, min(size, checkpointHeader))
	if n, err := f.ReadAt(b, 0); n < len(b) {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	if len(b) < checkpointHeader {
		return b, nil
	}
	body := min(binary.LittleEndian.Uint64(b[72:]), uint64(size-checkpointHeader))
	b = append(b, make([]byte, body)...)
	if n, err := f.ReadAt(b[checkpointHeader:], checkpointHeader); n < int(body) {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	return b, nil
}

// loadCheckpoint returns the newer of the intact checkpoint files. It also writes that checkpoint to
// both files again, because after a failed sync it may exist only in the page cache. If the disk is
// too full for that, needsCheckpoint is true and the caller must write a new checkpoint soon.
func (s *Store) loadCheckpoint() (c checkpoint, needsCheckpoint bool, err error) {
	found := 0
	var errs []error
	var newest []byte
	for i := range 2 {
		b, err := s.readCheckpoint(i)
		var x checkpoint
		if err == nil {
			x, err = decodeCheckpoint(b, s.id)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", s.checkpointName(i), err))
			continue
		}
		found++
		if found == 1 || x.Seq > c.Seq {
			c, newest, s.nextCopy = x, b, 1-i
		}
	}
	if found == 0 {
		return c, false, fmt.Errorf("%w: no checkpoint can be read: %w", ErrCorrupt, errors.Join(errs...))
	}
	if len(errs) > 0 {
		s.opts.Logger.Warn("one copy of the checkpoint can't be read", "error", errs[0])
	}
	if err = s.writeCopies(newest, true); isDiskFull(err) {
		return c, true, nil
	}
	return c, false, err
}
