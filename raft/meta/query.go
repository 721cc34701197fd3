package meta

import (
	"maps"
	"slices"
	"strings"
)

// Topic finds a topic by name. The result is read-only and shared with the
// image: clone what must outlive the lock.
func (m *Image) Topic(name string) (*Topic, bool) {
	t, ok := m.names[name]
	return t, ok
}

// TopicByID finds a topic by its UUID. The result is read-only and shared with the image.
func (m *Image) TopicByID(id ID) (*Topic, bool) {
	t, ok := m.topics[id]
	return t, ok
}

// Topics lists the topics whose names start with prefix and sort after the name after, in name order. It
// returns at most limit topics, or all if limit ≤ 0. The topics are read-only.
func (m *Image) Topics(prefix, after string, limit int) (list []*Topic, more bool) {
	i, _ := slices.BinarySearchFunc(m.order, max(prefix, after), byName)
	for ; i < len(m.order); i++ {
		t := m.order[i]
		if !strings.HasPrefix(t.Name, prefix) {
			break
		}
		if after != "" && t.Name <= after {
			continue
		}
		if limit > 0 && len(list) == limit {
			return list, true
		}
		list = append(list, t)
	}
	return list, false
}

// Counts returns the number of topics and partitions.
func (m *Image) Counts() (topics, partitions int) { return len(m.topics), m.partitions }

// Broker finds a registered broker.
func (m *Image) Broker(id NodeID) (Broker, bool) {
	b := m.brokers[id]
	if b == nil {
		return Broker{}, false
	}
	return *b, true
}

// Brokers returns the registered brokers, sorted by id.
func (m *Image) Brokers() []Broker {
	out := make([]Broker, 0, len(m.brokers))
	for _, id := range slices.Sorted(maps.Keys(m.brokers)) {
		out = append(out, *m.brokers[id])
	}
	return out
}

// Member finds a raft peer.
func (m *Image) Member(raftID uint64) (Member, bool) {
	p, ok := m.members[raftID]
	return p, ok
}

// Members returns the raft peers, sorted by raft id.
func (m *Image) Members() []Member {
	out := make([]Member, 0, len(m.members))
	for _, id := range slices.Sorted(maps.Keys(m.members)) {
		out = append(out, m.members[id])
	}
	return out
}

// ClusterID returns the cluster's id, which is empty until SetClusterInfo is applied.
func (m *Image) ClusterID() string { return m.info.ID }

// ClusterInfo returns the cluster's id and secret. The secret is read-only.
func (m *Image) ClusterInfo() ClusterInfo { return m.info }

// ClusterConfigs returns the cluster-wide configs that were set. The map is read-only and valid only
// while the image is locked.
func (m *Image) ClusterConfigs() map[string]string { return m.configs }

// Producer finds the producer id of a name that has not expired at nowMs.
func (m *Image) Producer(name string, nowMs int64) (Producer, bool) {
	p, ok := m.producers[name]
	return p, ok && p.ExpiresMs > nowMs
}

// Producers returns the named producers that have not expired at nowMs, and the next unused producer id.
func (m *Image) Producers(nowMs int64) (list []Producer, next int64) {
	for _, name := range slices.Sorted(maps.Keys(m.producers)) {
		if p := m.producers[name]; p.ExpiresMs > nowMs {
			list = append(list, p)
		}
	}
	return list, m.nextProducer
}

// AllEntries returns the entries of all spaces, sorted by space and key.
func (m *Image) AllEntries() (list []Entry) {
	for _, space := range slices.Sorted(maps.Keys(m.entries)) {
		list = append(list, m.Entries(space)...)
	}
	return list
}

// Entry finds an entry by space and key.
func (m *Image) Entry(space, key string) (Entry, bool) {
	v, ok := m.entries[space][key]
	return v, ok
}

// Entries returns the entries of a space, sorted by key.
func (m *Image) Entries(space string) []Entry {
	out := make([]Entry, 0, len(m.entries[space]))
	for _, k := range slices.Sorted(maps.Keys(m.entries[space])) {
		out = append(out, m.entries[space][k])
	}
	return out
}

// SpaceSize returns the number of entries in a space, and the bytes of their values.
func (m *Image) SpaceSize(space string) (entries, bytes int) {
	for _, e := range m.entries[space] {
		bytes += len(e.Value)
	}
	return len(m.entries[space]), bytes
}

// Seq returns the number of deduplicated requests applied so far; see Request.Seq.
func (m *Image) Seq() uint64 { return m.dedup.seq }
