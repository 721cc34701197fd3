package meta

import (
	"encoding/hex"
	"strconv"
	"strings"
)

// RemoteSpace has an entry for each partition with records in tiered storage. Its value is opaque here. The
// entries outlive their topic, because one command could not delete them together with its partitions.
const RemoteSpace = "remote"

// RemoteStorageConfig is the topic config that enables tiered storage.
const RemoteStorageConfig = "remote.storage.enable"

// RemoteKey returns the key of a partition's entry in RemoteSpace.
func RemoteKey(topic ID, partition int32) string {
	return hex.EncodeToString(topic[:]) + "/" + strconv.Itoa(int(partition))
}

// ParseRemoteKey reverses RemoteKey.
func ParseRemoteKey(key string) (topic ID, partition int32, ok bool) {
	name, number, _ := strings.Cut(key, "/")
	id, _ := hex.DecodeString(name) // the comparison below rejects it
	n, _ := strconv.ParseUint(number, 10, 31)
	copy(topic[:], id)
	return topic, int32(n), RemoteKey(topic, int32(n)) == key
}

// SetRemoteRanges changes entries in RemoteSpace. It skips each change whose leader was replaced or whose
// entry has changed, and a deletion while the topic is tiered. Result.Value counts the others.
type SetRemoteRanges struct {
	Changes []RemoteChange
}

// RemoteChange is the new entry of a partition. An empty value deletes it.
type RemoteChange struct {
	TopicID     ID
	Partition   int32
	LeaderEpoch int32
	IfVersion   uint64 // 0 if there is no entry
	Value       []byte
}

func (*SetRemoteRanges) kind() kind { return kindSetRemoteRanges }

func (c *SetRemoteRanges) encode(e *encoder) {
	e.u64(uint64(len(c.Changes)))
	for _, change := range c.Changes {
		e.id(change.TopicID)
		e.i32(change.Partition)
		e.i32(change.LeaderEpoch)
		e.u64(change.IfVersion)
		e.bytes(change.Value)
	}
}

func (c *SetRemoteRanges) decode(d *decoder) {
	n := d.Count(len(ID{}) + 4)
	if n > MaxEntryChanges {
		d.Fail("too many entries")
		return
	}
	for range n {
		c.Changes = append(c.Changes, RemoteChange{TopicID: d.id(), Partition: d.i32(), LeaderEpoch: d.i32(), IfVersion: d.Uvarint(), Value: d.bytes()})
	}
}

func (c *SetRemoteRanges) apply(s *step) Result {
	accepted := SetEntries{Space: RemoteSpace}
	for _, change := range c.Changes {
		key := RemoteKey(change.TopicID, change.Partition)
		t, _ := s.partition(change.TopicID, change.Partition)
		if t == nil || len(change.Value) == 0 && t.Configs[RemoteStorageConfig] == "true" { // the leader may not know that yet
			continue
		}
		if t.Partitions[change.Partition].LeaderEpoch == change.LeaderEpoch && s.entries[RemoteSpace][key].Version == change.IfVersion {
			accepted.Changes = append(accepted.Changes, EntryChange{Key: key, Value: change.Value})
		}
	}
	if len(accepted.Changes) > 0 {
		accepted.apply(s) // its names are valid, and it has no conditions
	}
	return Result{Value: int64(len(accepted.Changes))}
}
