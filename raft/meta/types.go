package meta

import (
	"maps"
	"slices"
)

// NodeID identifies a broker. The operator chooses it. Valid ids start at 1, and 0 means none.
type NodeID = int32

// ID is a 128-bit identifier of a topic, a process incarnation, a directory or a request.
type ID = [16]byte

// Limits on the size and the effects of one command.
const (
	// MaxTopicName limits a topic name, in bytes, as in Kafka.
	MaxTopicName = 249
	// MaxPartitions limits the partitions of a topic, and thus of one command.
	MaxPartitions = 10_000
	// MaxReplicas limits the replicas of a partition.
	MaxReplicas = 64
	// SweepLimit limits the partitions that one command changes in a sweep, which is a pass over all
	// partitions, as when a broker is fenced.
	SweepLimit = 4_000
	// DedupWindow is the number of recent requests whose retries are recognized.
	DedupWindow = 16_384
	// MaxCommand limits an encoded command, in bytes. It is below the size at which the store would move a
	// value to its separate value log.
	MaxCommand = 900 << 10
)

// Topic is a topic's metadata. A Topic from an Image shares memory with it: it is read-only, and must be
// cloned to be used after raft.Node.View returns.
type Topic struct {
	ID         ID
	Name       string
	Configs    map[string]string // only the configs that were set explicitly
	Partitions []Partition
	// RFExplicit is true if a user chose the replication factor. Otherwise the
	// factor is raised as brokers join.
	RFExplicit bool
	Internal   bool
	CreatedMs  int64 // Unix milliseconds, by the proposer's clock
	// Born is the number of partitions at creation. If the topic has more now, older records with a given key
	// may be in a different partition than new ones.
	Born int32
}

// Clone returns a copy that shares nothing mutable with the image.
func (t *Topic) Clone() Topic {
	c := *t
	c.Configs = maps.Clone(t.Configs)
	c.Partitions = slices.Clone(t.Partitions)
	return c
}

// ReplicationFactor is the largest number of replicas that a partition has, or will have
// after its reassignment. Other partitions may have fewer.
func (t *Topic) ReplicationFactor() (most int) {
	for i := range t.Partitions {
		most = max(most, len(t.Partitions[i].Assigned()))
	}
	return most
}

// Partition is a partition's replicated state. Its slices are never changed in
// place, so a copy of the struct stays valid.
type Partition struct {
	// Replicas are the assigned brokers, the preferred leader first.
	Replicas []NodeID
	// ISR are the in-sync replicas, in replica order; never empty.
	ISR []NodeID
	// Eligible are the replicas outside the ISR that have all committed records. One is elected if no ISR
	// member is live. The leader commits nothing while the list is not empty.
	Eligible []NodeID
	// Trims are record deletions that an electable replica may have missed, so every new leader repeats them. No
	// trim covers another, so there are several only after offsets were reused.
	Trims []Trim
	// Target is the final assignment of the reassignment in progress, or empty if there is none.
	Target []NodeID
	// Former is the assignment from before the move or raise to Target, which a cancellation restores. It is
	// empty if an older command version did not record it.
	Former []NodeID
	// Throttle limits the bytes per second that a node sends to the replicas in Target that are not in
	// sync. Zero means no limit.
	Throttle int64
	Leader   NodeID // 0 if the partition is offline
	// LeaderEpoch increases when the leader changes or restarts.
	LeaderEpoch int32
	// PartitionEpoch increases with every change to the partition.
	PartitionEpoch int32
	// Incarnation increases when a replica discards its log as corrupt.
	Incarnation uint32
	// Lost is true if the last in-sync replica lost its log (an emptied directory or corruption). No leader
	// is elected until an operator accepts the data loss.
	Lost bool
}

// Broker is a registered broker.
type Broker struct {
	ID NodeID
	// Epoch is the raft index at which this process registered.
	Epoch uint64
	// Incarnation is a random id that changes at every start of the process.
	Incarnation ID
	// Directory is a random id that is created with the data directory. A broker that registers with a
	// different one has lost its logs.
	Directory         ID
	HTTP, Kafka, Peer string // advertised addresses, host:port
	// Fenced brokers are considered down. They lead no partition and cannot join an ISR.
	Fenced bool
	// Draining brokers give up leadership, and are elected only if no other replica can be.
	Draining bool
	// sweep is the progress of the latest registration through the partitions.
	sweep sweep
}

// Registering reports whether the broker's registration still has partitions to update.
func (b *Broker) Registering() bool { return b.sweep.active }

// Live reports whether the broker may be a leader or join an ISR.
func (b *Broker) Live() bool { return !b.Fenced && !b.sweep.active }

// sweep is a cursor over all partitions, ordered by topic name and partition number. The partitions up to and
// including the cursor have been visited.
type sweep struct {
	active    bool
	logsLost  bool // the broker has a new directory, so it must leave every ISR
	topic     string
	partition int32 // -1 means before the topic's first partition
}

// Member is a raft peer. RaftID is random, and changes when the node's metadata log is re-created.
type Member struct {
	RaftID uint64
	Node   NodeID
	Addr   string // peer address, host:port
}

// ClusterInfo identifies the cluster.
type ClusterInfo struct {
	ID     string
	Secret []byte // signs tokens that nodes give to clients; never exposed
}

// Producer is the mapping of an HTTP producer name to a producer id.
type Producer struct {
	Name      string
	ID        int64
	ExpiresMs int64
}

// Entry is a key-value pair in a namespace (Space). Entries hold users, ACLs, quotas and other data that this
// package stores but does not interpret.
type Entry struct {
	Space, Key string
	Value      []byte // read-only
	Version    uint64 // raft index of the last change
}

// Change is a write of one key to the store, or a deletion if Value is nil.
type Change struct {
	Key, Value []byte
}

// Request identifies a command for exactly-once application.
type Request struct {
	// ID is random, and stays the same across retries. A command with the zero ID is not deduplicated.
	ID ID
	// TimeMs is the proposer's clock, Unix milliseconds.
	TimeMs int64
	// Seq is the proposer's Image.Seq at the first attempt. It shows whether a retry
	// is too old to deduplicate.
	Seq uint64
	// Version is the encoding version of the command's fields. Zero means CommandVersion. Commands for the
	// log must use Image.Version.
	Version byte
}
