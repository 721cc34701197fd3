package partition

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"slices"
	"sort"

	"github.com/chroniklog/chronik/storage/record"
)

// uploadBatchOverhead is the estimated memory, in bytes, that an indexed batch uses besides its encoded
// manifest. It counts toward Limits.UploadBytes.
const uploadBatchOverhead = 160

// errLineEvicted rejects an uploaded record that may be a duplicate: the manifest that would tell has been evicted.
var errLineEvicted = fmt.Errorf("%w: this part of the upload has left the deduplication window, so the line is not stored again",
	ErrDuplicateSequence)

// uploadBatch is a stored batch of an upload. It is immutable, so snapshots share it.
type uploadBatch struct {
	*Manifest
	base       int64
	appendTime int64 // log append time of all its records; negative if they have their own timestamps
	at         int64 // when it was accepted, in Unix milliseconds; an upper bound if the clock was uncertain
}

func (b *uploadBatch) size() int { return len(b.encoded) + uploadBatchOverhead }

// upload holds this partition's batches of one bulk upload, which is identified by its Idempotency-Key and user.
type upload struct {
	batches []*uploadBatch // sorted by first line; ranges may overlap, because a retry fills gaps
	widest  int64          // widest line range (last minus first) of any batch; limits how far back find looks
	evicted eviction
}

// eviction records which lines of an upload the index may have forgotten because of its size limit.
type eviction struct {
	below int64
	at    int64 // when the most recently evicted batch was accepted, in Unix milliseconds
}

func (e eviction) with(other eviction) eviction {
	return eviction{below: max(e.below, other.below), at: max(e.at, other.at)}
}

// uploadIndex holds the manifests of recent upload batches. It evicts the oldest first.
type uploadIndex struct {
	queue     []*uploadBatch // in log order
	byKey     map[ScopedKey]*upload
	bytes     int
	evictedAt int64 // acceptance time of the last batch evicted by the size limit, or 0
}

// from returns the index of the first batch that starts at or after line.
func (u *upload) from(line int64) int {
	return sort.Search(len(u.batches), func(i int) bool { return u.batches[i].first >= line })
}

// ensure returns the upload with the key, and adds it if it is missing.
func (x *uploadIndex) ensure(k ScopedKey) *upload {
	u := x.byKey[k]
	if u == nil {
		if x.byKey == nil {
			x.byKey = make(map[ScopedKey]*upload)
		}
		u = new(upload)
		x.byKey[k] = u
	}
	return u
}

// upload returns the batches of an upload that are in memory or recalled, or nil if nothing is known of it.
func (x *idempotency) upload(k ScopedKey) *upload {
	recent := x.uploads.byKey[k]
	if x.recalled == nil {
		return recent
	}
	older := x.recalled.uploads.byKey[k]
	if recent == nil || older == nil {
		return cmp.Or(recent, older)
	}
	batches := slices.Concat(older.batches, recent.batches)
	slices.SortStableFunc(batches, func(a, b *uploadBatch) int { return cmp.Compare(a.first, b.first) })
	return &upload{batches: batches, widest: max(older.widest, recent.widest), evicted: older.evicted.with(recent.evicted)}
}

// put adds b, then evicts the oldest batches until the index fits in limit bytes or only b remains.
func (x *uploadIndex) put(b *uploadBatch, limit int) {
	u := x.ensure(b.scopedKey())
	u.batches = slices.Insert(u.batches, u.from(b.first+1), b)
	u.widest = max(u.widest, b.last-b.first)
	x.queue = append(x.queue, b)
	for x.bytes += b.size(); x.bytes > limit && len(x.queue) > 1; {
		old, oldUpload := x.drop()
		oldUpload.evicted = eviction{below: max(oldUpload.evicted.below, old.last+1), at: old.at}
		x.evictedAt = old.at
	}
}

// drop removes the oldest batch, and returns it together with its upload.
func (x *uploadIndex) drop() (*uploadBatch, *upload) {
	b := x.queue[0]
	x.queue[0], x.queue = nil, x.queue[1:]
	x.bytes -= b.size()
	u := x.byKey[b.scopedKey()]
	i := u.from(b.first) // among batches with the same first line, the oldest comes first
	copy(u.batches[1:], u.batches[:i])
	u.batches[0], u.batches = nil, u.batches[1:]
	if len(u.batches) == 0 {
		delete(x.byKey, b.scopedKey())
	}
	return b, u
}

// expire removes the batches accepted at or before horizon (Unix milliseconds) from the front of the queue.
func (x *uploadIndex) expire(horizon int64) {
	for len(x.queue) > 0 && x.queue[0].at <= horizon {
		x.drop()
	}
}

// storedLine locates a record (line) that an earlier attempt of an upload stored. batch is nil if none did.
type storedLine struct {
	batch *uploadBatch
	index int32
	same  bool // the stored line's digest matches that of the retried line
}

// find looks up each line of m among the batches accepted after horizon (Unix milliseconds). The result
// has one element per record of m, or is nil if none of the lines is stored.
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
			// A line is here twice if an earlier leader had already evicted it when it was sent again.
			if other := found[i].batch; other == nil || other.base <= b.base {
				found[i] = storedLine{batch: b, index: c.index, same: c.digest == digests[i]}
			}
		}
	}
	return found
}

// LineSetSize is the number of consecutive lines that a LineSet covers.
const LineSetSize = 1 << 16

// LineSet is a bitmap of consecutive lines of an upload. Trailing zero bytes may be omitted.
type LineSet []byte

// Has reports whether the set contains line i, counted from the first line that the set covers.
func (s LineSet) Has(i int64) bool { return i/8 < int64(len(s)) && s[i/8]&(1<<(i%8)) != 0 }

// UploadLines returns which of the LineSetSize lines starting at first are known to be stored.
// Batches that have expired at now are ignored.
func (s *State) UploadLines(now int64, k ScopedKey, first int64) (set LineSet) {
	u := s.idem.upload(k.stored())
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

// lines looks up the lines of m in owner's upload with the same key; see upload.find. The index may have
// forgotten lines with numbers less than below, so such a line may be in the log even if it is not found.
func (x *idempotency) lines(owner Owner, m *Manifest, horizon int64) (found []storedLine, below int64) {
	u := x.upload(ScopedKey{owner, string(m.key)})
	if u == nil {
		return nil, 0
	}
	if u.evicted.at > horizon {
		below = u.evicted.below
	}
	return u.find(m, horizon), below
}

// earlierLines finds the lines of m that earlier attempts have stored. An authenticated user's earlier attempt
// may have been saved without an owner. So an ownerless upload with the same key also counts, unless one of its
// lines differs from m's. Evicted lines of that upload cannot be compared, so they are ignored.
func (x *idempotency) earlierLines(m *Manifest, horizon int64) (found []storedLine, below int64) {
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

// checkUpload checks each record (line) of a bulk upload's batch for duplicates. known is false if all are
// new. Otherwise the verdict has Answer.Lines, and is final unless some record must still be appended.
func (s *State) checkUpload(now int64, a *BatchAppend) (v Verdict, known bool) {
	m, horizon := a.Upload, now-s.idem.ttl
	found, below := s.idem.earlierLines(m, horizon)
	if found == nil && m.first >= below {
		return v, false
	}
	results, next := new(LineResults), s.end
	var failed Verdict // result of the first new line that fails a condition; all later new lines fail too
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
		if err := s.checkCapacity(a.Acks); err != nil {
			return reject(err, 0), true
		}
	}
	v.Cites = max(v.Cites, failed.Cites)
	return s.answerLines(v, results, next), true
}

// answerLines completes the verdict of a batch whose new records end at the offset next.
func (s *State) answerLines(v Verdict, results *LineResults, next int64) Verdict {
	v.Duplicate = next == s.end
	v.Answer = Appended{Timestamp: -1, Duplicate: v.Duplicate, LeaderEpoch: s.leaderEpoch, LogStart: s.logStart, Lines: results}
	return v
}

// span returns the result for a retry of the line. index is its position in the retried batch.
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

// checkLine checks a batch's conditions for the record at index, which would be stored at offset.
func (s *State) checkLine(c *Conditions, index int32, offset int64) Verdict {
	if v := s.checkConditions(&Conditions{ExpectOffset: NoOffset, Fence: c.Fence}); v.Final() {
		return v
	}
	if want := c.ExpectOffset + int64(index); c.ExpectOffset != NoOffset && want != offset {
		return reject(&OffsetConflictError{Expected: want, Current: offset}, s.end)
	}
	return Verdict{}
}

// StageUpload indexes the manifest of the batch that StageBatch placed at offset base. now is an upper bound of
// the current time in Unix milliseconds. appendTime is the batch's log append time, or negative if it has none.
func (s *State) StageUpload(now int64, m *Manifest, base, appendTime int64) {
	s.idem.uploads.put(&uploadBatch{Manifest: m, base: base, appendTime: appendTime, at: now}, s.limits.UploadBytes)
}

// replayUpload indexes the manifest of a stored batch. A missing manifest is not an error: compaction
// removes one only after it was saved in a snapshot.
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

// UploadInfo describes what a partition has indexed for an upload.
type UploadInfo struct {
	// Layout is the partitioning with which the upload began, or zero if this partition has no batch of the upload
	// from the requested user. An anonymous upload with the same key does not count for an authenticated user.
	Layout
	// LineKeys is set if records of this upload are stored with one Idempotency-Key each, as earlier releases
	// did (see LineKey). AnyLineKeys is set if that is true of any upload on this partition.
	LineKeys, AnyLineKeys bool
}

// DescribeUpload returns the unexpired state of an upload at now (Unix milliseconds).
func (s *State) DescribeUpload(now int64, k ScopedKey) (info UploadInfo) {
	x, horizon := &s.idem, now-s.idem.ttl
	if u := x.upload(k.stored()); u != nil {
		if i := slices.IndexFunc(u.batches, func(b *uploadBatch) bool { return b.at > horizon }); i >= 0 {
			info.Layout = u.batches[i].layout
		}
	}
	info.LineKeys = x.hasLineKeys(k, horizon)
	info.AnyLineKeys = len(x.byUpload) > 0 || x.spilled[SpilledKeys].lineKeys
	return info
}

func (x *idempotency) hasLineKeys(k ScopedKey, horizon int64) bool {
	for _, key := range [...]ScopedKey{{Key: k.Key}, k} {
		if n, ok := x.byUpload[key]; ok && x.slot(n).at > horizon {
			return true
		}
	}
	return x.recalled != nil && x.recalled.hasLineKeys(k, horizon)
}
