package storestatus

import (
	"errors"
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
}
