package storestatus

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"
)

var (
	// ErrUnknownPoint means that no restore point matches a request.
	ErrUnknownPoint = errors.New("no restore point matches")
	// ErrUnusablePoint means that the matching point is damaged, or has stale partitions.
	ErrUnusablePoint = errors.New("the restore point is damaged or stale")
)

// RestoreRequest asks for a new Topic with the records that Source has in a restore point.
type RestoreRequest struct {
	Topic, Source      string
	At                 time.Time // zero selects the newest point
	Replication        int16     // zero keeps that of Source
	Groups, AllowStale bool
	AllowGaps          bool
}

// AttachRequest selects the restore point whose directory a new cluster takes over.
type AttachRequest struct {
	Directory string // the id of the cluster that created it
	Number    int64
	Time      time.Time
}

// The values of TopicRestore.State.
const (
	Running  = "running"
	Complete = "complete"
	Failed   = "failed"
)

// TopicRestore is the state of one topic's restore. It is also stored in the metadata.
type TopicRestore struct {
	Topic          string    `json:"topic"`
	TopicID        string    `json:"topic_id"`
	Source         string    `json:"source"`
	PointTime      time.Time `json:"point_time"`
	Groups         bool      `json:"groups"`
	State          string    `json:"state"`
	StartedAt      time.Time `json:"started_at"`
	EndedAt        time.Time `json:"ended_at,omitzero"`
	Partitions     int32     `json:"partitions"`
	TotalOffsets   int64     `json:"total_offsets"`
	CopiedOffsets  int64     `json:"copied_offsets"`
	RestoredGroups int       `json:"restored_groups"`
	Warnings       []string  `json:"warnings,omitempty"`
	Error          string    `json:"error,omitempty"`

	DeletedAt time.Time `json:"deleted_at,omitzero"`
	BackupID  string    `json:"backup_id,omitempty"` // set if a client uploads the records
	GapCount  int       `json:"gap_count,omitempty"`
	Gaps      []Gap     `json:"gaps,omitempty"`
}

// AsOf returns the value of --at that selects the same records.
func (r *TopicRestore) AsOf() time.Time { return cmp.Or(r.DeletedAt, r.PointTime) }

// MaxGaps keeps a TopicRestore small enough for a metadata entry.
const MaxGaps = 50

// Gap is a damaged part of a backup.
type Gap struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offsets   *Span  `json:"offsets,omitempty"` // nil if no record is affected
	Partial   bool   `json:"partial,omitempty"` // only some of them are, so records are restored there
	Reason    string `json:"reason"`
}

func (g Gap) String() string {
	offsets := "no records are lost"
	if g.Offsets != nil {
		offsets = fmt.Sprintf("offsets %d to %d", g.Offsets.First, g.Offsets.Last)
	}
	if g.Partial {
		offsets = "some of the " + offsets
	}
	return fmt.Sprintf("%s (topic %q, partition %d, %s)", g.Reason, g.Topic, g.Partition, offsets)
}

// LostOffsets counts those that the gaps lack entirely.
func LostOffsets(gaps []Gap) (n int64) {
	for _, g := range gaps {
		if g.Offsets != nil && !g.Partial {
			n += g.Offsets.Last - g.Offsets.First + 1
		}
	}
	return n
}

// TopicUpload begins a restore whose records a client sends, from a backup that the nodes cannot read.
type TopicUpload struct {
	BackupID     string            `json:"backup_id"`
	PointTime    time.Time         `json:"point_time"`
	Source       string            `json:"source"`
	SourceID     string            `json:"source_id"`
	Replication  int16             `json:"replication_factor,omitempty"`
	Configs      map[string]string `json:"configs,omitempty"`
	Born         int32             `json:"born,omitempty"`
	LeaderEpochs []int32           `json:"leader_epochs"`
	Entries      []Entry           `json:"entries,omitempty"`
	TotalOffsets int64             `json:"total_offsets,omitempty"`
	Groups       bool              `json:"groups,omitempty"`
	GapCount     int               `json:"gap_count,omitempty"`
	Gaps         []Gap             `json:"gaps,omitempty"`
}

// Entry is a metadata entry of a backup.
type Entry struct {
	Space string `json:"space"`
	Key   string `json:"key"`
	Value []byte `json:"value"`
}

// UploadResult completes a TopicUpload.
type UploadResult struct {
	TopicID    string              `json:"topic_id"`
	Partitions []UploadedPartition `json:"partitions"`
	Offsets    []GroupOffset       `json:"offsets,omitempty"`
}

// UploadedPartition has the batches from First to End-1. Start may be inside the first one.
type UploadedPartition struct {
	First int64 `json:"first"`
	Start int64 `json:"start"`
	End   int64 `json:"end"`
}

// GroupOffset is what a group had committed in a restored topic.
type GroupOffset struct {
	Group     string `json:"group"`
	Partition int32  `json:"partition"`
	Offset    int64  `json:"offset"`
	Metadata  string `json:"metadata,omitempty"`
}

// Uploads has the steps of a TopicUpload. The steps of a partition return its end offset.
type Uploads interface {
	BeginUpload(ctx context.Context, topic string, t *TopicUpload) (TopicRestore, error)
	BeginPartition(ctx context.Context, topic, topicID string, partition int32, first int64, state []byte) (int64, error)
	Append(ctx context.Context, topic, topicID string, partition int32, batches []byte) (int64, error)
	CompleteUpload(ctx context.Context, topic string, result *UploadResult) (TopicRestore, error)
}

// StillUploading is in the error for a deleted topic whose restore only has to wait.
const StillUploading = "their upload continues"
