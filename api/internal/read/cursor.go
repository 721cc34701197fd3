package read

import (
	"encoding/base64"
	"encoding/binary"
	"hash/crc32"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/storage/binread"
)

// A cursor is the position of a read. Clients store it, so the format must not change.
// It is opaque to them, in unpadded URL-safe base64:
//
//	byte     version, 1
//	byte     kind: 0 a whole topic, 1 one partition; OldestFirst 2 and 3, NewestFirst 4 and 5;
//	         6 and 7 a timePosition; 8 to 10 several topics; 11 a key listing, and 12 one of
//	         a wide topic
//	16 bytes topic id, to detect a re-created topic
//	uvarint  whole topic: the partition to read next; otherwise the partition
//	uvarint  number of offsets; one for a partition
//	uvarint… next offset of each partition, from 0
//	uvarint  stream: the records left of its limit, absent without a limit;
//	         key listing: changesFrom of the current partition
//	4 bytes  CRC-32C of all the above, big-endian, to reject a truncated or altered cursor
//
// Several topics have, after the kind:
//
//	uvarint  the partition to read next, as an index across all topics
//	uvarint  number of topics
//	         for each, sorted by name: its id, the number of offsets, and the offsets
//	uvarint  the records left, as above
//	4 bytes  CRC-32C
//
// A timePosition has, after the topic id:
//
//	varint   time
//	uvarint  partition
//	varint   offset
//	uvarint  limit
//	4 bytes  CRC-32C
//
// In a key listing these are 0, the current partition, its next offset and its changesFrom.
//
// Version 2 has extra numbers between the version and the kind:
//
//	uvarint  how many, at least one
//	uvarint… a keySweep for a key listing, a wideCursor for a timePosition, and otherwise
//	         the floors of a NewestFirst read that stops at a tail
//
// Earlier releases reject it, so it is written only if there are any, and only after all
// nodes are upgraded.
//
// After a takeover or a rewind, the byte 3 and the id of the latest one (uvarint) precede the version.
const (
	cursorVersion  = 1
	cursorExtended = 2
	cursorTakeover = 3

	kindTopic     = 0
	kindPartition = 1
	kindsPerOrder = 2
	kindTime      = 6 // OldestFirst; the next one is NewestFirst
	kindSeveral   = 8 // plus the order
	kindKeys      = 11
	kindWideKeys  = 12

	// MaxPartitions is the most offsets in a cursor of version 1. A topic with more is "wide": it
	// cannot be followed, and is read in time order.
	MaxPartitions = 256
	// MaxTopics is the most topics in one read.
	MaxTopics = 100

	// maxCursor limits the text: 9 + 2 + 2 + 256×8 + 2 + 1 + 100×(16+2) + 256×8 + 8 + 4 bytes, as base64.
	maxCursor = 7899
	minCursor = 2 + 16 + 1 + 1 + 1 + 4
)

// castagnoli is never written after its initialization.
var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// AppendCursor appends the cursor that continues the read. A wide topic has none at its end.
func (r *Reader) AppendCursor(dst []byte) []byte {
	if r.timePos != nil && r.Remaining() == 0 {
		return dst
	}
	return r.appendCursor(dst, NoLimit, r.extraNumbers())
}

// AppendStreamCursor appends a cursor for Options.Reconnect, which includes the rest of the
// record limit. With final, that rest is 0, so that the stream does not resume.
func (r *Reader) AppendStreamCursor(dst []byte, final bool) []byte {
	left := r.recordsLeft
	if final {
		left = 0
	} else if r.opts.MaxRecords == NoLimit {
		left = NoLimit
	}
	return r.appendCursor(dst, left, r.extraNumbers())
}

// extraNumbers returns the state that needs version 2.
func (r *Reader) extraNumbers() []uint64 {
	switch {
	case r.version1:
	case r.keys != nil:
		return r.keys.sweep.numbers()
	case r.wide != nil:
		return r.wide.numbers(r)
	case r.floors:
		return r.floorNumbers()
	}
	return nil
}

// appendCursor encodes a cursor. last is the optional number before the checksum; NoLimit omits it.
func (r *Reader) appendCursor(dst []byte, last int64, extra []uint64) []byte {
	b := dst // the text will replace the bytes, so that no other buffer is needed
	if r.takeover != 0 {
		b = binary.AppendUvarint(append(b, cursorTakeover), uint64(r.takeover))
	}
	if len(extra) == 0 {
		b = append(b, cursorVersion)
	} else {
		b = binary.AppendUvarint(append(b, cursorExtended), uint64(len(extra)))
		for _, n := range extra {
			b = binary.AppendUvarint(b, n)
		}
	}
	listing := r.keys != nil && r.turn < len(r.parts)
	switch {
	case r.timePos != nil:
		kind, pos := kindTime+byte(r.opts.Order-OldestFirst), *r.timePos
		if r.keys != nil {
			kind = kindWideKeys
		}
		if listing {
			pos.partition, pos.offset, pos.limit = int32(r.turn), r.parts[r.turn].next, r.parts[r.turn].changesFrom
		}
		b = pos.append(append(append(b, kind), r.topics[0].topic.ID[:]...))
	case r.opts.Scope == SeveralTopics:
		b = binary.AppendUvarint(append(b, kindSeveral+byte(r.opts.Order)), uint64(r.turn))
		b = r.appendOffsets(binary.AppendUvarint(b, uint64(len(r.topics))))
	default:
		kind, first := kindsPerOrder*byte(r.opts.Order)+kindTopic, r.turn
		switch {
		case listing:
			kind, last = kindKeys, r.parts[r.turn].changesFrom
		case r.keys != nil: // the listing is complete, and the cursor continues with the changes
			first = 0
		case r.opts.Scope == OnePartition:
			kind, first = kind+kindPartition, int(r.parts[0].partition)
		}
		b = append(append(b, kind), r.topics[0].topic.ID[:]...)
		b = r.appendOffsets(binary.AppendUvarint(b, uint64(first)))
	}
	if last != NoLimit {
		b = binary.AppendUvarint(b, uint64(last))
	}
	b = binary.BigEndian.AppendUint32(b, crc32.Checksum(b[len(dst):], castagnoli))
	end := len(b)
	b = base64.RawURLEncoding.AppendEncode(b, b[len(dst):])
	return append(b[:len(dst)], b[end:]...)
}

// appendOffsets appends the next offsets of each topic, after its id if there are several.
func (r *Reader) appendOffsets(b []byte) []byte {
	if r.follow == nil {
		return r.encodeOffsets(b, nil)
	}
	kept := &r.follow.offsets
	if kept.update(r, r.follow.reading); len(kept.at) != len(r.parts) {
		kept.at = slices.Grow(kept.at[:0], len(r.parts))[:len(r.parts)]
		kept.encoded = r.encodeOffsets(kept.encoded[:0], kept.at)
	}
	return append(b, kept.encoded...)
}

// encodeOffsets stores where each offset starts in at, unless that is nil. A topic's partitions
// are in order in r.parts, but not adjacent if some were added during the read.
func (r *Reader) encodeOffsets(b []byte, at []uint16) []byte {
	for _, ts := range r.topics {
		if r.opts.Scope == SeveralTopics {
			b = append(b, ts.topic.ID[:]...)
		}
		n := uint64(0)
		for i := range r.parts {
			if r.parts[i].topicState == ts {
				n++
			}
		}
		b = binary.AppendUvarint(b, n)
		for i := range r.parts {
			if r.parts[i].topicState != ts {
				continue
			}
			if at != nil {
				at[i] = uint16(len(b))
			}
			b = binary.AppendUvarint(b, uint64(r.parts[i].next))
		}
	}
	return b
}

// keptOffsets is the result of encodeOffsets, which a live stream keeps from one event to the next.
type keptOffsets struct {
	encoded []byte
	at      []uint16 // encoded is outdated unless this has one element per partition
}

// update stores a partition's next offset. If its length has changed, all must be encoded again.
func (k *keptOffsets) update(r *Reader, index int) {
	if len(k.at) != len(r.parts) {
		return
	}
	var next [binary.MaxVarintLen64]byte
	old, size := k.encoded[k.at[index]:], binary.PutUvarint(next[:], uint64(r.parts[index].next))
	if _, oldSize := binary.Uvarint(old); oldSize != size {
		k.at = k.at[:0]
		return
	}
	copy(old, next[:size])
}

// cursor is a decoded cursor.
type cursor struct {
	scope       Scope
	order       Order
	keys        bool // it belongs to a key listing
	first       int  // OnePartition: the partition; otherwise the index of the one to read next
	topics      []topicOffsets
	timePos     *timePosition
	recordsLeft int64 // or NoLimit
	changesFrom int64
	takeover    int64
	extra       []uint64 // of version 2
}

type topicOffsets struct {
	id   server.TopicID
	next []int64
}

func parseCursor(text string) (*cursor, error) {
	bad := func(reason string) (*cursor, error) { return nil, &Error{Err: ErrBadCursor, Reason: reason} }
	if len(text) > maxCursor {
		return bad("is too long")
	}
	b, err := base64.RawURLEncoding.Strict().DecodeString(text)
	if err != nil || len(b) < minCursor || strings.ContainsAny(text, "\r\n") { // the decoder skips line breaks
		return bad("is not a cursor")
	}
	body, sum := b[:len(b)-4], binary.BigEndian.Uint32(b[len(b)-4:])
	if crc32.Checksum(body, castagnoli) != sum {
		return bad("is corrupt")
	}
	c, version, d := &cursor{scope: WholeTopic, recordsLeft: NoLimit}, body[0], cursorDecoder{binread.New(body[1:])}
	if version == cursorTakeover {
		c.takeover, version = int64(d.uvarint(1<<56-1)), d.Byte()
		if c.takeover == 0 {
			return bad("is malformed")
		}
	}
	if version == cursorExtended {
		c.extra = make([]uint64, d.count(d.Len()))
		for i := range c.extra {
			c.extra[i] = d.uvarint(1<<64 - 1)
		}
	}
	switch kind := d.Byte(); {
	case d.Failed():
		return bad("is malformed")
	case version != cursorVersion && version != cursorExtended || kind > kindWideKeys:
		return bad("has an unsupported version")
	case !c.decode(kind, &d) || !c.validExtra():
		return bad("is malformed")
	}
	return c, nil
}

// decode reads what follows the kind, and reports whether it is valid.
func (c *cursor) decode(kind byte, d *cursorDecoder) bool {
	c.keys = kind == kindKeys || kind == kindWideKeys
	switch {
	case kind == kindWideKeys, kind >= kindTime && kind < kindSeveral:
		if !c.keys {
			c.order = OldestFirst + Order(kind-kindTime)
		}
		c.topics = []topicOffsets{{id: d.topicID()}}
		c.timePos = &timePosition{d.varint(), int32(d.uvarint(1<<31 - 1)), d.varint(), int64(d.uvarint(uint64(server.MaxOffset)))}
		return !d.Failed() && d.Len() == 0 && c.timePos.time >= -1 && c.timePos.offset >= -1
	case kind >= kindSeveral && kind < kindKeys:
		c.scope, c.order, c.first = SeveralTopics, Order(kind-kindSeveral), int(d.uvarint(MaxPartitions-1))
		for range d.count(MaxTopics) {
			c.topics = append(c.topics, topicOffsets{d.topicID(), d.offsets()})
		}
	default:
		if !c.keys {
			if c.order = Order(kind / kindsPerOrder); kind%kindsPerOrder == kindPartition {
				c.scope = OnePartition
			}
		}
		id := d.topicID()
		c.first = int(d.uvarint(1<<31 - 1))
		c.topics = []topicOffsets{{id, d.offsets()}}
	}
	if c.keys {
		c.changesFrom = int64(d.uvarint(uint64(server.MaxOffset)))
	} else if d.Len() > 0 {
		c.recordsLeft = int64(d.uvarint(uint64(server.MaxOffset)))
	}
	n := c.partitions()
	return !d.Failed() && d.Len() == 0 && (c.scope == OnePartition && n == 1 || c.scope != OnePartition && c.first < n && n <= MaxPartitions)
}

func (c *cursor) partitions() (n int) {
	for _, t := range c.topics {
		n += len(t.next)
	}
	return n
}

// validExtra reports whether the numbers of version 2 are valid for the kind of cursor.
func (c *cursor) validExtra() bool {
	switch {
	case c.extra == nil:
		return true
	case c.keys:
		_, ok := keySweepOf(c.extra)
		return ok
	case c.timePos != nil:
		return wideCursorOf(c.extra, c.order) != nil
	}
	return c.order == NewestFirst && len(c.extra) == c.partitions() && slices.Max(c.extra) <= uint64(server.MaxOffset)+1
}

// cursorDecoder accepts only minimal varints, so that a position has exactly one encoding.
type cursorDecoder struct{ binread.Reader }

func (d *cursorDecoder) uvarint(limit uint64) uint64 {
	b := d.Rest()
	v := d.UvarintMax(limit)
	if n := len(b) - d.Len(); n > 1 && b[n-1] == 0 {
		d.Fail("varint is not minimal")
	}
	return v
}

func (d *cursorDecoder) varint() int64 {
	u := d.uvarint(1<<64 - 1)
	return int64(u>>1) ^ -int64(u&1)
}

// count reads a number from 1 to limit.
func (d *cursorDecoder) count(limit int) int {
	n := d.uvarint(uint64(limit))
	if n == 0 {
		d.Fail("empty list")
	}
	return int(n)
}

func (d *cursorDecoder) topicID() (id server.TopicID) {
	d.Fill(id[:])
	return id
}

func (d *cursorDecoder) offsets() []int64 {
	next := make([]int64, d.count(min(MaxPartitions, d.Len())))
	for i := range next {
		next[i] = int64(d.uvarint(uint64(server.MaxOffset) + 1))
	}
	return next
}

// offsetOf returns a partition's next offset and its index among all offsets of the cursor.
// The index is -1 if the partition was added since.
func (c *cursor) offsetOf(ps *partitionState) (next int64, index int) {
	at := int(ps.partition)
	if c.scope == OnePartition {
		at = 0
	}
	for _, t := range c.topics {
		if t.id == ps.topic.ID && at < len(t.next) {
			return t.next[at], index + at
		}
		index += len(t.next)
	}
	return 0, -1
}

// check returns an error unless the cursor can continue the read.
func (c *cursor) check(r *Reader) error {
	mismatch := func(reason string) error { return &Error{Err: ErrCursorMismatch, Reason: reason} }
	topic, scope := &r.topics[0].topic, r.opts.Scope
	sameID := func(t topicOffsets, ts *topicState) bool { return t.id == ts.topic.ID }
	fits := func(t topicOffsets, ts *topicState) bool { return len(t.next) <= int(ts.topic.Partitions) }
	switch {
	case c.scope == SeveralTopics && scope != SeveralTopics:
		return &Error{Err: ErrCursorOfSeveral}
	case c.scope != SeveralTopics && scope == SeveralTopics:
		return &Error{Err: ErrCursorOfTopic}
	case scope == SeveralTopics && !slices.EqualFunc(c.topics, r.topics, sameID):
		return mismatch("it belongs to other topics, or a topic was deleted and re-created; omit it to start over")
	case c.topics[0].id != topic.ID:
		return &Error{Err: ErrTopicRecreated, Topic: topic.Name}
	case r.keys != nil && c.order != RoundRobin:
		return &Error{Err: ErrCursorOrder, Order: c.order}
	case c.keys && c.timePos != nil && r.keys == nil:
		return &Error{Err: ErrCursorOfKeys, Topic: topic.Name}
	case c.keys && c.timePos != nil && c.timePos.partition >= topic.Partitions,
		!c.keys && c.timePos != nil && c.extra != nil && c.extra[0] > uint64(topic.Partitions):
		return mismatch("it has more partitions than the topic")
	case c.scope == OnePartition && scope != OnePartition:
		return mismatch("it belongs to a single partition")
	case c.scope != OnePartition && scope == OnePartition:
		return mismatch("it belongs to the whole topic")
	case scope == OnePartition && c.first != int(r.parts[0].partition):
		return mismatch("it belongs to another partition")
	case !slices.EqualFunc(c.topics, r.topics, fits):
		return mismatch("it has more partitions than the topic")
	case (c.timePos != nil) != (r.timePos != nil):
		return mismatch("the topic now has too many partitions for this cursor; omit it to start over")
	case c.order != r.opts.Order:
		return &Error{Err: ErrCursorOrder, Order: c.order}
	}
	return nil
}

// A tail is counted from the end that a partition had at the first page. If later pages counted
// again, writes would move the start past unread records. A forward read with an offset per
// partition needs nothing more. A NewestFirst read stores its floors, and a wide topic a wideTail.

// floorNumbers returns each partition's distance to its floor. They are in the order of the
// cursor's offsets, because a NewestFirst read gains no partitions.
func (r *Reader) floorNumbers() []uint64 {
	left := make([]uint64, len(r.parts))
	for i := range r.parts {
		left[i] = uint64(max(r.parts[i].next-r.parts[i].floor, 0))
	}
	return left
}

// restoreFloors moves the start of each partition to the floor in the cursor, if there is one.
func (r *Reader) restoreFloors(at *cursor) {
	if r.floors = r.opts.Order == NewestFirst && r.opts.Tail >= 0; !r.floors || at == nil || at.extra == nil {
		return
	}
	for i := range r.parts {
		ps := &r.parts[i]
		if next, index := at.offsetOf(ps); index >= 0 {
			ps.next = max(next-int64(at.extra[index]), ps.offsets.LogStart)
		}
	}
}
