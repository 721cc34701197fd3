package plog

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/chroniklog/chronik/storage/journal"
	"github.com/chroniklog/chronik/storage/segment"
)

// reserveStep is how much disk space is preallocated ahead of direct writes.
// Preallocation reduces fragmentation and detects a full disk before the write.
const reserveStep = 4 << 20

// writeDirect writes the batches of the logs that bypass the journal in this commit cycle to their segments. It
// records each written range in a journal frame (an extent). On a full disk, it journals the batches instead.
func (s *Store) writeDirect() error {
	for i := range s.parts {
		p := &s.parts[i]
		if !p.direct {
			continue
		}
		err := p.log.writeDirect(p)
		if isDiskFull(err) {
			s.noteDiskFull(err)
			s.fallBackToJournal(p)
			continue
		}
		if err != nil {
			return err
		}
		s.addExtents(p.log)
	}
	return nil
}

// writeDirect writes the batches of p to the log's segments. If the disk is full, it undoes the partial write.
func (l *Log) writeDirect(p *part) error {
	err := l.flush(p.from, 0) // first write the older batches, which so far are durable only in the journal
	var last *segment.Segment
	l.mu.Lock()
	n := len(l.segs)
	if n > 0 {
		last = l.segs[n-1]
	}
	l.mu.Unlock()
	if err == nil && last != nil && !last.Sealed {
		err = l.unlessDeleted(l.ensureIndex(last))
	}
	if err == nil {
		err = l.unlessDeleted(l.eraseStale(last))
	}
	if err != nil {
		return err
	}
	var saved segment.Segment
	if last != nil {
		l.mu.Lock()
		saved = *last
		l.mu.Unlock()
	}
	if err = l.flush(p.end, reserveStep); isDiskFull(err) {
		l.undoDirect(n, last, saved)
	}
	return err
}

// undoDirect rolls back a direct write to the segments that ran out of space. The batches will be journaled
// instead, and a journaled batch must not be in a segment before it is durable. n is the number of segments
// before the write. last is the last of those segments, and saved is its state before the write.
func (l *Log) undoDirect(n int, last *segment.Segment, saved segment.Segment) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.unusable != nil {
		return
	}
	for _, seg := range l.segs[n:] {
		l.s.trash(seg.Name, seg.Index.Name)
	}
	l.segs = slices.Delete(l.segs, n, len(l.segs))
	if last != nil {
		saved.Index.Rest = slices.Clip(saved.Index.Rest) // readers may hold the longer slice, so append must copy
		last.End, last.Index, last.Sealed, last.FirstLSN = saved.End, saved.Index, saved.Sealed, saved.FirstLSN
	}
	l.recount()
}

// fallBackToJournal sends the batches of p through the journal instead of a direct write, and unlocks the log's io.
func (s *Store) fallBackToJournal(p *part) {
	p.log.mu.Lock()
	s.addData(p.log, p.from)
	p.log.direct = false
	p.log.mu.Unlock()
	p.direct, p.locked = false, false
	s.directs--
	p.log.io.Unlock()
}

// addExtents writes an extent frame to the journal for each segment that has grown, so that recovery finds the new bytes.
func (s *Store) addExtents(l *Log) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, seg := range l.segs {
		if seg.Known == seg.End {
			continue
		}
		x := extent{
			Number: seg.Number, Base: seg.Base, Created: seg.Created,
			From: seg.Known, To: seg.End, Sealed: seg.Sealed, Index: seg.Index.Name,
		}
		lsn := s.addFrame(l, journal.Frame{Kind: journal.Extent, Payload: x.encode()})
		if l.directLSN == 0 {
			l.directLSN = lsn
		}
	}
}

// persist writes and syncs the commit cycle's journal frames. Concurrently, it syncs the directly written segments.
func (s *Store) persist() error {
	if s.directs == 0 {
		return s.writeJournal()
	}
	var wg sync.WaitGroup
	errs := make([]error, len(s.parts))
	for i := range s.parts {
		if p := &s.parts[i]; p.direct && !s.opts.Manual {
			wg.Go(func() { errs[i] = p.log.syncSegs() })
		}
	}
	err := s.writeJournal()
	wg.Wait()
	for i := range s.parts {
		// In a simulation, sync the segments after the journal, because that order is the harder one to recover.
		if p := &s.parts[i]; p.direct && s.opts.Manual {
			errs[i] = p.log.syncSegs()
		}
	}
	if err := errors.Join(append(errs, err)...); err != nil {
		return err
	}
	s.markExtentsKnown()
	s.opts.pause("between")
	s.releaseParts()
	return nil
}

// releaseParts ends the commit cycle's direct writes and releases their logs' io locks.
func (s *Store) releaseParts() {
	for i := range s.parts {
		p := &s.parts[i]
		if !p.locked {
			continue
		}
		p.locked = false
		p.log.mu.Lock()
		p.log.directLSN, p.log.direct = 0, false
		p.log.mu.Unlock()
		p.log.io.Unlock()
	}
}

// markExtentsKnown records that recovery would find all directly written data. It runs once the journal is synced.
func (s *Store) markExtentsKnown() {
	for i := range s.parts {
		if p := &s.parts[i]; p.direct {
			p.log.mu.Lock()
			for _, seg := range p.log.segs {
				seg.Known = seg.End
			}
			p.log.mu.Unlock()
		}
	}
}

// extent is the payload of a journal frame that records a range written directly to a segment.
type extent struct {
	Number   uint64 // file number of the segment
	Base     int64
	Created  int64
	From, To segment.Mark
	Sealed   bool
	Index    string // path of the segment's index file; only the file number in it is encoded
}

const extentBytes = 85

func (x *extent) encode() []byte {
	b := make([]byte, 0, extentBytes)
	b = binary.LittleEndian.AppendUint64(b, x.Number)
	f, _ := parseName(baseName(x.Index))
	b = binary.LittleEndian.AppendUint64(b, f.number)
	for _, v := range []int64{x.Base, x.Created, x.From.Pos, x.From.Next, x.From.MaxTs, x.To.Pos, x.To.Next, x.To.MaxTs} {
		b = binary.LittleEndian.AppendUint64(b, uint64(v))
	}
	flags := byte(0)
	if x.Sealed {
		flags = 1
	}
	b = append(b, flags)
	return binary.LittleEndian.AppendUint32(b, 0) // reserved
}

// decodeExtent is the inverse of encode. It leaves x.Index empty and returns the index's file number.
func decodeExtent(b []byte) (x extent, index uint64, err error) {
	if len(b) != extentBytes {
		return x, 0, fmt.Errorf("extent of %d bytes, expected %d", len(b), extentBytes)
	}
	v := func(i int) int64 { return int64(binary.LittleEndian.Uint64(b[8*i:])) }
	x = extent{
		Number: uint64(v(0)), Base: v(2), Created: v(3),
		From:   segment.Mark{Pos: v(4), Next: v(5), MaxTs: v(6)},
		To:     segment.Mark{Pos: v(7), Next: v(8), MaxTs: v(9)},
		Sealed: b[80]&1 != 0,
	}
	if x.Base < 0 || x.From.Pos < segment.HeaderBytes || x.To.Pos < x.From.Pos ||
		x.From.Next < x.Base || x.To.Next < x.From.Next {
		return x, 0, errors.New("extent is not in order")
	}
	return x, uint64(v(1)), nil
}
