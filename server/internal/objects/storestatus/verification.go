package storestatus

import (
	"fmt"
	"time"
)

// Verification is the result of reading the backup back.
type Verification struct {
	PointTime  time.Time `json:"point_time,omitzero"`
	PointAgeMs *int64    `json:"point_age_ms,omitempty"`

	CompletedPass int64     `json:"completed_pass"`
	CompletedAt   time.Time `json:"completed_at,omitzero"`
	RunningSince  time.Time `json:"running_since,omitzero"`
	Error         string    `json:"error,omitempty"`

	Repaired int64    `json:"repaired"`
	Damaged  int      `json:"damaged"`
	Damage   []Damage `json:"damage,omitempty"`
}

// RequestedPass is the result of a request for a verification.
type RequestedPass struct {
	Pass int64 `json:"pass"`
}

// Span is the numbers from First to Last.
type Span struct {
	First int64 `json:"first"`
	Last  int64 `json:"last"`
}

// Overlaps reports whether the spans have a number in common.
func (s Span) Overlaps(other Span) bool { return s.First <= other.Last && other.First <= s.Last }

// Contains reports whether n is in s.
func (s Span) Contains(n int64) bool { return s.First <= n && n <= s.Last }

func (s Span) String() string {
	if s.First == s.Last {
		return fmt.Sprint(s.First)
	}
	return fmt.Sprintf("%d to %d", s.First, s.Last)
}

// Damage is a part of the backup that cannot be read, and could not be uploaded again.
type Damage struct {
	Records Records `json:"records,omitzero"` // zero for the objects of restore points themselves
	Points  Span    `json:"points,omitzero"`  // their numbers; zero if none is affected
	Tiered  bool    `json:"tiered,omitempty"` // readers of the topic are affected
	Reason  string  `json:"reason"`
	// RepairError is set if the leader may have the records, but could not be asked or could not upload.
	RepairError string `json:"repair_error,omitempty"`
}

// Records are offsets of a partition.
type Records struct {
	Topic     string `json:"topic"`
	TopicID   string `json:"topic_id"`
	Partition int32  `json:"partition"`
	Offsets   Span   `json:"offsets"`
}

func (d Damage) String() string {
	where := "restore point " + d.Points.String()
	if d.Points.First != d.Points.Last {
		where = "restore points " + d.Points.String()
	}
	switch {
	case d.Records == Records{}:
		return where + ": " + d.Reason
	case d.Points == Span{}:
		where = "tiered storage"
	case d.Tiered:
		where += " and tiered storage"
	}
	if d.RepairError != "" {
		d.Reason += "; the repair failed: " + d.RepairError
	}
	r := d.Records
	return fmt.Sprintf("offsets %d to %d of %s/%d in %s: %s", r.Offsets.First, r.Offsets.Last, r.Topic, r.Partition, where, d.Reason)
}

// Change is something that looks like an accident until an administrator confirms it.
type Change string

const (
	// ChangeSettings adopts the flags of the live nodes.
	ChangeSettings Change = "settings"
	// ChangeLoss stops reporting the restore points that are known to be damaged or missing.
	ChangeLoss Change = "loss"
	// ChangeOwner takes the backup over from another copy of the cluster.
	ChangeOwner Change = "owner"
)

// Valid reports whether c is one of the constants.
func (c Change) Valid() bool { return c == ChangeSettings || c == ChangeLoss || c == ChangeOwner }
