package domain

import (
	"time"

	"github.com/chroniklog/chronik/server/internal/spec/loss"
)

// The ranges of records that were set aside.
type (
	Loss   = loss.Loss
	Losses = loss.Losses
)

// Damage is a range of offsets, From to To-1, that a node cannot read from its replica.
type Damage struct {
	Node      NodeID
	Topic     string
	Partition int32
	From, To  int64
	// MayHaveMarkers is set if the outcome of transactions may depend on the range.
	MayHaveMarkers bool
}

// Integrity is what the nodes have reported about their disks.
type Integrity struct {
	Damage []Damage
	// Unlisted counts the ranges beyond the limit of a node's report.
	Unlisted int
	// Verified has the time since which a node has written or verified all of its data.
	Verified map[NodeID]time.Time
}
