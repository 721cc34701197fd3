package plog

import (
	"slices"
	"sort"

	"github.com/chroniklog/chronik/storage/record"
)

// This file serves indexes that are kept outside the log.

// ReadPart fills dst with the header of the batch that has an offset, and then with the batch's bytes from position
// at. It returns what it has filled, or nil if only Read can tell. It verifies nothing, so the caller needs a checksum.
func (l *Log) ReadPart(dst []byte, offset int64, at int, hideAborted bool) []byte {
	b, before := l.readPart(dst, offset, at)
	if !hideAborted || !before.hasAborts {
		return b
	}
	h, err := record.ParseHeader(b)
	if err != nil || !h.Transactional() {
		return b
	}
	list, err := l.abortedIn(h.BaseOffset, h.NextOffset())
	aborted := slices.ContainsFunc(list, func(a abortedTxn) bool { return a.producer == h.ProducerID })
	if err != nil || aborted || l.version() != before || l.StartOffset() > offset { // see readStable
		return nil
	}
	return b
}

func (l *Log) readPart(dst []byte, offset int64, at int) ([]byte, logVersion) {
	l.mu.Lock()
	version := logVersion{gen: l.gen, rewrites: l.rewrites, hasAborts: l.hasAborts}
	usable := l.checkRange(offset) == nil
	var batch []byte
	if q := l.tail.batches(); l.tail.holds(offset) {
		if i := l.tail.from(offset); i < len(q) {
			batch = q[i].b
		}
	}
	view, stored := l.find(offset)
	l.mu.Unlock()
	switch {
	case usable && at < len(batch):
		return dst[:copy(dst, batch[:record.HeaderLen])+copy(dst[record.HeaderLen:], batch[at:])], version
	case usable && stored && view.Index.Ready:
		return view.ReadPart(l.s.segFiles, dst, offset, at), version
	}
	return nil, version
}

// Revision counts the changes of a log since it was opened, other than appends and trims.
type Revision struct {
	Truncations uint64 // including resets
	Rewrites    uint64 // of segments, by compaction
	Compacting  bool   // further rewrites may be about to follow
}

// Revision returns the log's current Revision.
func (l *Log) Revision() Revision {
	l.mu.Lock()
	defer l.mu.Unlock()
	return Revision{l.gen, l.rewrites, l.compacting.Load()}
}

// CompactionStamp identifies the segments that compaction has written for the offsets [from, to), also across
// restarts. It is 0 if there are none.
func (l *Log) CompactionStamp(from, to int64) (stamp uint64) {
	const prime = 1099511628211
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := sort.Search(len(l.segs), func(i int) bool { return l.segs[i].End.Next > from }); i < len(l.segs) && l.segs[i].Base < to; i++ {
		if s := l.segs[i]; s.Sparse {
			stamp = ((stamp^s.Number)*prime ^ uint64(s.End.Pos)) * prime
		}
	}
	return stamp
}
