package client

import (
	"context"
	"net/http"
)

// RecoveryOptions selects what Recover does. One of DryRun and AcceptDataLoss is required.
type RecoveryOptions struct {
	Topic          string `json:"topic,omitempty"` // empty for all topics
	DryRun         bool   `json:"dry_run,omitempty"`
	AcceptDataLoss bool   `json:"accept_data_loss,omitempty"`
}

// Recovery is the result of Recover.
type Recovery struct {
	// Offline counts the partitions that were offline, and Failed those of them that stay offline.
	Offline int `json:"offline"`
	Failed  int `json:"failed"`
	// Partitions omits the topics that the user may not describe.
	Partitions []PartitionRecovery `json:"partitions"`
	// Damaged counts the partitions that had damaged records, and StillDamaged those of them that keep some.
	Damaged      int `json:"damaged"`
	StillDamaged int `json:"still_damaged"`
	// Damage omits the topics that the user may not describe.
	Damage []DamageRecovery `json:"damage,omitempty"`
}

// DamageRecovery is the recovery of one partition with damaged records.
type DamageRecovery struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	// Lost has the offsets without an intact copy. Within Aborted, the transactions whose markers are lost are aborted.
	Lost    []OffsetRange `json:"lost"`
	Aborted []OffsetRange `json:"aborted"`
	// UnreachableNodes and BackupError name the sources that were not read, and may have a copy.
	UnreachableNodes []int32 `json:"unreachable_nodes"`
	BackupError      string  `json:"backup_error,omitempty"`
	Error            string  `json:"error,omitempty"` // why the partition stays damaged
}

// OffsetRange includes both offsets.
type OffsetRange struct {
	FirstOffset int64 `json:"first_offset"`
	LastOffset  int64 `json:"last_offset"`
}

// PartitionRecovery is the unclean election of one partition.
type PartitionRecovery struct {
	Topic     string        `json:"topic"`
	Partition int32         `json:"partition"`
	Plan      *ElectionPlan `json:"plan,omitempty"`  // nil if no replica can be elected
	Error     string        `json:"error,omitempty"` // why the partition stays offline
}

// ElectionPlan is the effect of an unclean election.
type ElectionPlan struct {
	Leader int32 `json:"leader"`
	// LostFromOffset is the end of the leader's log, or nil if its node runs an older release.
	LostFromOffset *int64       `json:"lost_from_offset,omitempty"`
	Replicas       []ReplicaLog `json:"replicas"`
}

// ReplicaLog is one replica in an ElectionPlan. The pointers are nil if its node has not described the log.
type ReplicaLog struct {
	Node  int32 `json:"node"`
	Alive bool  `json:"alive"`
	// Complete is set if the replica had all acknowledged records when it last ran.
	Complete         bool   `json:"complete"`
	LogStartOffset   *int64 `json:"log_start_offset,omitempty"`
	LogEndOffset     *int64 `json:"log_end_offset,omitempty"`
	LastEpoch        *int32 `json:"last_epoch,omitempty"`
	TruncatedOffsets *int64 `json:"truncated_offsets,omitempty"`
}

// Recover runs an unclean election for every offline partition, and sets damaged records aside. Both may lose acknowledged
// records. A partition that stays offline or damaged is not an error, so check Recovery.Failed and StillDamaged.
func (c *Client) Recover(ctx context.Context, o RecoveryOptions) (Recovery, error) {
	return callFor[Recovery](ctx, c, http.MethodPost, Path("cluster", "recovery"), o)
}
