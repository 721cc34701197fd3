package meta

import (
	"fmt"
	"slices"
	"strings"
)

// Image is the cluster's metadata at one raft index. Create one with NewImage or Load. It is not safe for
// concurrent use; raft.Node guards it with a lock.
type Image struct {
	topics     map[ID]*Topic
	names      map[string]*Topic
	order      []*Topic // sorted by name
	partitions int
	tallies    tallies

	brokers map[NodeID]*Broker
	members map[uint64]Member
	info    ClusterInfo
	configs map[string]string // cluster-wide configs

	nextProducer int64
	producers    map[string]Producer
	expiry       expiryHeap

	entries map[string]map[string]Entry
	dedup   dedup

	sweepLimit int // SweepLimit, except in tests
}

// NewImage returns the metadata of an empty cluster.
func NewImage() *Image {
	return &Image{
		topics:    map[ID]*Topic{},
		names:     map[string]*Topic{},
		tallies:   tallies{brokers: map[NodeID]*Tally{}},
		brokers:   map[NodeID]*Broker{},
		members:   map[uint64]Member{},
		configs:   map[string]string{},
		producers: map[string]Producer{},
		entries:   map[string]map[string]Entry{},
		dedup:     dedup{slots: map[ID]int{}},

		sweepLimit: SweepLimit,
	}
}

// LimitSweeps replaces SweepLimit with n in this image, so that tests can interrupt a sweep without
// creating thousands of partitions.
func (m *Image) LimitSweeps(n int) { m.sweepLimit = n }

// Apply applies the encoded command that was committed at index. A rejected command has a non-zero
// Result.Code and no events. A retried request changes nothing and returns its first result. The caller owns
// the returned slices, but their elements share read-only memory with the image. After an error (ErrVersion
// or ErrCorrupt), the image is unchanged and the node must stop.
func (m *Image) Apply(index uint64, cmd []byte) (Result, []Change, []Event, error) {
	req, c, err := Decode(cmd)
	if err != nil {
		return Result{}, nil, nil, fmt.Errorf("command at index %d: %w", index, err)
	}
	if req.ID != (ID{}) {
		if r, ok := m.dedup.find(req.ID); ok {
			r.Duplicate = true
			return r, nil, nil, nil
		}
		if m.dedup.expired(req.Seq) {
			return reject(ErrRequestExpired, "sent %d commands ago", m.dedup.seq-req.Seq), nil, nil, nil
		}
	}
	s := step{Image: m, index: index, now: req.TimeMs, version: req.Version}
	r := c.apply(&s)
	r.Index, r.More = index, r.More || s.postponed
	if req.ID != (ID{}) {
		s.changes = append(s.changes, m.dedup.add(req.ID, r))
	}
	return r, s.changes, s.events, nil
}

// SetMember stores a raft peer after a configuration change, or deletes the peer if p.Node is 0.
func (m *Image) SetMember(p Member) ([]Change, []Event) {
	s := step{Image: m}
	if p.Node == 0 {
		delete(m.members, p.RaftID)
		s.changes = append(s.changes, Change{Key: memberKey(p.RaftID)})
	} else {
		m.members[p.RaftID] = p
		s.changes = append(s.changes, Change{Key: memberKey(p.RaftID), Value: encodeMember(p)})
	}
	return s.changes, []Event{MembersChanged{}}
}

// step holds the context of the command being applied, and collects its changes and events.
type step struct {
	*Image
	index   uint64
	now     int64
	version byte // encoding version of the command
	changes []Change
	events  []Event

	prepared  map[Handover]bool // see restrict
	postponed bool              // see postpones
}

func (s *step) put(key, value []byte) { s.changes = append(s.changes, Change{Key: key, Value: value}) }
func (s *step) del(key []byte)        { s.changes = append(s.changes, Change{Key: key}) }
func (s *step) emit(e Event)          { s.events = append(s.events, e) }
func (s *step) saveTopic(t *Topic)    { s.put(topicKey(t.ID), encodeTopic(t)) }
func (s *step) saveBroker(b *Broker)  { s.put(brokerKey(b.ID), encodeBroker(b)) }
func (s *step) savePartition(t *Topic, p int32) {
	s.put(partitionKey(t.ID, p), encodePartition(&t.Partitions[p]))
}

// updatePartition replaces a partition's state and increments its partition epoch.
func (s *step) updatePartition(t *Topic, p int32, next Partition) {
	old := t.Partitions[p]
	next.PartitionEpoch = old.PartitionEpoch + 1
	if len(next.Target) == 0 {
		next.Throttle, next.Former = 0, nil
	}
	pruneEligible(&next)
	s.tally(&old, -1)
	s.tally(&next, 1)
	t.Partitions[p] = next
	s.savePartition(t, p)
	s.emit(PartitionChanged{TopicID: t.ID, Topic: t.Name, Partition: p, Old: old, New: next})
}

// addTopic puts a topic into the indexes.
func (m *Image) addTopic(t *Topic) {
	m.topics[t.ID] = t
	m.names[t.Name] = t
	i, _ := slices.BinarySearchFunc(m.order, t.Name, byName)
	m.order = slices.Insert(m.order, i, t)
	m.partitions += len(t.Partitions)
	m.tallyAll(t.Partitions, 1)
}

func (m *Image) dropTopic(t *Topic) {
	delete(m.topics, t.ID)
	delete(m.names, t.Name)
	i, _ := slices.BinarySearchFunc(m.order, t.Name, byName)
	m.order = slices.Delete(m.order, i, i+1)
	m.partitions -= len(t.Partitions)
	m.tallyAll(t.Partitions, -1)
}

func byName(t *Topic, name string) int { return strings.Compare(t.Name, name) }

// live reports whether a broker is registered and may be a leader or join an ISR.
func (m *Image) live(id NodeID) bool {
	b := m.brokers[id]
	return b != nil && b.Live()
}

// chooseLeader returns the first live ISR member in replica order, among those of the best leaderRank. It
// returns 0 if there is none.
func (m *Image) chooseLeader(p *Partition) NodeID {
	if p.Lost {
		return 0
	}
	var best NodeID
	for _, id := range p.Replicas {
		if !slices.Contains(p.ISR, id) || !m.live(id) {
			continue
		}
		if best == 0 || m.leaderRank(id) < m.leaderRank(best) {
			best = id
		}
	}
	return best
}

// setLeader sets the leader (0 for none) and increments the leader epoch.
func setLeader(p *Partition, leader NodeID) {
	p.Leader = leader
	p.LeaderEpoch++
}

// without returns a copy of ids with id removed.
func without(ids []NodeID, id NodeID) []NodeID {
	out := make([]NodeID, 0, len(ids))
	for _, n := range ids {
		if n != id {
			out = append(out, n)
		}
	}
	return out
}
