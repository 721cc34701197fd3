// Package domain has the broker's options, arguments, results and errors. They are here so that
// the packages below server can use them. Package server exports them under the same names, so
// they are released API.
package domain

import (
	"fmt"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/topicconfig"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
)

// NodeID identifies a node. The operator chooses it (--node-id), and it is at least 1.
type NodeID = int32

// TopicID is a topic's UUID, which also names its files. A topic that is deleted and recreated gets a new one.
type TopicID [16]byte

// TopicSpec describes a topic to create. Zero fields take the broker's defaults.
type TopicSpec struct {
	Name              string
	Partitions        int32             // 0: --default-partitions
	ReplicationFactor int16             // 0: --default-replication-factor
	Configs           map[string]string // Kafka's dotted names
	Assignment        [][]NodeID        // explicit replicas per partition, or nil
	ValidateOnly      bool
}

// Growth is a request to add partitions to a topic.
type Growth struct {
	Total int32 // the new partition count
	// Force allows growing a compacted topic, although keys then map to partitions without their latest values.
	Force bool
	// ForceUnlessAddressed is Force for a topic that is not TopicLimits.Addressed.
	ForceUnlessAddressed bool
	// Assignment lists the replicas of each new partition, as many as the others have. If nil, the broker chooses.
	Assignment [][]NodeID
}

// ConfigEntry is one topic config as described to a client.
type ConfigEntry struct {
	Name      string
	Value     string
	Default   string
	IsDefault bool
}

// Topic is a topic as clients see it.
type Topic struct {
	ID                TopicID
	Name              string
	Partitions        int32
	ReplicationFactor int16
	Configs           map[string]string // only those that were set
	Internal          bool
	CreatedAt         time.Time
	// AutomaticReplication means that nobody has chosen ReplicationFactor, so it is raised as nodes join.
	AutomaticReplication bool
	// UnevenReplication means that some partitions have fewer replicas than ReplicationFactor.
	UnevenReplication bool
}

// PartitionInfo is one partition's metadata, and its offsets if this node knows them.
type PartitionInfo struct {
	Partition      int32
	Leader         NodeID // 0: none
	LeaderEpoch    int32
	PartitionEpoch int32
	Replicas       []NodeID
	ISR            []NodeID
	// Eligible are outside the ISR, but have all committed records and can be elected.
	Eligible []NodeID
	// WaitingFor are the replicas whose logs the restarted Leader must compare with its own
	// before it serves.
	WaitingFor []NodeID
	// Target is the replicas that a reassignment in progress moves to, or nil.
	Target  []NodeID
	Offsets partition.Offsets
	// OffsetsKnown is false if another node leads and has not reported the offsets.
	OffsetsKnown bool
	Bytes        int64
	// Tiered is set if the partition uses tiered storage, and the other fields are known. LocalStart is the first
	// offset on the leader's disk, and RemoteEnd the first that is not in the object store.
	Tiered                             bool
	LocalStart, RemoteEnd, RemoteBytes int64
}

// ServingLeader is the leader to report to clients: 0 while it waits for other replicas.
func (i PartitionInfo) ServingLeader() NodeID {
	if len(i.WaitingFor) > 0 {
		return 0
	}
	return i.Leader
}

// ReadRequest is a request for whole batches from Offset on.
type ReadRequest struct {
	Topic     string
	Partition int32
	Offset    int64
	MaxBytes  int // at least one whole batch is returned if there is one
	Isolation partition.Isolation
	// Wait is how long the read blocks while there is nothing to return.
	Wait time.Duration
	// AtLeast is a high watermark from Broker.Confirmed that the result must reach. A new leader may briefly lag it.
	AtLeast int64
	// Stream requests ReadResult.Stream for a large read from disk. It is for LedLogs only.
	Stream bool
	// ListAborted makes a ReadCommitted read return aborted batches as they are stored,
	// with ReadResult.Aborted. The caller must filter them. It is for LedLogs only,
	// and such a read ignores Wait.
	ListAborted bool
	// NonBlocking returns ReadResult.Downloading instead of waiting for the object store. The
	// partition's subscribers are signaled when that download ends. It is for LedLogs only.
	NonBlocking bool
	// Nearest lets Broker.Read take the batches from this node's in-sync follower. The leader
	// still decides where the log starts and ends: the result is at least as new as Known.
	Nearest bool
	// Known are the offsets that an earlier call for the same client request has returned.
	// If it is nil, a Nearest read first gets them from the leader.
	Known *partition.Offsets
	// ByKey lets Broker.Read omit the records whose key is not Key. Empty batches may then span their offsets.
	ByKey bool
	Key   string
}

// ReadResult is the result of a read. Batches is read-only and stays valid.
type ReadResult struct {
	TopicID TopicID
	// Batches are whole record batches, including control batches. The first may begin before Offset.
	Batches []byte
	// Stream, if not nil, replaces Batches and reads them while they are sent. The caller must close it.
	Stream  *plog.Stream
	Offsets partition.Offsets
	// Aborted is set only for ReadRequest.ListAborted; see plog.Log.ReadWithAborted.
	Aborted []plog.AbortedTransaction
	// Downloading is set instead of Batches; see ReadRequest.NonBlocking.
	Downloading bool
}

// NodeInfo is a member of the cluster.
type NodeInfo struct {
	ID                NodeID
	HTTP, Kafka, Peer string    // of the first listeners; see HTTPFor and KafkaFor
	Listeners         Listeners // read-only
	Rack              string    // empty: none
	Alive             bool
	DownSince         time.Time // zero if the node is alive or the time is unknown
	Draining          bool
	Voter             bool // in the metadata group; otherwise a learner, which may be promoted
	// Leaders and Replicas count the partitions that the node leads and holds. Leaving counts the replicas that it loses
	// when the reassignments in progress complete.
	Leaders, Replicas, Leaving int
	// Health is "healthy", "probation", "slow_disk" or "slow_network". HealthReason explains all but the first.
	Health, HealthReason string
}

// ClusterInfo is the cluster as this node knows it.
type ClusterInfo struct {
	ClusterID  string
	ReadOnly   string // why the cluster rejects writes, or empty
	NodeID     NodeID
	Controller NodeID // 0: none known
	// AsOf is zero while there is a controller. Otherwise it is when contact was lost, and the rest may be stale.
	AsOf                      time.Time
	Nodes                     []NodeInfo
	OfflinePartitions         int
	UnderReplicatedPartitions int
	Topics, Partitions        int
	RaftTerm, RaftCommit      uint64
	RaftApplied               uint64
	RaftLastIndex             uint64
	// RaftVoters and RaftLearners are the members of the metadata group.
	RaftVoters, RaftLearners []NodeID
}

// TopicLimits is what a topic accepts.
type TopicLimits struct {
	// MaxMessageBytes limits a record batch as stored (max.message.bytes).
	MaxMessageBytes int
	// MaxDecompressed limits the bytes of a batch's records after decompression.
	MaxDecompressed int
	// MaxBatchRecords limits the records in one batch.
	MaxBatchRecords int
	// Compacted topics require keys and keep each key's last value.
	Compacted bool
	// WasCompacted is set once cleanup.policy has changed to or from compact.
	WasCompacted bool
	// Addressed is set if the values of a compacted topic may have been requested by key, or may expire.
	Addressed bool
	// Erases is set if the log may have erasure markers. Ends is set if a key's stream may be closed or expire.
	Erases, Ends bool
	// KeysMoved is set if added partitions or another partitioner have mapped keys to other partitions.
	KeysMoved bool
	// WritersExpire is chronik.key.ttl.writers, and EraseLag is chronik.erase.max.lag.ms.
	WritersExpire bool
	EraseLag      time.Duration
	// Losses are the damaged ranges that were set aside.
	Losses Losses
	// Deletes is set if retention may delete old records, whether or not the topic is compacted.
	Deletes bool
	// CheckTimes validates the timestamps of a client's records against the broker's clock. Nil accepts all.
	CheckTimes func(record.Times) error
	// LogAppendTime is set if the broker assigns the timestamps (message.timestamp.type).
	LogAppendTime bool
	// Compression is the codec of batches that the broker builds (compression.type); CodecNone if producers choose.
	Compression record.Codec
	// Partitioner maps keys to partitions (chronik.partitioner).
	Partitioner record.Partitioner
	// Retention is retention.ms, which applies if Deletes is set; negative: unlimited.
	Retention time.Duration
	// Validation is what the caller must check before it appends records; see ErrNeedsValidation.
	Validation topicconfig.Validation
	// ReadOnly is why the whole cluster rejects writes, or nil.
	ReadOnly error
	// Standby is set if the cluster is one.
	Standby bool
	// Takeovers tell which offsets may have had other records in another cluster.
	Takeovers Takeovers
}

// EverCompacted reports whether compaction or a purge may have removed records, so that replicas can differ.
func (l TopicLimits) EverCompacted() bool { return l.Compacted || l.WasCompacted || l.Erases }

// MaxOffset limits the offsets that clients send. JSON numbers are exact up to this value.
const MaxOffset = int64(1)<<53 - 1

// Entry is a named value of the metadata: see meta.Entry.
type Entry = meta.Entry

// LogID returns the id of a partition's log.
func LogID(topic TopicID, p int32) plog.ID { return plog.ID{Topic: topic, Partition: p} }

// MaxReadBytes limits the batches of one read.
const MaxReadBytes = 64 << 20

// CheckGrowth rejects added partitions that would hide the values of a compacted topic, or split streams that end.
func (l TopicLimits) CheckGrowth(topic string, g Growth) error {
	if l.Ends && !l.Compacted && !g.Force {
		return fmt.Errorf("%w: the topic has streams that are closed or expire, and with more partitions a write without a condition "+
			"would start a second stream for its key; use force to add them anyway: chronik topic alter %s --partitions %d --force",
			ErrInvalidPartitions, topic, g.Total)
	}
	if !l.Compacted || g.Force || g.ForceUnlessAddressed && !l.Addressed {
		return nil
	}
	return fmt.Errorf("%w: the topic is compacted, and adding partitions would map keys away from values that /keys or ttl may be using; "+
		"use force to add them anyway: chronik topic alter %s --partitions %d --force", ErrInvalidPartitions, topic, g.Total)
}
