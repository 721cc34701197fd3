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

// Direct writes: if a log has many bytes in one commit cycle, its batches bypass the journal and go
// straight to its segments. The journal gets only an extent, a small frame that names the written range of
// a segment. So the journal still orders all changes. The segments are synced in parallel with the journal.
//
// A log can switch between journaled and direct writes in any cycle. A direct write first stores the log's earlier
// journaled batches in the segments, so its extent covers them too. Recovery replays later frames on top of it.

const (
	// maxDirect limits the logs that one commit cycle writes directly. Each keeps its files locked until the cycle ends.
	maxDirect = 128
	// directSyncs is how many of these logs are synced concurrently.
	directSyncs = 32
	// A cycle with at most maxReserving direct writes preallocates reserveStep bytes ahead of each large one, which
	// reduces fragmentation. With more, unused space could exceed the disk's reserve before the next check.
	maxReserving = 4
	reserveStep  = 4 << 20
)

// wantsDirect reports whether a log with the given bytes in this commit cycle bypasses the journal. u has
// what the cycle has collected from other logs so far.
//
// The journal has the lower latency, because it overwrites existing blocks while a segment has to grow. But
// journaled bytes are written twice, which costs throughput. The default of Options.DirectBytes is where the
// two meet for one log (BenchmarkCrossover). A cycle that is already long is limited by the disk's bandwidth, and
// its syncs overlap, so there a much smaller write is worth its sync. So is one of a catch-up; see ExpectBacklog.
// On a disk with less bandwidth, the two meet earlier.
func (s *Store) wantsDirect(u *activeCycle, bytes int64, catchingUp bool) bool {
	least := s.directBytes()
	if least < 0 || bytes == 0 || u.directs >= maxDirect {
		return false
	}
	return bytes >= least || (catchingUp || u.Bytes/2 >= least) && bytes >= max(least/8, s.opts.DirectBytes/32)
}

// ExpectBacklog marks the batches below an offset as a follower's catch-up, so that more of them bypass the journal.
// Otherwise a checkpoint syncs them in one burst, which delays the writes of all logs.
func (l *Log) ExpectBacklog(end int64) { l.backlogEnd.Store(end) }

// writeDirect writes the batches of the logs that bypass the journal in this commit cycle to their segments. It
// records each written range in a journal frame (an extent). On a full disk, it journals the batches instead.
func (s *Store) writeDirect(u *activeCycle) error {
	few := u.directs <= maxReserving
	for i := range u.parts {
		p := &u.parts[i]
		if !p.direct {
			continue
		}
		reserve := int64(0)
		if few && p.bytes >= s.opts.DirectBytes {
			reserve = reserveStep
		}
		err := p.log.writeDirect(p, reserve)
		if isDiskFull(err) {
			s.noteDiskFull(err)
			s.fallBackToJournal(u, p)
			continue
		}
		if err != nil {
			return err
		}
		s.addExtents(u, p.log)
		if u.directs > 1 { // let the disk work while the other logs are written
			p.log.startWriteback()
		}
	}
	return nil
}

// prepareDirect makes the segments ready for a direct write at an offset, and returns their number and the last one.
func (l *Log) prepareDirect(from int64) (n int, last *segment.Segment, err error) {
	err = l.flush(from, 0) // first write the older batches, which so far are durable only in the journal
	l.mu.Lock()
	n = len(l.segs)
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
	return n, last, err
}

// writeDirect writes the batches of p to the log's segments. If the disk is full, it undoes the partial write.
func (l *Log) writeDirect(p *part, reserve int64) error {
	n, last, err := l.prepareDirect(p.from)
	if err != nil {
		return err
	}
	var saved segment.Segment
	if last != nil {
		l.mu.Lock()
		saved = *last
		l.mu.Unlock()
	}
	if err = l.flush(p.end, reserve); isDiskFull(err) {
		l.undoDirect(n, last, saved)
	}
	return err
}

// startWriteback lets the disk start on the log's last segment. The caller holds l.io.
func (l *Log) startWriteback() {
	l.mu.Lock()
	last, ok := l.find(l.written() - 1)
	l.mu.Unlock()
	if ok {
		last.StartWriteback(l.s.segFiles)
	}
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
func (s *Store) fallBackToJournal(u *activeCycle, p *part) {
	p.log.mu.Lock()
	s.addData(u, p)
	p.log.direct = false
	p.log.mu.Unlock()
	p.direct, p.locked = false, false
	u.directs--
	p.log.io.Unlock()
}

// addExtents writes an extent frame to the journal for each segment that has grown, so that recovery finds the new bytes.
func (s *Store) addExtents(u *activeCycle, l *Log) {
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
		lsn := s.addFrame(u, l, journal.Frame{Kind: journal.Extent, Payload: x.encode()})
		if l.directLSN == 0 {
			l.directLSN = lsn
		}
	}
}

// persist writes and syncs the commit cycle's journal frames. Concurrently, it syncs the directly written segments.
func (s *Store) persist(u *activeCycle) error {
	if u.directs == 0 {
		s.lastCycleDirect.Store(false)
		return s.writeJournal(u)
	}
	logs := make([]*Log, 0, u.directs)
	for i := range u.parts {
		if u.parts[i].direct {
			logs = append(logs, u.parts[i].log)
		}
	}
	var syncErr error
	syncLogs := func() { syncErr = s.parallel(len(logs), directSyncs, func(i int) error { return logs[i].syncSegs() }) }
	var wg, early sync.WaitGroup
	synced := make(chan struct{})
	if !s.opts.Manual {
		wg.Go(syncLogs)
	}
	if !s.opts.Manual && u.directs <= maxReserving { // with more, some syncs begin late, and would wait for the early bytes
		early.Go(func() { s.writeEarlyUntil(synced, logs) })
	}
	err := s.writeJournal(u)
	if wg.Wait(); s.opts.Manual {
		syncLogs() // a simulation syncs the segments after the journal, because that order is the harder one to recover
	}
	close(synced)
	early.Wait()
	if err := errors.Join(syncErr, err); err != nil {
		return err
	}
	u.markExtentsKnown()
	s.opts.pause("between")
	s.lastCycleDirect.Store(true)
	return nil
}

// releaseParts ends the commit cycle's direct writes and releases their logs' io locks.
func (u *activeCycle) releaseParts() {
	for i := range u.parts {
		p := &u.parts[i]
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
func (u *activeCycle) markExtentsKnown() {
	for i := range u.parts {
		if p := &u.parts[i]; p.direct {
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
