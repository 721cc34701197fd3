package group

import (
	"encoding/binary"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// MaxOffsetMetadata is the maximum size in bytes of the metadata that a client stores with a
// committed offset. It equals Kafka's default.
const MaxOffsetMetadata = 4096

// TopicPartition identifies a partition by topic name.
type TopicPartition struct {
	Topic     string
	Partition int32
}

// Commit is a committed offset.
type Commit struct {
	Offset      int64
	LeaderEpoch int32 // leader epoch of the record before Offset, or -1 if unknown
	Metadata    string
	At          int64 // commit time in Unix milliseconds
	// TopicID distinguishes the topic from a later one with the same name. It is zero if the
	// coordinator did not know the id.
	TopicID [16]byte `json:",omitzero"`
	// Mirrored is set if a mirror copied the offset from another cluster. Clients never see it.
	Mirrored bool `json:",omitempty"`
	// KnownPartitions is how many partitions of the topic are not new to the group, or 0 if that was not recorded.
	// The coordinator sets it, and clients never see it.
	KnownPartitions int32 `json:",omitempty"`
	// AsOf is the id of the topic's latest rewind when Offset was read. For 0, the coordinator stores the current one.
	AsOf int64 `json:",omitempty"`
}

// BeforeRewinds is the Commit.AsOf of an offset that was read before the first rewind. It is stored as 0.
const BeforeRewinds = 1

// asOfTag is the tagged field that holds Commit.AsOf, as a big-endian int64.
const asOfTag = 10_002

// AsOf returns Commit.AsOf of a decoded offset record.
func AsOf(v *kmsg.OffsetCommitValue) (id int64) {
	v.UnknownTags.Each(func(tag uint32, b []byte) {
		if tag == asOfTag && len(b) == 8 {
			id = int64(binary.BigEndian.Uint64(b))
		}
	})
	return id
}

// mirroredTag is the empty tagged field that marks a mirrored offset's record. Kafka numbers its own tags
// from 0, and its readers skip unknown ones.
const mirroredTag = 10_000

// knownPartitionsTag is the tagged field that holds Commit.KnownPartitions, as a big-endian int32.
const knownPartitionsTag = 10_001

func knownPartitions(v *kmsg.OffsetCommitValue) (count int32) {
	v.UnknownTags.Each(func(tag uint32, b []byte) {
		if tag == knownPartitionsTag && len(b) == 4 {
			count = max(int32(binary.BigEndian.Uint32(b)), 0)
		}
	})
	return count
}

// IsMirrored reports whether a decoded offset record has the mark of Commit.Mirrored.
func IsMirrored(v *kmsg.OffsetCommitValue) (yes bool) {
	v.UnknownTags.Each(func(tag uint32, _ []byte) { yes = yes || tag == mirroredTag })
	return yes
}

// Kept is a committed offset as the coordinator keeps it in memory. Place is the offset of the commit's own
// record in __consumer_offsets. Of two commits for the same partition, the one with the higher Place is current.
type Kept struct {
	Commit
	Place int64
	Since int64 // commit time in Unix milliseconds, on a clock that never jumps; used to expire the offset
}

// OffsetKey returns the key of an offset commit record, in Kafka's format.
func OffsetKey(group string, tp TopicPartition) []byte {
	key := kmsg.NewOffsetCommitKey()
	key.Version, key.Group, key.Topic, key.Partition = 1, group, tp.Topic, tp.Partition
	return key.AppendTo(nil)
}

// Value encodes the commit as a record value in Kafka's format: version 4 if it has a topic id or a tagged field,
// otherwise version 3.
func (c *Commit) Value() []byte {
	v := kmsg.NewOffsetCommitValue()
	v.Version, v.TopicID = 3, c.TopicID
	if c.TopicID != ([16]byte{}) {
		v.Version = 4
	}
	if c.Mirrored {
		v.Version = 4
		v.UnknownTags.Set(mirroredTag, nil)
	}
	if c.KnownPartitions > 0 {
		v.Version = 4
		v.UnknownTags.Set(knownPartitionsTag, binary.BigEndian.AppendUint32(nil, uint32(c.KnownPartitions)))
	}
	if c.AsOf > BeforeRewinds {
		v.Version = 4
		v.UnknownTags.Set(asOfTag, binary.BigEndian.AppendUint64(nil, uint64(c.AsOf)))
	}
	v.Offset, v.LeaderEpoch, v.Metadata, v.CommitTimestamp = c.Offset, c.LeaderEpoch, c.Metadata, c.At
	return v.AppendTo(nil)
}

// Entry is a decoded record of __consumer_offsets. It is a tombstone if Metadata, Commit and Consumer are all nil.
type Entry struct {
	Group string
	// OfOffset is set for an offset commit record, as opposed to a group metadata record.
	OfOffset  bool
	Partition TopicPartition
	Commit    *Commit
	Metadata  *Metadata
	// Consumer is set for a record of a ConsumerGroup. Pass it to ConsumerLog.Take.
	Consumer *ConsumerEntry
}

// GroupKey returns the key of a classic group's metadata record.
func GroupKey(group string) []byte { return groupKey(group) }

// Parse decodes a record of __consumer_offsets. ok is false for record types that this release does not
// write; the caller should skip them. Errors wrap ErrCorrupt.
func Parse(key, value []byte) (e Entry, ok bool, err error) {
	if len(key) < 2 {
		return e, false, fmt.Errorf("%w: a key of %d bytes", ErrCorrupt, len(key))
	}
	switch binary.BigEndian.Uint16(key) {
	case 0, 1:
		k := kmsg.NewOffsetCommitKey()
		if err := k.ReadFrom(key); err != nil {
			return e, false, fmt.Errorf("%w: offset key: %w", ErrCorrupt, err)
		}
		e = Entry{Group: k.Group, OfOffset: true, Partition: TopicPartition{Topic: k.Topic, Partition: k.Partition}}
		if value == nil {
			return e, true, nil
		}
		v := kmsg.NewOffsetCommitValue()
		if err := v.ReadFrom(value); err != nil {
			return e, false, fmt.Errorf("%w: offset of group %q: %w", ErrCorrupt, k.Group, err)
		}
		e.Commit = &Commit{
			Offset: v.Offset, LeaderEpoch: v.LeaderEpoch, Metadata: v.Metadata, At: v.CommitTimestamp, TopicID: v.TopicID,
			Mirrored: IsMirrored(&v), KnownPartitions: knownPartitions(&v), AsOf: AsOf(&v),
		}
		return e, true, nil
	case 2:
		k := kmsg.NewGroupMetadataKey()
		if err := k.ReadFrom(key); err != nil {
			return e, false, fmt.Errorf("%w: group key: %w", ErrCorrupt, err)
		}
		e = Entry{Group: k.Group}
		if value == nil {
			return e, true, nil
		}
		e.Metadata, err = parseMetadata(k.Group, value)
		return e, err == nil, err
	case keyConsumerGroup, keyConsumerMember, keyConsumerTarget, keyConsumerTargetMember, keyConsumerCurrent:
		c, err := parseConsumer(key, value)
		if err != nil {
			return e, false, err
		}
		return Entry{Group: c.group, Consumer: c}, true, nil
	}
	return e, false, nil
}
