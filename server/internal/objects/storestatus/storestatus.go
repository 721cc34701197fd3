// Package storestatus describes the continuous backup to operators. The JSON form of its types is
// that of the HTTP API, and openapi.yaml documents the fields.
package storestatus

import (
	"errors"
	"time"
)

var (
	// ErrNotConfigured means that the node which needs the store has none.
	ErrNotConfigured = errors.New("no object store is configured; start every node with --object-store URL")
	// ErrDamaged means that an object of a tiered partition is missing or damaged.
	ErrDamaged = errors.New("an object is missing or damaged")
	// ErrTaken means that another cluster has taken over the directory in the store.
	ErrTaken = errors.New("another cluster has taken over the backup")
	// ErrUnavailable means that the store could not be read or written.
	ErrUnavailable = errors.New("the object store is unavailable")
)

// Status is the state of the whole cluster.
type Status struct {
	Configured  bool      `json:"configured"`
	OK          bool      `json:"ok"`
	Store       string    `json:"store,omitempty"`
	Directory   string    `json:"directory,omitempty"`
	Error       string    `json:"error,omitempty"`
	Newest      *Point    `json:"newest_point,omitempty"`
	NewestAgeMs *int64    `json:"newest_point_age_ms,omitempty"`
	CurrentAt   time.Time `json:"current_at,omitzero"`
	StoredBytes int64     `json:"stored_bytes,omitempty"`
	InProgress  *Progress `json:"in_progress,omitempty"`
	Nodes       []Node    `json:"nodes"`

	Verification  *Verification  `json:"verification,omitempty"`
	TopicRestores []TopicRestore `json:"topic_restores,omitempty"` // running or failed
	// PendingDeletions counts the deleted topics that stay on the disks until a point has them.
	PendingDeletions int `json:"pending_deletions,omitempty"`
}

// Node is the state of one node's uploads.
type Node struct {
	ID           int32  `json:"id"`
	Alive        bool   `json:"alive"`
	Store        string `json:"store,omitempty"`
	PendingBytes int64  `json:"pending_bytes"`
	SentBytes    int64  `json:"sent_bytes"`
	UploadLagMs  int64  `json:"upload_lag_ms"`
	Error        string `json:"error,omitempty"`
}

// Progress counts the partitions of the restore point that is being created.
type Progress struct {
	Done       int `json:"done"`
	Partitions int `json:"partitions"`
	Retries    int `json:"retries"`
}

// Point summarizes a restore point.
type Point struct {
	Number          int64     `json:"number"`
	Time            time.Time `json:"time"`
	ClusterID       string    `json:"cluster_id"`
	Topics          int       `json:"topics"`
	Partitions      int       `json:"partitions"`
	StalePartitions int       `json:"stale_partitions"`
	Stale           []Stale   `json:"stale,omitempty"`
	Error           string    `json:"error,omitempty"`
	Damage          string    `json:"damage,omitempty"`

	Nodes      []string       `json:"nodes,omitempty"`
	TopicNames []string       `json:"topic_names,omitempty"`
	Deleted    []DeletedTopic `json:"deleted_topics,omitempty"`
}

// DeletedTopic is a topic that a point has as it was at its deletion.
type DeletedTopic struct {
	Topic     string    `json:"topic"`
	TopicID   string    `json:"topic_id"`
	DeletedAt time.Time `json:"deleted_at"`
}

// Stale is a partition that was unavailable, so that a point repeats it from the previous one.
type Stale struct {
	Topic     string    `json:"topic"`
	Partition int32     `json:"partition"`
	AsOf      time.Time `json:"as_of,omitzero"` // zero if no point has its records
	// HasGaps is set if the partition was available, but has lost tiered objects. Release 0.4.0 sets
	// FirstOffset instead, and its point lacks all records below that.
	HasGaps     bool   `json:"has_gaps,omitempty"`
	FirstOffset int64  `json:"first_offset,omitempty"`
	Reason      string `json:"reason"`
}

// Requested is the result of a request for a restore point.
type Requested struct {
	At    time.Time `json:"requested_at"`
	Point *Point    `json:"point,omitempty"` // nil while it is being created
}
