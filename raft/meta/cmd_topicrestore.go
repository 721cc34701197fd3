package meta

import (
	"encoding/hex"
	"slices"
	"strconv"
)

// TopicRestoreSpace has an entry for each topic that BeginTopicRestore has created, until the topic is deleted.
// The key is its id in hex. The value is a RestoreState, followed by the proposer's description.
const TopicRestoreSpace = "topic-restore"

// EpochSpace has the entry deletedEpochKey: the highest leader epoch of any deleted topic, in decimal.
const EpochSpace = "epochs"

const deletedEpochKey = "deleted"

func (m *Image) deletedEpoch() int32 {
	epoch, _ := strconv.ParseInt(string(m.entries[EpochSpace][deletedEpochKey].Value), 10, 32) // 0 without an entry
	return int32(epoch)
}

// noteDeleted lets a restored topic continue above the epochs that clients know for its name. They ignore a
// leader with a lower one, and check for truncation only with a higher one.
func (s *step) noteDeleted(t *Topic) {
	s.setRestore(t.ID, 0, nil)
	epoch := int32(0)
	for i := range t.Partitions {
		epoch = max(epoch, min(t.Partitions[i].LeaderEpoch, maxRestoredEpoch-1))
	}
	if s.version >= topicRestoreVersion && epoch > s.deletedEpoch() {
		(&SetEntry{Space: EpochSpace, Key: deletedEpochKey, Value: []byte(strconv.Itoa(int(epoch)))}).apply(s)
	}
}

// RestoreState is the state of a topic's restore. It is zero for a topic that was not restored.
type RestoreState byte

// A restore starts as running, and changes its state once.
const (
	RestoreRunning RestoreState = iota + 1
	RestoreComplete
	RestoreFailed
)

// Incomplete reports whether the topic lacks records, so that it must get no leaders and be in no backup.
func (s RestoreState) Incomplete() bool { return s == RestoreRunning || s == RestoreFailed }

// TopicRestore returns the state and the description of a topic's restore.
func (m *Image) TopicRestore(id ID) (_ RestoreState, description []byte) {
	if value := m.entries[TopicRestoreSpace][hex.EncodeToString(id[:])].Value; len(value) > 0 {
		return RestoreState(value[0]), value[1:]
	}
	return 0, nil
}

// RestoreUnchanged returns the condition that a topic's restore keeps its state.
func (m *Image) RestoreUnchanged(id ID) EntryAt {
	key := hex.EncodeToString(id[:])
	return EntryAt{Space: TopicRestoreSpace, Key: key, Version: m.entries[TopicRestoreSpace][key].Version}
}

// Restores returns the topics whose restore has one of the states, in no particular order.
func (m *Image) Restores(states ...RestoreState) (topics []*Topic) {
	for key, e := range m.entries[TopicRestoreSpace] {
		if len(e.Value) == 0 || !slices.Contains(states, RestoreState(e.Value[0])) {
			continue
		}
		if id, _ := hex.DecodeString(key); len(id) == len(ID{}) && m.topics[ID(id)] != nil {
			topics = append(topics, m.topics[ID(id)])
		}
	}
	return topics
}

// setRestore deletes the entry if state is zero.
func (s *step) setRestore(id ID, state RestoreState, description []byte) {
	value := append([]byte{byte(state)}, description...)
	(&SetEntry{Space: TopicRestoreSpace, Key: hex.EncodeToString(id[:]), Value: value, Delete: state == 0}).apply(s)
}

// CheckRestored returns a rejection with the given cause if a topic's restore is incomplete.
func (m *Image) CheckRestored(id ID, cause error) Result {
	switch state, _ := m.TopicRestore(id); state {
	case RestoreRunning:
		return reject(cause, "the topic is being restored; wait for that, or delete it")
	case RestoreFailed:
		return reject(cause, "the restore of the topic has failed; delete it")
	default:
		return Result{}
	}
}

// BeginTopicRestore is RestoreTopic in a running cluster. Only EndTopicRestore can give the topic leaders.
type BeginTopicRestore struct {
	RestoreTopic
	Description []byte
	While       []EntryAt // see SetEntry.While
}

func (*BeginTopicRestore) kind() kind { return kindBeginTopicRestore }

func (c *BeginTopicRestore) encode(e *encoder) {
	c.RestoreTopic.encode(e)
	e.bytes(c.Description)
	e.conditions(c.While)
}

func (c *BeginTopicRestore) decode(d *decoder) {
	c.RestoreTopic.decode(d)
	c.Description, c.While = d.bytes(), d.conditions()
}

func (c *BeginTopicRestore) apply(s *step) Result {
	if len(c.Description) >= MaxEntry {
		return reject(ErrInvalidCommand, "a description of %d bytes", len(c.Description))
	}
	if rejection, ok := s.checkConditions(c.While); !ok {
		return rejection
	}
	topic, least := c.RestoreTopic, s.deletedEpoch()+1
	topic.Epochs = nil
	for _, epoch := range c.Epochs {
		topic.Epochs = append(topic.Epochs, max(epoch, least))
	}
	r := topic.apply(s)
	if r.Code == 0 {
		s.setRestore(c.Topic.ID, RestoreRunning, c.Description)
	}
	return r
}

// EndTopicRestore elects the leaders of all partitions at once. Without Partitions, it marks the restore as failed.
type EndTopicRestore struct {
	ID          ID
	Description []byte
	Partitions  []RestoredPartition
	// CheckedAt is the Raft index after which the proposer checked the replicas' logs. A broker that has
	// registered since then may have lost its disk.
	CheckedAt uint64
}

// RestoredPartition is the result of copying a partition.
type RestoredPartition struct {
	PartitionEpoch int32    // from before the check
	ISR            []NodeID // the replicas that have all records
	Start          int64    // of the log, if that is inside its first batch; otherwise 0
}

func (*EndTopicRestore) kind() kind { return kindEndTopicRestore }

func (c *EndTopicRestore) encode(e *encoder) {
	e.id(c.ID)
	e.bytes(c.Description)
	e.u64(c.CheckedAt)
	e.u64(uint64(len(c.Partitions)))
	for _, p := range c.Partitions {
		e.i32(p.PartitionEpoch)
		e.nodes(p.ISR)
		e.i64(p.Start)
	}
}

func (c *EndTopicRestore) decode(d *decoder) {
	c.ID, c.Description, c.CheckedAt = d.id(), d.bytes(), d.Uvarint()
	for range d.Count(3) {
		c.Partitions = append(c.Partitions, RestoredPartition{PartitionEpoch: d.i32(), ISR: d.nodes(), Start: d.Varint()})
	}
}

func (c *EndTopicRestore) apply(s *step) Result {
	t := s.topics[c.ID]
	switch state, _ := s.TopicRestore(c.ID); {
	case t == nil:
		return reject(ErrUnknownTopic, "id %x", c.ID)
	case state != RestoreRunning:
		return reject(ErrConflict, "%q is not being restored", t.Name)
	case len(c.Description) >= MaxEntry || len(c.Partitions) > 0 && len(c.Partitions) != len(t.Partitions):
		return reject(ErrInvalidCommand, "%d partitions, and a description of %d bytes", len(c.Partitions), len(c.Description))
	case len(c.Partitions) == 0:
		s.setRestore(c.ID, RestoreFailed, c.Description)
		return Result{}
	}
	unchecked := func(id NodeID) bool { return !s.live(id) || s.brokers[id].Epoch > c.CheckedAt }
	for i, restored := range c.Partitions {
		if p := &t.Partitions[i]; p.PartitionEpoch != restored.PartitionEpoch {
			return reject(ErrStalePartitionEpoch, "%s/%d has changed", t.Name, i)
		} else if len(restored.ISR) == 0 || !subset(restored.ISR, p.Replicas) || slices.ContainsFunc(restored.ISR, unchecked) {
			return reject(ErrIneligibleReplica, "one of the nodes %v is down or has restarted", restored.ISR)
		}
	}
	for i, restored := range c.Partitions {
		p := t.Partitions[i]
		if len(p.Target) > 0 && subset(p.Target, restored.ISR) {
			p.Replicas, p.Target = p.Target, nil
		}
		p.ISR, p.Eligible, p.Lost = inOrder(p.Replicas, restored.ISR), nil, false
		p.addTrim(Trim{Offset: restored.Start, Epoch: p.LeaderEpoch})
		setLeader(&p, s.chooseLeader(&p))
		s.updatePartition(t, int32(i), p)
	}
	t.CreatedMs = s.now // its retention counts from here
	s.saveTopic(t)
	s.emit(ConfigChanged{TopicID: t.ID, Topic: t.Name})
	s.setRestore(c.ID, RestoreComplete, c.Description)
	return Result{}
}
