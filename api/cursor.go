package api

import (
	"encoding/base64"
	"encoding/binary"
	"hash/crc32"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/server"
)

// A cursor says where a read of some topics, or of one partition, goes on. It is
// opaque to clients:
//
//	byte     version, 1
//	byte     kind: 0 a whole topic, 1 one partition; by time 2 and 3, newest
//	         first 4 and 5; 6 and 7 are marks; 8 to 10 are several topics; 11 is
//	         a list of keys, and 12 its mark
//	16 bytes topic id, so that a name that was created anew is noticed
//	uvarint  whole topic: the partition whose turn it is; else the partition
//	uvarint  number of offsets; one for a partition
//	uvarint… next offset of each partition, from 0
//	uvarint  of an event's id: how many records the stream has left of its
//	         limit; absent without one. Of a list of keys: where the changes of
//	         the partition whose turn it is go on
//	4 bytes  CRC-32C of all before, big-endian: a cursor that was cut or
//	         altered is refused, not misread
//
// in unpadded URL-safe base64. Several topics have after the kind
//
//	uvarint  the turn, among the partitions of all
//	uvarint  number of topics
//	         for each, by name: its id, the number of offsets, and these
//	uvarint  what is left, as above
//	4 bytes  CRC-32C
//
// A mark, of more partitions than that has room for, has after the topic id
//
//	varint   time of the last record that was passed
//	uvarint  its partition
//	varint   the offset, see mark
//	uvarint  when the read began
//	4 bytes  CRC-32C
//
// That of a list of keys has the partition, its next offset and, as the last number,
// its span.began; the time is 0.
//
// Version 2 has extra numbers between the version and the kind:
//
//	uvarint  how many, at least one
//	uvarint… of a list of keys a keySweep, of a mark a wideCursor, and otherwise the
//	         floors of a read from the newest record back to a tail
//
// Earlier releases reject it, so it is written only if there are any, and only after all
// nodes are upgraded.
const (
	cursorVersion   = 1
	cursorExtended  = 2
	cursorTopic     = 0
	cursorPartition = 1
	cursorOrder     = 2 // times the order
	cursorMark      = 6 // of order time; the next one is newest
	cursorSeveral   = 8 // and the order
	cursorKeys      = 11
	cursorKeysMark  = 12
	// maxMerged is the most partitions that one read merges, and a cursor has;
	// maxTopics the most topics.
	maxMerged = 256
	maxTopics = 100
	// maxCursor bounds the text: 2 + 2 + 256×8 + 2 + 1 + 100×(16+2) + 256×8 + 8 + 4 bytes, as base64.
	maxCursor = 7887
	minCursor = 2 + 16 + 1 + 1 + 1 + 4
)

// castagnoli is never written after its initialization.
var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// cursor is a decoded one.
type cursor struct {
	whole   bool
	several bool
	first   int // whole: the turn, else the partition
	places  []place
	order   order
	mark    *mark
	left    int64    // records of the stream's limit; unlimited: it has none
	keys    bool     // it is of a list of keys …
	began   int64    // … and this is where changes of the first partition go on
	extra   []uint64 // of version 2
}

// place is where a topic goes on: the next offset of each partition, or of one.
type place struct {
	topic server.TopicID
	next  []int64
}

const unlimited = -1

// appendCursor appends where f goes on.
func appendCursor(dst []byte, f *feed) []byte { return appendEventID(dst, f, unlimited) }

// appendEventID appends where a stream goes on that has some records left of its
// limit.
func appendEventID(dst []byte, f *feed, left int64) []byte {
	return appendExtended(dst, f, left, f.extra())
}

// cursorVersions is a Broker whose cluster may have nodes of an earlier release.
type cursorVersions interface{ ExtendedCursors() bool }

var _ cursorVersions = (*server.Broker)(nil)

// mixedCluster reports whether some node may reject cursors of version 2.
func (s *Server) mixedCluster() bool {
	b, ok := s.broker.(cursorVersions)
	return ok && !b.ExtendedCursors()
}

// extra returns the numbers that need a cursor of version 2.
func (f *feed) extra() []uint64 {
	switch {
	case f.version1:
	case f.keys:
		return f.sweep.numbers()
	case f.wide != nil:
		return f.wide.numbers(f)
	case f.floors:
		return f.floorNumbers()
	}
	return nil
}

func appendExtended(dst []byte, f *feed, left int64, extra []uint64) []byte {
	var raw [minCursor + maxMerged*binary.MaxVarintLen64]byte
	b := append(raw[:0], cursorVersion)
	if len(extra) > 0 {
		b = binary.AppendUvarint(append(raw[:0], cursorExtended), uint64(len(extra)))
		for _, n := range extra {
			b = binary.AppendUvarint(b, n)
		}
	}
	switch {
	case f.mark != nil:
		kind, m := cursorMark+byte(f.order-orderTime), *f.mark
		if f.keys {
			kind = cursorKeysMark
		}
		if f.keys && f.turn < len(f.spans) {
			m.partition, m.offset, m.began = int32(f.turn), f.spans[f.turn].next, f.spans[f.turn].began
		}
		b = m.append(append(append(b, kind), f.sources[0].topic.ID[:]...))
	case f.keys && f.turn < len(f.spans):
		b = append(append(b, cursorKeys), f.sources[0].topic.ID[:]...)
		b = f.appendOffsets(binary.AppendUvarint(b, uint64(f.turn)), f.sources[0])
		left = f.spans[f.turn].began
	case f.several:
		b = binary.AppendUvarint(append(b, cursorSeveral+byte(f.order)), uint64(f.turn))
		b = binary.AppendUvarint(b, uint64(len(f.sources)))
		for _, src := range f.sources {
			b = f.appendOffsets(append(b, src.topic.ID[:]...), src)
		}
	default:
		kind, first := byte(cursorTopic), f.turn
		if f.keys { // all are listed: what follows are changes, of any partition
			first = 0
		}
		if !f.whole {
			kind, first = cursorPartition, int(f.spans[0].partition)
		}
		b = append(append(b, cursorOrder*byte(f.order)+kind), f.sources[0].topic.ID[:]...)
		b = f.appendOffsets(binary.AppendUvarint(b, uint64(first)), f.sources[0])
	}
	if left != unlimited {
		b = binary.AppendUvarint(b, uint64(left))
	}
	b = binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
	return base64.RawURLEncoding.AppendEncode(dst, b)
}

// appendOffsets appends the next offsets of a topic. Its partitions are in their
// order, also when some have joined later.
func (f *feed) appendOffsets(b []byte, src *source) []byte {
	n := uint64(0)
	for i := range f.spans {
		if f.spans[i].source == src {
			n++
		}
	}
	b = binary.AppendUvarint(b, n)
	for i := range f.spans {
		if f.spans[i].source == src {
			b = binary.AppendUvarint(b, uint64(f.spans[i].next))
		}
	}
	return b
}

// parseCursor decodes a cursor. Whether it fits the read is fits's to say.
func parseCursor(name, text string) (cursor, error) {
	bad := func(why string) (cursor, error) {
		return cursor{}, &problem.Error{
			Code: problem.CodeInvalidCursor, Members: problem.Members{Parameter: name},
			Detail: name + ": " + why + "; pass a cursor exactly as the API returned it",
		}
	}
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
	c, version := cursor{left: unlimited}, body[0]
	if body = body[1:]; version == cursorExtended && !c.cutExtra(&body) {
		return bad("is malformed")
	}
	if version != cursorVersion && version != cursorExtended || body[0] > cursorKeysMark {
		return bad("has an unsupported version")
	}
	if !c.parse(body[0], body[1:]) || !c.extraFits() {
		return bad("is malformed")
	}
	return c, nil
}

// cutExtra takes the numbers of version 2 off b, and leaves at least the kind.
func (c *cursor) cutExtra(b *[]byte) bool {
	count, ok := cutUvarint(b)
	if !ok || count < 1 || count > uint64(len(*b)) {
		return false
	}
	c.extra = make([]uint64, count)
	for i := range c.extra {
		if c.extra[i], ok = cutUvarint(b); !ok {
			return false
		}
	}
	return len(*b) > 0
}

// extraFits reports whether the numbers of version 2 are valid for the kind of cursor.
func (c *cursor) extraFits() (ok bool) {
	switch {
	case c.extra == nil:
		return true
	case c.keys:
		_, ok = keySweepOf(c.extra)
	case c.mark != nil:
		ok = wideCursorOf(c.extra, c.order) != nil
	default:
		ok = c.floorsFit()
	}
	return ok
}

// parse reads what follows the kind.
func (c *cursor) parse(kind byte, b []byte) bool {
	partitions, turns := 0, 0
	c.keys = kind == cursorKeys || kind == cursorKeysMark
	switch {
	case kind == cursorKeysMark:
		c.whole, c.mark = true, new(mark)
		return c.cutTopic(&b) && c.mark.parse(b)
	case kind >= cursorSeveral && kind < cursorKeys:
		c.whole, c.several, c.order = true, true, order(kind-cursorSeveral)
		first, ok1 := cutUvarint(&b)
		count, ok2 := cutUvarint(&b)
		if !ok1 || !ok2 || first >= maxMerged || count < 1 || count > maxTopics {
			return false
		}
		c.first = int(first)
		for range count {
			if !c.cutTopic(&b) || !c.cutOffsets(&b) {
				return false
			}
			partitions += len(c.places[len(c.places)-1].next)
		}
		turns = partitions
	case kind >= cursorMark && kind < cursorSeveral:
		c.whole, c.order, c.mark = true, orderTime+order(kind-cursorMark), new(mark)
		return c.cutTopic(&b) && c.mark.parse(b)
	default:
		if c.keys {
			kind = cursorTopic // but for its end
		}
		c.whole, c.order = kind%cursorOrder == cursorTopic, order(kind/cursorOrder)
		ok := c.cutTopic(&b)
		first, ok1 := cutUvarint(&b)
		if !ok || !ok1 || first > 1<<31-1 || !c.cutOffsets(&b) {
			return false
		}
		c.first, partitions, turns = int(first), len(c.places[0].next), int(first)+1
		if c.whole {
			turns = partitions
		} else if partitions != 1 {
			return false
		}
	}
	if partitions > maxMerged || c.first >= turns {
		return false
	}
	if len(b) == 0 {
		return !c.keys
	}
	left, ok := cutUvarint(&b)
	if c.keys {
		c.began = int64(left)
	} else {
		c.left = int64(left)
	}
	return ok && left <= uint64(server.MaxOffset) && len(b) == 0
}

// cutTopic takes a topic's id off b.
func (c *cursor) cutTopic(b *[]byte) bool {
	var id server.TopicID
	if len(*b) < len(id) {
		return false
	}
	*b = (*b)[copy(id[:], *b):]
	c.places = append(c.places, place{topic: id})
	return true
}

// cutOffsets takes the next offsets of the last topic off b.
func (c *cursor) cutOffsets(b *[]byte) bool {
	count, ok := cutUvarint(b)
	if !ok || count < 1 || count > maxMerged || count > uint64(len(*b)) {
		return false
	}
	next := make([]int64, count)
	for i := range next {
		n, ok := cutUvarint(b)
		if !ok || n > uint64(server.MaxOffset)+1 {
			return false
		}
		next[i] = int64(n)
	}
	c.places[len(c.places)-1].next = next
	return true
}

// append appends the numbers of a mark.
func (m *mark) append(b []byte) []byte {
	b = binary.AppendVarint(b, m.time)
	b = binary.AppendUvarint(b, uint64(m.partition))
	b = binary.AppendVarint(b, m.offset)
	return binary.AppendUvarint(b, uint64(m.began))
}

// parse reads the numbers of a mark.
func (m *mark) parse(b []byte) bool {
	var ok [4]bool
	var partition, began uint64
	m.time, ok[0] = cutVarint(&b)
	partition, ok[1] = cutUvarint(&b)
	m.offset, ok[2] = cutVarint(&b)
	began, ok[3] = cutUvarint(&b)
	m.partition, m.began = int32(partition), int64(began)
	return ok == [4]bool{true, true, true, true} && len(b) == 0 &&
		m.time >= -1 && m.offset >= -1 && partition < 1<<31 && began <= uint64(server.MaxOffset)
}

// cutVarint takes a minimally encoded varint off b.
func cutVarint(b *[]byte) (int64, bool) {
	u, ok := cutUvarint(b)
	return int64(u>>1) ^ -int64(u&1), ok
}

// cutUvarint takes a minimally encoded uvarint off b.
func cutUvarint(b *[]byte) (uint64, bool) {
	v, n := binary.Uvarint(*b)
	if n <= 0 || n > 1 && (*b)[n-1] == 0 {
		return 0, false
	}
	*b = (*b)[n:]
	return v, true
}

// next is where a span goes on; false: its topic has got the partition since.
func (c *cursor) next(sp *span) (offset int64, ok bool) {
	for i := range c.places {
		p, at := &c.places[i], int(sp.partition)
		if p.topic != sp.topic.ID {
			continue
		}
		if !c.whole {
			at = 0
		}
		if at < len(p.next) {
			return p.next[at], true
		}
	}
	return 0, false
}

// fits judges the cursor by what is to be read.
func (c *cursor) fits(name string, f *feed) error {
	what := ""
	switch {
	case c.several && !f.several:
		what = "it belongs to /v1/records"
	case f.several && !c.several:
		what = "it belongs to a single topic: use it with that topic's records path"
	case f.several && !slices.EqualFunc(c.places, f.sources, func(p place, src *source) bool { return p.topic == src.topic.ID }):
		what = "it belongs to other topics, or a topic was deleted and re-created; omit it to start over"
	case c.places[0].topic != f.sources[0].topic.ID:
		return topicIDMismatch(f.sources[0].topic.Name)
	case f.keys && !c.keys && (c.order != orderTurns || c.mark != nil):
		what = "it belongs to a read with order=, which a key listing does not support: omit it"
	case c.keys && c.mark != nil && !f.keys:
		what = "it belongs to the key listing at " + f.sources[0].topic.Name + "/keys"
	case c.keys && c.mark != nil && c.mark.partition >= f.sources[0].topic.Partitions:
		what = "it has more partitions than the topic"
	case !c.keys && c.mark != nil && c.extra != nil && c.extra[0] > uint64(f.sources[0].topic.Partitions):
		what = "it has more partitions than the topic"
	case f.whole && !c.whole:
		what = "it belongs to a single partition"
	case c.whole && !f.whole:
		what = "it belongs to the whole topic"
	case !f.whole && c.first != int(f.spans[0].partition):
		what = "it belongs to another partition"
	default:
		for i, src := range f.sources {
			if len(c.places[i].next) > int(src.topic.Partitions) {
				what = "it has more partitions than the topic"
			}
		}
		if what == "" {
			return nil
		}
	}
	return &problem.Error{Code: problem.CodeInvalidCursor, Detail: name + ": " + what, Members: problem.Members{Parameter: name}}
}

// ordered judges the cursor by the order of the read that it is to go on with.
func (c *cursor) ordered(name string, f *feed) error {
	what := ""
	switch {
	case (c.mark != nil) != (f.mark != nil):
		what = "the topic now has too many partitions for this cursor; omit it to start over"
	case c.order == f.order:
		return nil
	case c.order == orderTurns:
		what = "it belongs to a read without order=: omit order"
	default:
		what = "it belongs to a read with order=" + c.order.String() + ": pass the same order again"
	}
	return &problem.Error{Code: problem.CodeInvalidCursor, Detail: name + ": " + what, Members: problem.Members{Parameter: name}}
}
