package partition

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"sort"

	"github.com/chroniklog/chronik/storage/record"
)

// uploadBatchOverhead is what a remembered batch counts beside its manifest, in bytes.
const uploadBatchOverhead = 160

// errLineEvicted rejects a line that may be a duplicate.
var errLineEvicted = fmt.Errorf("%w: this part of the upload has left the deduplication window, so the line is not stored again",
	ErrDuplicateSequence)

// uploadBatch is a stored batch of an upload. It is immutable, so snapshots share it.
type uploadBatch struct {
	*Manifest
	base       int64
	appendTime int64 // timestamp of all its records; negative: they have their own
	at         int64 // latest that the time may have been when it was accepted
}

func (b *uploadBatch) size() int { return len(b.encoded) + uploadBatchOverhead }

// upload is what a partition remembers of one Idempotency-Key of one owner.
type upload struct {
	batches []*uploadBatch // by first line; a retry fills gaps, so their ranges may overlap
	widest  int64          // the most that last exceeds first in any of them
	evicted eviction
}

// eviction says that lines below a number were dropped before they expired.
type eviction struct {
	below int64
	at    int64 // of the latest batch that was dropped
}

// uploadIndex remembers the manifests of recent batches, oldest evicted first.
type uploadIndex struct {
	queue     []*uploadBatch // in log order
	byKey     map[ScopedKey]*upload
	bytes     int
	evictedAt int64 // at of the latest batch that was evicted for room; 0: none
}

// from is the index of the first batch that begins at line or later.
func (u *upload) from(line int64) int {
	return sort.Search(len(u.batches), func(i int) bool { return u.batches[i].first >= line })
}

// put remembers b and evicts what exceeds limit bytes.
func (x *uploadIndex) put(b *uploadBatch, limit int) {
	u := x.byKey[b.scopedKey()]
	if u == nil {
		if x.byKey == nil {
			x.byKey = make(map[ScopedKey]*upload)
		}
		u = new(upload)
		x.byKey[b.scopedKey()] = u
	}
	u.batches = slices.Insert(u.batches, u.from(b.first+1), b)
	u.widest = max(u.widest, b.last-b.first)
	x.queue = append(x.queue, b)
	for x.bytes += b.size(); x.bytes > limit && len(x.queue) > 1; {
		old, of := x.drop()
		of.evicted = eviction{below: max(of.evicted.below, old.last+1), at: old.at}
		x.evictedAt = old.at
	}
}

// drop forgets the oldest batch.
func (x *uploadIndex) drop() (*uploadBatch, *upload) {
	b := x.queue[0]
	x.queue[0], x.queue = nil, x.queue[1:]
	x.bytes -= b.size()
	u := x.byKey[b.scopedKey()]
	i := u.from(b.first) // of those with the same first line, the oldest comes first
	copy(u.batches[1:], u.batches[:i])
	u.batches[0], u.batches = nil, u.batches[1:]
	if len(u.batches) == 0 {
		delete(x.byKey, b.scopedKey())
	}
	return b, u
}

// expire forgets the oldest batches that were accepted at or before horizon.
func (x *uploadIndex) expire(horizon int64) {
	for len(x.queue) > 0 && x.queue[0].at <= horizon {
		x.drop()
	}
	if len(x.queue) == 0 {
		*x = uploadIndex{}
	}
}

// storedLine is where a line is stored; batch is nil if it is not.
type storedLine struct {
	batch *uploadBatch
	index int32
	same  bool // the digests match
}

// find looks up each line of m among the batches accepted after horizon. It returns
// nil if it finds none.
func (u *upload) find(m *Manifest, horizon int64) (found []storedLine) {
	var lines []int64
	var digests []uint32
	for _, b := range u.batches[u.from(m.first-u.widest):u.from(m.last+1)] {
		if b.last < m.first || b.at <= horizon {
			continue
		}
		if lines == nil {
			lines, digests = make([]int64, m.count), make([]uint32, m.count)
			for c := m.cursor(); c.next(); {
				lines[c.index], digests[c.index] = c.line, c.digest
			}
		}
		i, _ := slices.BinarySearch(lines, b.first)
		for c := b.cursor(); c.next() && c.line <= m.last; {
			for lines[i] < c.line {
				i++
			}
			if lines[i] != c.line {
				continue
			}
			if found == nil {
				found = make([]storedLine, m.count)
			}
			found[i] = storedLine{batch: b, index: c.index, same: c.digest == digests[i]}
		}
	}
	return found
}

// LineSetSize is how many consecutive lines a LineSet covers.
const LineSetSize = 1 << 16

// LineSet has a bit for each line of an upload from some first line on. Missing bytes are zero.
type LineSet []byte

// Has reports whether the set has the line that is i lines after its first.
func (s LineSet) Has(i int64) bool { return i/8 < int64(len(s)) && s[i/8]&(1<<(i%8)) != 0 }

// UploadLines returns which of LineSetSize lines of an upload, from first on, are remembered at now.
func (s *State) UploadLines(now int64, k ScopedKey, first int64) (set LineSet) {
	u := s.idem.uploads.byKey[k.stored()]
	if u == nil || first < 0 || first > math.MaxInt64-LineSetSize {
		return nil
	}
	end := first + LineSetSize
	for _, b := range u.batches[u.from(first-u.widest):u.from(end)] {
		if b.last < first || b.at <= now-s.idem.ttl {
			continue
		}
		if set == nil {
			set = make(LineSet, LineSetSize/8)
		}
		for c := b.cursor(); c.next() && c.line < end; {
			if i := c.line - first; i >= 0 {
				set[i/8] |= 1 << (i % 8)
			}
		}
	}
	return bytes.TrimRight(set, "\x00")
}

// lines is find for one owner's upload. Lines under below were evicted.
func (x *uploadIndex) lines(owner Owner, m *Manifest, horizon int64) (found []storedLine, below int64) {
	u := x.byKey[ScopedKey{owner, string(m.key)}]
	if u == nil {
		return nil, 0
	}
	if u.evicted.at > horizon {
		below = u.evicted.below
	}
	return u.find(m, horizon), below
}

// earlierLines finds the lines of m that earlier attempts have stored. An upload without an
// owner counts as an attempt of m's owner, unless one of its lines differs from m's. Its
// evicted lines can't be compared, so they don't count.
func (x *uploadIndex) earlierLines(m *Manifest, horizon int64) (found []storedLine, below int64) {
	found, below = x.lines(m.owner, m, horizon)
	if !m.owner.isUser() {
		return found, below
	}
	unowned, _ := x.lines(Owner{}, m, horizon)
	if slices.ContainsFunc(unowned, func(l storedLine) bool { return l.batch != nil && !l.same }) {
		return found, below
	}
	if found == nil {
		return unowned, below
	}
	for i := range unowned {
		if found[i].batch == nil {
			found[i] = unowned[i]
		}
	}
	return found, below
}

// checkUpload decides on a batch of an upload, line by line. known is false if all its
// lines are new. Otherwise the verdict has Answer.Lines, and is final unless some
// line is to be appended.
func (s *State) checkUpload(now int64, a *BatchAppend) (v Verdict, known bool) {
	m, horizon := a.Upload, now-s.idem.ttl
	found, below := s.idem.uploads.earlierLines(m, horizon)
	if found == nil && m.first >= below {
		return v, false
	}
	results, next := new(LineResults), s.end
	var failed Verdict // of the first new line that fails a condition; later ones fail too
	for c := m.cursor(); c.next(); {
		sp := LineSpan{Index: c.index}
		switch {
		case found != nil && found[c.index].batch != nil:
			sp = found[c.index].span(c.index)
			v.Cites = max(v.Cites, found[c.index].batch.base+int64(found[c.index].index)+1)
		case c.line < below:
			sp.Err = errLineEvicted
		default:
			if failed.Err == nil {
				failed = s.checkLine(&a.Cond, c.index, next)
			}
			if sp.Err = failed.Err; sp.Err == nil {
				sp.Offset = next
				next++
			}
		}
		results.add(sp)
	}
	if next > s.end {
		if err := s.room(a.Acks); err != nil {
			return refuse(err, 0), true
		}
	}
	v.Duplicate, v.Cites = next == s.end, max(v.Cites, failed.Cites)
	v.Answer = Appended{Timestamp: -1, Duplicate: v.Duplicate, LeaderEpoch: s.leaderEpoch, LogStart: s.logStart, Lines: results}
	return v, true
}

// span is the result of a retry of the line, which is record index of its batch.
func (l *storedLine) span(index int32) LineSpan {
	if !l.same {
		return LineSpan{Index: index, Err: ErrIdempotencyMismatch}
	}
	sp := LineSpan{Index: index, Duplicate: true, Offset: l.batch.base + int64(l.index), Timestamp: l.batch.timestamp}
	if l.batch.appendTime >= 0 {
		sp.Timestamp, sp.AppendTime = l.batch.appendTime, true
	}
	return sp
}

// checkLine checks the conditions of a batch for one of its records, which would get offset.
func (s *State) checkLine(c *Conditions, index int32, offset int64) Verdict {
	if v := s.checkConditions(&Conditions{ExpectOffset: NoOffset, Fence: c.Fence}); v.Final() {
		return v
	}
	if want := c.ExpectOffset + int64(index); c.ExpectOffset != NoOffset && want != offset {
		return refuse(&OffsetConflictError{Expected: want, Current: offset}, s.end)
	}
	return Verdict{}
}

// StageUpload remembers the manifest of the batch that StageBatch has put at base. now is
// the latest that the time may be; appendTime is negative unless the batch is stamped with it.
func (s *State) StageUpload(now int64, m *Manifest, base, appendTime int64) {
	s.idem.uploads.put(&uploadBatch{Manifest: m, base: base, appendTime: appendTime, at: now}, s.limits.UploadBytes)
}

// replayUpload remembers the manifest of a stored batch. Compaction may have removed
// it, but only below a snapshot that has it.
func (s *State) replayUpload(now int64, batch []byte, h *record.Header, r *record.Reader, maxDecompressed int) error {
	if _, err := r.Reset(batch, maxDecompressed); err != nil {
		return err
	}
	var rec record.Record
	for r.Next(&rec) {
		if rec.Offset != h.LastOffset() || len(rec.Headers) == 0 || rec.Headers[0].Key != IdempotencyHeader {
			continue
		}
		if m, err := ParseManifest(bytes.Clone(rec.Headers[0].Value)); err == nil && m.count == h.LastOffsetDelta+1 {
			appendTime := int64(-1)
			if h.LogAppendTime() {
				appendTime = h.MaxTimestamp
			}
			s.StageUpload(now, m, h.BaseOffset, appendTime)
		}
	}
	return r.Err()
}

// UploadInfo is what a partition remembers of an upload.
type UploadInfo struct {
	// Layout is zero if no manifest of the upload is here. Other owners' manifests don't
	// count, nor do anonymous ones for a user.
	Layout
	// LineKeys reports lines of this upload that have a key each, see LineKey, and
	// AnyLineKeys such lines of any upload.
	LineKeys, AnyLineKeys bool
}

// DescribeUpload reports what is remembered of an upload at now (Unix milliseconds).
func (s *State) DescribeUpload(now int64, k ScopedKey) (info UploadInfo) {
	x, horizon := &s.idem, now-s.idem.ttl
	if u := x.uploads.byKey[k.stored()]; u != nil {
		if i := slices.IndexFunc(u.batches, func(b *uploadBatch) bool { return b.at > horizon }); i >= 0 {
			info.Layout = u.batches[i].layout
		}
	}
	for _, key := range [...]ScopedKey{{Key: k.Key}, k} {
		if n, ok := x.byUpload[key]; ok && x.slot(n).at > horizon {
			info.LineKeys = true
		}
	}
	info.AnyLineKeys = len(x.byUpload) > 0
	return info
}
