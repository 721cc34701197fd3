package backup

import (
	"cmp"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server/client"
	"github.com/chroniklog/chronik/server/group"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
	"github.com/chroniklog/chronik/storage/record"
)

// offsetsTopic is where groups keep what they have committed.
const offsetsTopic = "__consumer_offsets"

// offsetRecord is a committed offset in the groups' log, or its deletion.
type offsetRecord struct {
	client.GroupOffset
	group    string
	topicID  [16]byte // zero in older records
	deleted  bool
	hasEpoch bool  // only Kafka consumers commit a leader epoch
	asOf     int64 // as in group.Commit
	at       int64 // offset of the record
	time     int64 // its timestamp
}

type offsetKey struct {
	group string
	client.TopicPartition
}

func (o *offsetRecord) key() offsetKey { return offsetKey{o.group, o.TopicPartition} }

// eachOffset decodes a batch of the groups' log, whose records have Kafka's form.
func eachOffset(batch []byte, fn func(*offsetRecord)) error {
	var reader record.Reader
	h, err := reader.Reset(batch, 0)
	if err != nil {
		return err
	}
	for r := (record.Record{}); !h.Control() && reader.Next(&r); {
		if len(r.Key) < 2 || binary.BigEndian.Uint16(r.Key) > 1 {
			continue // about members
		}
		key, value := kmsg.NewOffsetCommitKey(), kmsg.NewOffsetCommitValue()
		err := key.ReadFrom(r.Key)
		if err == nil && r.Value != nil {
			err = value.ReadFrom(r.Value)
		}
		if err != nil {
			return fmt.Errorf("record at %d: %w", r.Offset, err)
		}
		fn(&offsetRecord{
			GroupOffset: client.GroupOffset{
				TopicPartition: client.TopicPartition{Topic: key.Topic, Partition: key.Partition},
				Offset:         value.Offset, Metadata: value.Metadata, Mirrored: group.IsMirrored(&value),
			},
			group: key.Group, topicID: value.TopicID, deleted: r.Value == nil, hasEpoch: value.LeaderEpoch >= 0, at: r.Offset, time: r.Timestamp,
			asOf: group.AsOf(&value),
		})
	}
	return reader.Err()
}

// offsetsLog replays one partition of the groups' log.
type offsetsLog struct {
	// point ends the commits outside of transactions that count: the records that
	// were written before later ones may be missing.
	point     int64
	offsets   map[offsetKey]*offsetRecord
	undecided map[int64][]*offsetRecord // of open transactions, by producer
	// losses is nil unless transactions may be incomplete. frozen are the offsets
	// that an incomplete one has committed.
	losses *losses
	frozen map[offsetKey]bool
	taken  func(o, replaced *offsetRecord) // may be nil, as may replaced
	resume func(*offsetRecord)             // see resumer; may be nil
}

func (l *offsetsLog) apply(batch []byte, h *record.Header) error {
	m, marker, err := record.ParseMarker(batch)
	if err != nil {
		return err
	}
	if marker {
		if m.Commit {
			l.commit(&m, h.MaxTimestamp)
		}
		delete(l.undecided, h.ProducerID)
		return nil
	}
	return eachOffset(batch, func(o *offsetRecord) {
		if l.resume != nil {
			l.resume(o)
		}
		if h.Transactional() {
			l.undecided[h.ProducerID] = append(l.undecided[h.ProducerID], o)
		} else if o.at < l.point {
			l.take(o)
		}
	})
}

func (l *offsetsLog) commit(m *record.Marker, ts int64) {
	list := l.undecided[m.ProducerID]
	// A transaction that continues from an aborted one would make the group skip that one's input.
	if l.losses != nil && (l.losses.lost(m, ts) || slices.ContainsFunc(list, func(o *offsetRecord) bool { return l.frozen[o.key()] })) {
		l.losses.abort(decision{m.ProducerID, m.Number})
		for _, o := range list {
			l.frozen[o.key()] = true
		}
	}
	for _, o := range list {
		l.take(o)
	}
}

// take keeps the offset of the record that stands last.
func (l *offsetsLog) take(o *offsetRecord) {
	if last := l.offsets[o.key()]; !l.frozen[o.key()] && (last == nil || last.at < o.at) {
		l.offsets[o.key()] = o
		if l.taken != nil {
			l.taken(o, last)
		}
	}
}

// resumer returns a function that applies the cluster's rewinds to an offset, also in a deleted topic. It must precede a
// restore, after which the offset counts as read after all of them.
func (t *taking) resumer() func(*offsetRecord) {
	rewinds := spaces.Rewinds(t.m.entries())
	return func(o *offsetRecord) {
		id := o.topicID
		if topic := t.byName[o.Topic]; id == [16]byte{} && topic != nil {
			_, _ = hex.Decode(id[:], []byte(strings.ReplaceAll(topic.ID, "-", ""))) // a malformed id has no rewinds
		}
		o.Offset = rewinds[id].Resume(o.asOf, o.Partition, o.Offset)
	}
}

// groups returns what the groups had committed at the cut. lost may be nil.
func (t *taking) groups(lost *losses) (list []Group, err error) {
	topic := t.byName[offsetsTopic]
	if topic == nil {
		return nil, nil
	}
	groups, recreated := map[string][]client.GroupOffset{}, map[string][]string{}
	resume := t.resumer()
	for _, l := range topic.logs {
		log := offsetsLog{
			point: l.pinnedAt, offsets: map[offsetKey]*offsetRecord{}, undecided: map[int64][]*offsetRecord{},
			losses: lost, frozen: map[offsetKey]bool{}, resume: resume,
		}
		if t.point != nil && len(t.point.deleted) > 0 {
			log.taken = t.point.noteOffset
		}
		if err := l.scan(log.apply); err != nil {
			return nil, fmt.Errorf("read the offsets of groups: %w", err)
		}
		for _, o := range log.offsets {
			of := t.byName[o.Topic]
			current := o.topicID == [16]byte{} || of != nil && of.ID == uuidText(o.topicID)
			switch {
			case o.deleted:
			case current && o.Offset >= 0:
				groups[o.group] = append(groups[o.group], o.GroupOffset)
			case !current && of != nil && !o.hasEpoch && !o.Mirrored:
				recreated[o.group] = append(recreated[o.group], o.Topic)
			}
		}
	}
	for name, topics := range recreated {
		groups[name] = t.startRecreated(groups[name], topics)
	}
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		slices.SortFunc(groups[name], func(a, b client.GroupOffset) int {
			return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
		})
		list = append(list, Group{Group: name, Offsets: groups[name]})
	}
	return list, nil
}

// startRecreated adds offset 0 for the partitions of re-created topics that have none. The coordinator would do that
// at the group's next poll, but it needs the offsets of the deleted topics, which cannot be restored.
func (t *taking) startRecreated(offsets []client.GroupOffset, topics []string) []client.GroupOffset {
	started := map[client.TopicPartition]bool{}
	for _, o := range offsets {
		started[o.TopicPartition] = true
	}
	slices.Sort(topics)
	for _, name := range slices.Compact(topics) {
		topic := t.byName[name]
		mirrored := topic.Configs[mirrorConfig] != "" // a mirror never replaces the offsets of a local group
		for p := range topic.Partitions {
			if tp := (client.TopicPartition{Topic: name, Partition: p}); !started[tp] {
				offsets = append(offsets, client.GroupOffset{TopicPartition: tp, Mirrored: mirrored})
			}
		}
	}
	return offsets
}
