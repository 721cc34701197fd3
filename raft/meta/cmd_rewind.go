package meta

import (
	"encoding/binary"
	"slices"

	"github.com/chroniklog/chronik/storage/binread"
)

// RewindSpace has an entry under RemoteKey for each partition that was rewound, and the entry lastRewindKey.
// The entries outlive their topic, as those of RemoteSpace do. FORMAT.md describes the values.
const RewindSpace = "rewinds"

// lastRewindKey is the entry with the highest id of a Rewind.
const lastRewindKey = "last"

// maxRewinds limits the rewinds of a partition. Beyond it, the two oldest are merged.
const maxRewinds = 32

// Rewind says that a partition has given the offsets from End on to other records.
type Rewind struct {
	ID    int64 // a time in Unix milliseconds, and above the ids of all earlier rewinds in the cluster
	End   int64
	Epoch int32 // the first leader epoch after the rewind
	// DropsLater is set for the last partition of a restored topic. Partitions with higher numbers have lost all records.
	DropsLater bool
}

// RewindLog is an unclean ElectLeaders that also records a Rewind, so that no reader sees one without the other.
type RewindLog struct {
	TopicID   ID
	Partition int32
	// PartitionEpoch is that of the state in which the leader's log was found to keep its records below End.
	PartitionEpoch int32
	Leader         NodeID
	End            int64
	MinID          int64 // the lowest acceptable Rewind.ID
	DropsLater     bool
}

func (*RewindLog) kind() kind { return kindRewindLog }

func (c *RewindLog) encode(e *encoder) {
	e.id(c.TopicID)
	e.i32(c.Partition)
	e.i32(c.PartitionEpoch)
	e.i32(c.Leader)
	e.i64(c.End)
	e.i64(c.MinID)
	e.bool(c.DropsLater)
}

func (c *RewindLog) decode(d *decoder) {
	c.TopicID, c.Partition, c.PartitionEpoch, c.Leader = d.id(), d.i32(), d.i32(), d.i32()
	c.End, c.MinID, c.DropsLater = d.Varint(), d.Varint(), d.Bool()
}

// maxRewindID is the highest id that a cursor can hold.
const maxRewindID = 1<<56 - 1

func (c *RewindLog) apply(s *step) Result {
	t, r := s.partition(c.TopicID, c.Partition)
	if t == nil {
		return r
	}
	id := max(c.MinID, s.LastRewind()+1)
	switch p := &t.Partitions[c.Partition]; {
	case c.End < 0 || id > maxRewindID:
		return reject(ErrInvalidCommand, "rewind %d to offset %d", id, c.End)
	case p.Leader == 0 && p.PartitionEpoch != c.PartitionEpoch:
		return reject(ErrConflict, "%s/%d has changed since its log was examined; retry", t.Name, c.Partition)
	}
	r = (&ElectLeaders{TopicID: c.TopicID, Partition: c.Partition, Unclean: true, Leader: c.Leader}).unclean(s)
	if r.Code != 0 {
		return r
	}
	key := RemoteKey(c.TopicID, c.Partition)
	list := append(decodeRewinds(s.entries[RewindSpace][key].Value), Rewind{id, c.End, t.Partitions[c.Partition].LeaderEpoch, c.DropsLater})
	if len(list) > maxRewinds { // A reader that was between the two then repeats records, and skips none.
		list[1].End, list[1].DropsLater = min(list[0].End, list[1].End), list[0].DropsLater || list[1].DropsLater
		list = slices.Delete(list, 0, 1)
	}
	var e encoder
	for _, w := range list {
		e.u64(uint64(w.ID))
		e.u64(uint64(w.End))
		e.u64(uint64(w.Epoch))
		e.bool(w.DropsLater)
	}
	(&SetEntries{Space: RewindSpace, Changes: []EntryChange{{key, e.b}, {lastRewindKey, binary.AppendUvarint(nil, uint64(id))}}}).apply(s)
	return r
}

// decodeRewinds returns the rewinds in a partition's entry, oldest first. It stops at a malformed one.
func decodeRewinds(value []byte) (list []Rewind) {
	for d := binread.New(value); d.Len() > 0; {
		w := Rewind{int64(d.UvarintMax(maxRewindID)), int64(d.UvarintMax(1<<63 - 1)), int32(d.UvarintMax(1<<31 - 1)), d.Bool()}
		if d.Failed() {
			break
		}
		list = append(list, w)
	}
	return list
}

// LastRewind returns the highest id of a Rewind in the cluster, or 0.
func (img *Image) LastRewind() int64 {
	id, _ := binary.Uvarint(img.entries[RewindSpace][lastRewindKey].Value)
	return int64(min(id, maxRewindID))
}
