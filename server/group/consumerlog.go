package group

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
)

// The record types of a ConsumerGroup, numbered as in Kafka: the group epoch, a member's metadata,
// the target assignment's epoch, a member's target assignment, and a member's current assignment.
const (
	keyConsumerGroup        = 3
	keyConsumerMember       = 5
	keyConsumerTarget       = 6
	keyConsumerTargetMember = 7
	keyConsumerCurrent      = 8
)

// ConsumerEntry is a decoded log record of a ConsumerGroup.
type ConsumerEntry struct {
	kind          uint16
	group, member string
	deleted       bool
	epoch         int32 // group epoch or target assignment epoch, depending on kind
	hash          int64
	fields        consumerMember // only the fields that this kind of record stores are set
}

func consumerKey(kind uint16, names ...string) []byte {
	b := binary.BigEndian.AppendUint16(nil, kind)
	for _, n := range names {
		b = kbin.AppendString(b, n)
	}
	return b
}

// noTags is the empty list of tagged fields that ends a structure in Kafka's encoding.
const noTags = 0

func epochValue(epoch int32, hash int64) []byte {
	b := kbin.AppendInt32([]byte{0, 0}, epoch)
	if hash == 0 {
		return append(b, noTags)
	}
	return kbin.AppendInt64(append(b, 1, 0, 8), hash) // one tag: number 0, 8 bytes
}

func orNull(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}

// metadataValue encodes the member's metadata record: its client details and subscription.
func (m *consumerMember) metadataValue() []byte {
	b := kbin.AppendCompactNullableString([]byte{0, 0}, orNull(m.instance))
	b = kbin.AppendCompactNullableString(b, orNull(m.rack))
	b = kbin.AppendCompactString(b, m.clientID)
	b = kbin.AppendCompactString(b, m.host)
	b = kbin.AppendCompactArrayLen(b, len(m.names))
	for _, n := range m.names {
		b = kbin.AppendCompactString(b, n)
	}
	b = kbin.AppendCompactNullableString(b, orNull(m.regex))
	b = kbin.AppendInt32(b, int32(m.rebalance.Milliseconds()))
	b = kbin.AppendCompactNullableString(b, orNull(m.assignor))
	if m.classic == nil {
		return append(b, noTags)
	}
	tag := m.classic.append(nil)
	b = binary.AppendUvarint(append(b, 1, classicMetadataTag), uint64(len(tag)))
	return append(b, tag...)
}

// classicMetadataTag is the tagged field of a member's metadata record that holds Kafka's ClassicMemberMetadata.
const classicMetadataTag = 0

func (c *classicMetadata) append(b []byte) []byte {
	const notNull = 1
	b = kbin.AppendInt32(append(b, notNull), int32(c.session.Milliseconds()))
	b = kbin.AppendCompactArrayLen(b, len(c.protocols))
	for _, p := range c.protocols {
		b = kbin.AppendCompactString(b, p.Name)
		b = append(kbin.AppendCompactBytes(b, p.Metadata), noTags)
	}
	return append(b, noTags)
}

// readClassicMetadata returns nil for a null structure. ok is false if the field is malformed.
func readClassicMetadata(v *kbin.Reader) (c *classicMetadata, ok bool) {
	if v.Uvarint() == 0 {
		return nil, v.Ok()
	}
	c = &classicMetadata{session: time.Duration(v.Int32()) * time.Millisecond}
	for range v.CompactArrayLen() {
		// The bytes are copied because the replay reuses its buffer.
		c.protocols = append(c.protocols, Protocol{Name: v.CompactString(), Metadata: bytes.Clone(v.CompactBytes())})
		eachTag(v, func(uint32, *kbin.Reader) {})
	}
	return c, v.Ok() && len(c.protocols) > 0
}

// targetValue encodes the member's target assignment record.
func (m *consumerMember) targetValue() []byte {
	return append(appendParts([]byte{0, 0}, partitionsOf(m.target), nil), noTags)
}

// currentValue encodes the member's current assignment record.
func (m *consumerMember) currentValue() []byte {
	b := kbin.AppendInt32([]byte{0, 0}, m.epoch)
	b = kbin.AppendInt32(b, m.prevEpoch)
	b = kbin.AppendInt8(b, int8(m.state))
	b = appendParts(b, partitionsOf(m.assigned), m.assigned)
	b = appendParts(b, partitionsOf(m.revoking), m.revoking)
	return append(b, noTags)
}

// appendParts encodes sorted partitions, grouped by topic. If since is not nil, it adds the epoch
// in which each partition was assigned, as a tagged field.
func appendParts(b []byte, parts []PartitionID, since map[PartitionID]int32) []byte {
	topics := 0
	for i := range parts {
		if i == 0 || parts[i].Topic != parts[i-1].Topic {
			topics++
		}
	}
	b = kbin.AppendCompactArrayLen(b, topics)
	for len(parts) > 0 {
		n := 1
		for n < len(parts) && parts[n].Topic == parts[0].Topic {
			n++
		}
		b = append(b, parts[0].Topic[:]...)
		b = kbin.AppendCompactArrayLen(b, n)
		for _, p := range parts[:n] {
			b = kbin.AppendInt32(b, p.Partition)
		}
		if since == nil {
			b = append(b, noTags)
		} else {
			epochs := kbin.AppendCompactArrayLen(nil, n)
			for _, p := range parts[:n] {
				epochs = kbin.AppendInt32(epochs, since[p])
			}
			b = binary.AppendUvarint(append(b, 1, 0), uint64(len(epochs)))
			b = append(b, epochs...)
		}
		parts = parts[n:]
	}
	return b
}

// parseConsumer decodes a log record of a ConsumerGroup.
func parseConsumer(key, value []byte) (*ConsumerEntry, error) {
	k := kbin.Reader{Src: key}
	e := &ConsumerEntry{kind: uint16(k.Int16()), group: k.String(), deleted: value == nil}
	if e.kind != keyConsumerGroup && e.kind != keyConsumerTarget {
		e.member = k.String()
	}
	if !k.Ok() || len(k.Src) > 0 {
		return nil, fmt.Errorf("%w: key of a consumer group's record: %d bytes are left", ErrCorrupt, len(k.Src))
	}
	if e.deleted {
		return e, nil
	}
	v := kbin.Reader{Src: value}
	if version := v.Int16(); version != 0 {
		return nil, fmt.Errorf("%w: version %d of a consumer group's record", ErrCorrupt, version)
	}
	if !e.read(&v) {
		return nil, fmt.Errorf("%w: classic metadata of member %q in group %q", ErrCorrupt, e.member, e.group)
	}
	if !v.Ok() || len(v.Src) > 0 {
		return nil, fmt.Errorf("%w: record of consumer group %q: %d bytes are left", ErrCorrupt, e.group, len(v.Src))
	}
	return e, nil
}

// read decodes the record's value according to e.kind. It reports whether the tagged fields are valid.
func (e *ConsumerEntry) read(v *kbin.Reader) (ok bool) {
	m := &e.fields
	switch e.kind {
	case keyConsumerGroup, keyConsumerTarget:
		e.epoch = v.Int32()
		eachTag(v, func(tag uint32, b *kbin.Reader) {
			if tag == 0 {
				e.hash = b.Int64()
			}
		})
		return true
	case keyConsumerMember:
		m.instance, m.rack = orEmpty(v.CompactNullableString()), orEmpty(v.CompactNullableString())
		m.clientID, m.host = v.CompactString(), v.CompactString()
		for range v.CompactArrayLen() {
			m.names = append(m.names, v.CompactString())
		}
		m.regex = orEmpty(v.CompactNullableString())
		m.rebalance = time.Duration(v.Int32()) * time.Millisecond
		m.assignor = orEmpty(v.CompactNullableString())
	case keyConsumerTargetMember:
		m.target = make(map[PartitionID]struct{})
		for p := range readParts(v) {
			m.target[p] = struct{}{}
		}
	default:
		m.epoch, m.prevEpoch, m.state = v.Int32(), v.Int32(), memberState(v.Int8())
		m.assigned = readParts(v)
		m.revoking = readParts(v)
	}
	ok = true
	eachTag(v, func(tag uint32, b *kbin.Reader) {
		if e.kind == keyConsumerMember && tag == classicMetadataTag {
			m.classic, ok = readClassicMetadata(b)
		}
	})
	return ok
}

// readParts decodes partitions and the epoch in which each was assigned, or 0 if the record does not store it.
func readParts(v *kbin.Reader) map[PartitionID]int32 {
	parts := make(map[PartitionID]int32)
	for range v.CompactArrayLen() {
		id := v.Uuid()
		var list []PartitionID
		for range v.CompactArrayLen() {
			list = append(list, PartitionID{Topic: id, Partition: v.Int32()})
		}
		for _, p := range list {
			parts[p] = 0
		}
		eachTag(v, func(tag uint32, b *kbin.Reader) {
			if tag != 0 || b.CompactArrayLen() != int32(len(list)) {
				return
			}
			for _, p := range list {
				parts[p] = b.Int32()
			}
		})
	}
	return parts
}

// eachTag visits the tagged fields that end a structure. Bytes that visit does not read are skipped.
func eachTag(v *kbin.Reader, visit func(tag uint32, b *kbin.Reader)) {
	for n := v.Uvarint(); n > 0 && v.Ok(); n-- {
		tag := v.Uvarint()
		b := kbin.Reader{Src: v.Span(int(v.Uvarint()))}
		visit(tag, &b)
	}
}

// ConsumerLog accumulates the state of one ConsumerGroup during a replay of __consumer_offsets.
type ConsumerLog struct {
	epoch, targetEpoch int32
	hash               int64
	changed            int64
	members            map[string]*consumerMember
	alive              bool
}

// Alive reports whether the group exists. It is meaningful only after the whole log has been replayed,
// because a member's records may precede the group's own record, as they do after compaction.
func (l *ConsumerLog) Alive() bool { return l.alive }

// Take applies the group's next record. at is the record's time in Unix milliseconds.
func (l *ConsumerLog) Take(e *ConsumerEntry, at int64) {
	if l.members == nil {
		l.members = make(map[string]*consumerMember)
	}
	m := l.members[e.member]
	if m == nil && !e.deleted && e.member != "" {
		m = &consumerMember{}
		l.members[e.member] = m
	}
	switch {
	case e.kind == keyConsumerGroup:
		l.alive, l.epoch, l.hash, l.changed = !e.deleted, e.epoch, e.hash, at
	case e.kind == keyConsumerTarget:
		l.targetEpoch = e.epoch
	case e.deleted:
		if e.kind == keyConsumerMember {
			delete(l.members, e.member)
		}
	case e.kind == keyConsumerMember:
		e.fields.target, e.fields.assigned, e.fields.revoking = m.target, m.assigned, m.revoking
		e.fields.epoch, e.fields.prevEpoch, e.fields.state = m.epoch, m.prevEpoch, m.state
		*m = e.fields
		m.id = e.member
	case e.kind == keyConsumerTargetMember:
		m.target = e.fields.target
	default:
		m.assigned, m.revoking = e.fields.assigned, e.fields.revoking
		m.epoch, m.prevEpoch, m.state = e.fields.epoch, e.fields.prevEpoch, e.fields.state
	}
}

// RestoreConsumerGroup rebuilds a group from its replayed log. Each member gets a full session
// timeout, starting at now, to contact the new coordinator.
//
// If one write failed and a later one succeeded, the log is inconsistent, and two repairs may be needed.
// First, the group epoch may be lower than the epoch of a member or of the target assignment. It is then
// raised above both. Second, a partition may have two owners. The member that got it later loses it, which
// is safe because that member was never sent the assignment.
func RestoreConsumerGroup(now int64, id string, l *ConsumerLog, cfg Config, topics Catalog) *ConsumerGroup {
	g := NewConsumerGroup(id, cfg, topics)
	g.epoch, g.targetEpoch, g.hash, g.changed = l.epoch, l.targetEpoch, l.hash, l.changed
	maxEpoch := l.targetEpoch
	for member, m := range l.members {
		if m.id != member {
			g.removed[member] = 0 // leftover assignment records, which the next write deletes
			continue
		}
		if m.target == nil {
			m.target = make(map[PartitionID]struct{})
		}
		if m.assigned == nil {
			m.assigned = make(map[PartitionID]int32)
		}
		if m.revoking == nil {
			m.revoking = make(map[PartitionID]int32)
		}
		g.keepAlive(now, m)
		if m.state == unrevoked && m.classic == nil { // the deadline of a classic member starts with its heartbeat
			m.revokeBy = now + m.rebalance.Milliseconds()
		}
		g.members[member] = m
		if m.instance != "" {
			g.static[m.instance] = member
		}
		maxEpoch = max(maxEpoch, m.epoch)
	}
	if maxEpoch > g.epoch {
		g.epoch, g.dirty.epoch = maxEpoch+1, true
	}
	for _, member := range g.ids() {
		g.restoreOwnership(g.members[member])
	}
	return g
}

// restoreOwnership registers a restored member as the holder of its partitions. If two members hold
// a partition, the one that got it later loses it.
func (g *ConsumerGroup) restoreOwnership(m *consumerMember) {
	for _, set := range []map[PartitionID]int32{m.assigned, m.revoking} {
		for p, since := range set {
			other := g.members[g.holders[p]]
			if other == nil || other == m {
				g.holders[p] = m.id
				continue
			}
			later := m
			if at, ok := other.assigned[p]; ok && at > since {
				later, g.holders[p] = other, m.id
			}
			delete(later.assigned, p)
			later.dirty.current = true
		}
	}
}

// onStored handles the result of a log write, and sends the replies that waited for that write. If the
// write failed, it fails those replies instead and marks the group's entire state to be written again.
func (g *ConsumerGroup) onStored(e *Stored) {
	if e.Err == nil {
		g.storedSeq = max(g.storedSeq, e.Seq)
		maps.DeleteFunc(g.removed, func(_ string, seq uint64) bool { return seq > 0 && seq <= g.storedSeq })
	} else {
		g.dirty = dirtyGroup{epoch: true, target: true}
		for _, m := range g.members {
			m.dirty = dirtyMember{metadata: true, target: true, current: true}
		}
		for id := range g.removed {
			g.removed[id] = 0
		}
		if e.Seq == g.lastSeq {
			g.storedSeq = e.Seq // no write is in flight any more
		}
	}
	g.waiting = slices.DeleteFunc(g.waiting, func(w waitingReply) bool {
		switch {
		case e.Err == nil && w.seq <= g.storedSeq:
			g.out = append(g.out, w.reply)
		case e.Err != nil && w.seq >= e.Seq: // later replies also depend on the failed write
			g.out = append(g.out, Reply{Token: w.reply.Token, Err: e.Err, MemberID: w.reply.MemberID})
		default:
			return false
		}
		return true
	})
	if e.Err == nil && len(g.obsolete) > 0 { // the upgrade is stored, so the changes that waited for it can follow
		for _, w := range g.waiting {
			g.reply(w.reply)
		}
		g.obsolete, g.waiting = nil, nil
		g.flush()
	}
}

// flush ends a Step call. It requests a log write (a Store effect) for the group's changes, and delays the
// call's replies until all writes in flight have completed.
func (g *ConsumerGroup) flush() {
	if g.upgrading() {
		for _, r := range g.stepReplies {
			g.waiting = append(g.waiting, waitingReply{seq: g.lastSeq + 1, reply: r})
		}
		return
	}
	records := g.takeChanges()
	if len(records) > 0 {
		g.lastSeq++
		g.out = append(g.out, Store{Seq: g.lastSeq, Records: records})
		for id, seq := range g.removed {
			if seq == 0 {
				g.removed[id] = g.lastSeq
			}
		}
	}
	for _, r := range g.stepReplies {
		if g.storedSeq < g.lastSeq {
			g.waiting = append(g.waiting, waitingReply{seq: g.lastSeq, reply: r})
		} else {
			g.out = append(g.out, r)
		}
	}
}
