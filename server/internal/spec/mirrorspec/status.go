// Package mirrorspec has the settings, status and errors of mirrors, as clients see them. openapi.yaml documents
// the fields.
package mirrorspec

import (
	"errors"
	"time"
)

// The errors of requests about mirrors.
var (
	ErrInvalid           = errors.New("invalid mirror")
	ErrUnknown           = errors.New("unknown mirror")
	ErrExists            = errors.New("the mirror already exists")
	ErrActive            = errors.New("the mirror has topics that are not promoted")
	ErrPromotionBlocked  = errors.New("the promotion is blocked")
	ErrSourceUnavailable = errors.New("the source is unavailable")
)

// The states of a mirror, a topic and a partition. A mirror as a whole is never Stopped.
const (
	Mirroring = "mirroring"
	Paused    = "paused"
	Stopped   = "stopped"
	Promoting = "promoting"
	Promoted  = "promoted"
)

// The reasons for which a partition or a whole topic stops.
const (
	Gap            = "gap"             // the source has deleted records that were not copied
	Diverged       = "diverged"        // the source has other records than the copy
	BadBatch       = "bad_batch"       // a batch is corrupt or too large
	TopicExists    = "topic_exists"    // a local topic has the name
	CreateFailed   = "create_failed"   // the local topic cannot be created yet
	SourceDeleted  = "source_deleted"  // the source no longer has the topic
	SourceReplaced = "source_replaced" // the source's topic or cluster has another id
)

// SourceWritten is the reason of a promoted topic whose source has received records since the promotion.
const SourceWritten = "source_written"

// StopReasons lists the reasons of the state Stopped.
func StopReasons() []string {
	return []string{Gap, Diverged, BadBatch, TopicExists, CreateFailed, SourceDeleted, SourceReplaced}
}

// The kinds of metadata that a mirror synchronizes.
const (
	SyncTopics  = "topics"
	SyncGroups  = "groups"
	SyncSchemas = "schemas"
	SyncACLs    = "acls"
	// A standby has these and SyncGroups.
	SyncMetadata = "metadata" // topics, accounts, schemas and all definitions
	SyncState    = "state"    // of queues, schedules and transactions
)

// Status describes a mirror. In a list it has no Topics, and its Promotion has no Partitions.
type Status struct {
	Name              string        `json:"name"`
	State             string        `json:"state"`
	Settings          Settings      `json:"settings"` // without secrets
	CreatedAt         time.Time     `json:"created_at"`
	SourceClusterID   string        `json:"source_cluster_id,omitempty"`
	Error             string        `json:"error,omitempty"`    // a failure that is being retried, or why the mirror is paused
	Warnings          []string      `json:"warnings,omitempty"` // what will differ from the source
	TopicCount        int           `json:"topic_count"`
	StoppedPartitions int           `json:"stopped_partitions"`
	LagRecords        int64         `json:"lag_records"`
	LagSeconds        float64       `json:"lag_seconds"`
	Sync              []SyncStatus  `json:"sync"`
	Promotion         *Promotion    `json:"promotion,omitempty"` // the latest one
	SetAside          []string      `json:"set_aside,omitempty"` // what a standby has done with data that its source lacks
	Topics            []TopicStatus `json:"topics,omitempty"`
}

// SyncStatus describes the synchronization of one kind of metadata.
type SyncStatus struct {
	Kind     string    `json:"kind"`
	SyncedAt time.Time `json:"synced_at,omitzero"` // of the last success
	Count    int       `json:"count"`              // of topics, groups, schema versions or ACLs
	Error    string    `json:"error,omitempty"`
	Skipped  []string  `json:"skipped,omitempty"` // what was not copied, each with its reason
}

// TopicStatus describes one topic of a mirror. Reason and Detail are those of the topic, or of its first stopped partition.
type TopicStatus struct {
	Name           string            `json:"name"`
	State          string            `json:"state"`
	Reason         string            `json:"reason,omitempty"`
	Detail         string            `json:"detail,omitempty"`
	LagRecords     int64             `json:"lag_records"`
	LagSeconds     float64           `json:"lag_seconds"`
	SkippedConfigs []string          `json:"skipped_configs,omitempty"` // as NAME=VALUE
	Partitions     []PartitionStatus `json:"partitions"`
}

// Position compares the high watermarks of a partition. An unknown one is -1.
type Position struct {
	Partition    int32     `json:"partition"`
	LocalEnd     int64     `json:"local_end"`
	SourceEnd    int64     `json:"source_end"`
	SourceSeenAt time.Time `json:"source_seen_at,omitzero"` // when SourceEnd was last confirmed
}

// Lag returns the number of offsets that are known to be missing.
func (p Position) Lag() int64 {
	if p.LocalEnd < 0 {
		return 0
	}
	return max(p.SourceEnd-p.LocalEnd, 0)
}

// PartitionStatus describes one partition of a mirrored topic.
type PartitionStatus struct {
	Position
	State       string  `json:"state"`
	Reason      string  `json:"reason,omitempty"`
	Detail      string  `json:"detail,omitempty"` // of the stop, or a failure that is being retried
	LagRecords  int64   `json:"lag_records"`
	LagSeconds  float64 `json:"lag_seconds"`
	Lost        []Range `json:"lost,omitempty"`         // deleted at the source before they were copied
	NeedsVerify bool    `json:"needs_verify,omitempty"` // tombstones may be missing
}

// Range is the offsets from From to To-1.
type Range struct {
	From int64 `json:"from"`
	To   int64 `json:"to"`
}

// DefaultTimeout is the default of PromoteRequest.Timeout.
const DefaultTimeout = 5 * time.Minute

// PromoteRequest asks to make topics writable. Without Topics, it applies to the whole mirror.
type PromoteRequest struct {
	Topics            []string
	Force, DryRun     bool
	QuietFor, Timeout time.Duration
}

// The states of a Promotion.
const (
	PromotionRunning  = "running"
	PromotionComplete = "complete"
	PromotionFailed   = "failed"
	PromotionDryRun   = "dry_run"
)

// Promotion is the progress or the report of a promotion.
type Promotion struct {
	ID        int64     `json:"id"` // counts the promotions of a mirror; 0 for a dry run
	State     string    `json:"state"`
	Force     bool      `json:"force"`
	Topics    []string  `json:"topics"`
	StartedAt time.Time `json:"started_at"`
	EndedAt   time.Time `json:"ended_at,omitzero"`
	// Blockers are what a planned promotion waits for, or why it has failed.
	Blockers []string `json:"blockers,omitempty"`
	// Warnings say what may be missing.
	Warnings        []string            `json:"warnings,omitempty"`
	ClampedGroups   []string            `json:"clamped_groups,omitempty"`
	SchemasSyncedAt time.Time           `json:"schemas_synced_at,omitzero"`
	Partitions      []PromotedPartition `json:"partitions,omitempty"`
}

// PromotedPartition is a partition at the time of its promotion.
type PromotedPartition struct {
	Topic string `json:"topic"`
	Position
	Missing int64 `json:"missing"` // offsets that the source is known to have had beyond LocalEnd
}

// The results of a Verification.
const (
	Equal     = "equal"
	Different = "different"
	Failed    = "failed"
)

// Verification is the comparison of one partition with its source.
type Verification struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Result    string `json:"result"`
	Range            // that both sides hold
	// Records is the number of local records in the range, or for a compacted topic that of its keys with a value.
	Records   int64  `json:"records"`
	Compacted bool   `json:"compacted,omitempty"`
	SHA256    string `json:"sha256,omitempty"` // of the records, if they are equal and not compacted
	Offset    *int64 `json:"offset,omitempty"` // of the first difference
	Detail    string `json:"detail,omitempty"`
}
