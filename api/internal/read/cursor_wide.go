package read

import (
	"context"
	"encoding/binary"
	"hash/crc32"
	"math"
	"slices"
	"time"

	"github.com/chroniklog/chronik/server"
)

const (
	// maxClockSkew is how far ahead the clock of another node may be without its records being missed.
	maxClockSkew = time.Second
	// maxOffsetBytes limits the offsets in a wideCursor: 512 partitions always fit, and
	// 1,024 if their offsets are below 2^28.
	maxOffsetBytes = 4096
	// offsetGrowth is added to the end of a partition to estimate the size of its offset.
	offsetGrowth = 1 << 16
	// checksumGroups is the number of checksums in a wideCursor without offsets.
	checksumGroups = 64
)

// timePosition is the position in a wide topic: the last record that the merge has passed.
// Each partition resumes at its first record that is not older. A wideCursor makes that safe
// against trims.
//
// The read covers the records that existed when it began. Later ones may be missing.
type timePosition struct {
	time      int64
	partition int32
	offset    int64 // OldestFirst: of that record; NewestFirst: the partition's next offset
	limit     int64 // later than the start of the read and every record at that time, in Unix milliseconds; 0: none
}

func (p *timePosition) append(b []byte) []byte {
	b = binary.AppendUvarint(binary.AppendVarint(b, p.time), uint64(p.partition))
	return binary.AppendUvarint(binary.AppendVarint(b, p.offset), uint64(p.limit))
}

// advance records that ps has just moved past a record of the given rank.
func (p *timePosition) advance(o Order, rank int64, ps *partitionState) {
	switch {
	case o == NewestFirst:
		p.time, p.partition, p.offset = rank, ps.partition, ps.next
	case rank > p.time || rank == p.time && ps.partition >= p.partition: // a late write must not move it back
		p.time, p.partition, p.offset = rank, ps.partition, ps.next-1
	}
}

// seekTimePosition initializes or restores the position, and returns the time at which the read ends.
func (r *Reader) seekTimePosition(ctx context.Context, at *cursor) (until int64, err error) {
	until = r.opts.Until
	switch {
	case at != nil:
		*r.timePos = *at.timePos
	case r.opts.Order == OldestFirst:
		*r.timePos = timePosition{time: r.opts.Time, offset: r.parts[0].next - 1}
		if r.timePos.limit, err = r.timeAfterAll(ctx, r.engine.Now().Add(maxClockSkew).UnixMilli(), until); err != nil {
			return 0, err
		}
	default:
		*r.timePos = timePosition{time: NoLimit - 1, partition: int32(len(r.parts)) - 1, offset: NoLimit - 1}
	}
	r.seekWide(at)
	if limit := r.timePos.limit; limit > 0 && (until < 0 || until > limit) {
		until = limit
	}
	return until, nil
}

// timeAfterAll returns a time from ts on that is later than every record of the read, or 0
// if a cursor cannot hold one. The search stops at until, unless that is negative.
func (r *Reader) timeAfterAll(ctx context.Context, ts, until int64) (int64, error) {
	if until < 0 || ts < until {
		r.prefetchTimes(ctx, func(int) (from, _ int64) { return 0, ts })
	}
	for i := range r.parts {
		if l := r.parts[i].prefetched; l != nil && !l.Found && l.Query.From == 0 && l.Query.Timestamp <= ts {
			r.parts[i].prefetched = nil
			continue
		}
		for step := int64(1); until < 0 || ts < until; step *= 2 {
			_, found, ok, err := r.firstSince(ctx, &r.parts[i], 0, ts)
			if err != nil {
				return 0, err
			}
			if !ok {
				break
			}
			if found > server.MaxOffset-step {
				return 0, nil
			}
			ts = found + step
		}
	}
	return ts, nil
}

// afterTimePosition is where a partition resumes: at its first record from the time ts on, or at offset if ts is Unset.
func (r *Reader) afterTimePosition(ps *partitionState) (offset, ts int64) {
	pos, t := r.timePos, r.timePos.time
	switch {
	case ps.partition == pos.partition && r.opts.Order == OldestFirst:
		return pos.offset + 1, Unset
	case ps.partition == pos.partition:
		return pos.offset, Unset
	case ps.partition < pos.partition && t == math.MaxInt64:
		return r.visibleEnd(ps), Unset
	case ps.partition < pos.partition:
		t++ // its records of the same time sort before the position
	}
	if t < 0 { // include records without a timestamp
		return ps.offsets.LogStart, Unset
	}
	return 0, t
}

// wideCursor is what a cursor of version 2 adds to a timePosition.
//
// A timePosition finds a partition's offset by time: at the first record that is not older. If
// that record is deleted, the offset moves past its unread successors with lower
// timestamps. So a forward read carries the offsets themselves if they fit, and
// otherwise checksums that detect such a move. A NewestFirst read needs
// neither, because a higher offset only repeats records.
type wideCursor struct {
	partitions int      // at the first page; those added later are not read
	tail       wideTail // zero: none, or the offsets make it unnecessary
	exact      bool     // offsets has an offset for each partition, and not checksums
	offsets    []uint64 // as of the previous page
	logStarts  []int64  // by partition, before this page determined its offsets
}

// numbers returns the partition count, 1 for exact or 0, the number of the tail's sums,
// its length, the sums, and the offsets or their checksums.
func (w *wideCursor) numbers(r *Reader) []uint64 {
	numbers := append([]uint64{uint64(w.partitions), 0, uint64(len(w.tail.sums)), uint64(w.tail.length)}, w.tail.sums...)
	switch {
	case w.exact:
		numbers[1] = 1
		for i := range w.partitions {
			numbers = append(numbers, uint64(r.parts[i].next))
		}
	case r.opts.Order == OldestFirst:
		numbers = append(numbers, w.checksums(r)...)
	}
	return numbers
}

// wideCursorOf is the inverse of numbers; nil: they are invalid.
func wideCursorOf(numbers []uint64, o Order) *wideCursor {
	if len(numbers) < 4 {
		return nil
	}
	partitions, exact, sums, length, rest := numbers[0], numbers[1], numbers[2], numbers[3], numbers[4:]
	if partitions <= MaxPartitions || partitions >= 1<<31 || exact > 1 || length > uint64(server.MaxOffset) ||
		sums > min(maxTailSums, uint64(len(rest))) {
		return nil
	}
	w := &wideCursor{partitions: int(partitions), exact: exact == 1, tail: wideTail{int64(length), rest[:sums]}, offsets: rest[sums:]}
	var valid bool
	switch {
	case o == NewestFirst:
		valid = !w.exact && len(w.offsets) == 0
	case w.exact:
		valid = sums == 0 && len(w.offsets) == w.partitions && slices.Max(w.offsets) <= uint64(server.MaxOffset)+1
	default:
		valid = len(w.offsets) == checksumGroups
	}
	if !valid {
		return nil
	}
	return w
}

// seekWide creates or restores the wideCursor, and moves the partitions to what it records.
func (r *Reader) seekWide(at *cursor) {
	tailed := r.opts.startsAtTail()
	switch {
	case at != nil && at.extra != nil:
		r.wide = wideCursorOf(at.extra, at.order)
		if r.opts.Order == NewestFirst && r.opts.Tail < 0 { // the options say where such a read stops
			r.wide.tail = wideTail{}
		}
		r.restoreWide()
	case r.version1 || r.opts.Order == NewestFirst && (at != nil || !tailed):
		return
	default:
		room, sums := maxOffsetBytes, maxTailSums
		if r.opts.ShortCursors && r.opts.Order == OldestFirst {
			room, sums = room/2, sums/2
		}
		r.wide = &wideCursor{partitions: len(r.parts), exact: r.opts.Order == OldestFirst && r.offsetBytes() <= room}
		if at == nil && tailed && !r.wide.exact {
			r.wide.tail = wideTail{length: max(r.opts.Tail, 0), sums: r.sumEnds(min(len(r.parts), sums))}
		}
	}
	if r.opts.Order == OldestFirst && !r.wide.exact {
		for i := range r.wide.partitions {
			r.wide.logStarts = append(r.wide.logStarts, r.parts[i].offsets.LogStart)
		}
	}
}

func (r *Reader) restoreWide() {
	w := r.wide
	if len(w.tail.sums) > 0 {
		r.restoreTail()
	}
	for i := range r.parts {
		switch ps := &r.parts[i]; {
		case i >= w.partitions:
			ps.next = r.visibleEnd(ps)
			ps.end = ps.next
		case w.exact:
			ps.next, ps.autoReset, ps.reportGap = int64(w.offsets[i]), true, true
		}
	}
}

// offsetBytes estimates the size of an offset for each partition.
func (r *Reader) offsetBytes() int {
	var buf [binary.MaxVarintLen64]byte
	size := 0
	for i := range r.parts {
		size += binary.PutUvarint(buf[:], uint64(min(r.parts[i].offsets.LogEnd+offsetGrowth, server.MaxOffset)))
	}
	return size
}

// checksums returns a number for each group of partitions: the CRC of their log starts
// in the upper half, and that of their offsets in the lower half.
func (w *wideCursor) checksums(r *Reader) []uint64 {
	sums := make([]uint64, checksumGroups)
	var starts, next []byte
	for group := range sums {
		starts, next = starts[:0], next[:0]
		for i := group; i < w.partitions; i += checksumGroups {
			starts, next = binary.AppendVarint(starts, w.logStarts[i]), binary.AppendVarint(next, r.parts[i].next)
		}
		sums[group] = uint64(crc32.Checksum(starts, castagnoli))<<32 | uint64(crc32.Checksum(next, castagnoli))
	}
	return sums
}

// verifyOffsets compares the offsets found from the timePosition with those of the previous
// page. If they differ in a group that was trimmed, the read may skip records: that is
// an error, or with Clamp a Gap.
func (r *Reader) verifyOffsets(ctx context.Context) error {
	w := r.wide
	if w == nil || w.exact || len(w.offsets) == 0 {
		return nil
	}
	for group, sum := range w.checksums(r) {
		if uint32(sum) == uint32(w.offsets[group]) {
			continue
		}
		trimmed := sum>>32 != w.offsets[group]>>32
		for i := group; i < w.partitions && !trimmed; i += checksumGroups { // during the lookups
			if err := r.refresh(ctx, &r.parts[i]); err != nil {
				return err
			}
			trimmed = r.parts[i].offsets.LogStart != w.logStarts[i]
		}
		for i := group; i < w.partitions && trimmed; i += checksumGroups {
			switch ps := &r.parts[i]; {
			case ps.offsets.LogStart == 0 || ps.next <= ps.offsets.LogStart: // no remaining record is skipped
			case r.opts.Clamp:
				r.addGap(ps, ps.offsets.LogStart)
			default:
				return &Error{Err: ErrMaySkip, Topic: ps.topic.Name}
			}
		}
	}
	return nil
}

// MaySkip reports whether compaction can make the read of the cursor skip records. verifyOffsets cannot
// detect that, because an offset that compaction has removed differs from the one found by time without any loss.
func (r *Reader) MaySkip() bool {
	return r.timePos != nil && r.keys == nil && r.opts.Order == OldestFirst && (r.wide == nil || !r.wide.exact) &&
		r.topics[0].limits.EverCompacted()
}

// maxTailSums limits the numbers of a wideTail, and so the size of a cursor.
const maxTailSums = 512

// wideTail is the start of a read with a timePosition. Up to maxTailSums partitions it is exact.
// Beyond that, partitions share a number, and each starts earlier by as much as the
// others in its group have grown: the read misses nothing, but under writes it may
// return older records than were requested.
type wideTail struct {
	length int64    // offsets per partition
	sums   []uint64 // of the ends at the first page; partition p is in sums[p%len(sums)]
}

// restoreTail moves the partitions to the start of the recorded tail.
func (r *Reader) restoreTail() {
	tail := &r.wide.tail
	now := r.sumEnds(len(tail.sums))
	for i := range r.wide.partitions {
		ps, group := &r.parts[i], i%len(now)
		grown := max(int64(now[group]-tail.sums[group]), 0)
		ps.next = max(max(r.visibleEnd(ps)-grown, 0)-tail.length, ps.offsets.LogStart)
	}
}

// sumEnds adds up, in the given number of groups, the visible ends of the partitions
// that existed at the first page.
func (r *Reader) sumEnds(groups int) []uint64 {
	sums := make([]uint64, groups)
	for i := range r.wide.partitions {
		sums[i%groups] += uint64(r.visibleEnd(&r.parts[i]))
	}
	return sums
}
