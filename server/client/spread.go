package client

import (
	"context"
	"net/http"
	"time"
)

// SpreadOptions control how fast a spread moves replicas. An option that is not set keeps its
// value in a running spread, and has the server's default in a new one.
type SpreadOptions struct {
	// Throttle limits the bytes per second that each node sends to new replicas; 0: no limit.
	Throttle *int64 `json:"throttle_bytes_per_second,omitempty"`
	// MaxMoves limits the partitions that are moved at once.
	MaxMoves int `json:"max_moves,omitempty"`
}

// SpreadPlan is what a spread would change. Moves and Skipped have at most a page of
// partitions, from the topics that the caller may describe. The totals count all of them.
type SpreadPlan struct {
	TotalMoves   int          `json:"total_moves"`
	TotalSkipped int          `json:"total_skipped"`
	Moves        []SpreadMove `json:"moves"`
	Skipped      []SpreadSkip `json:"skipped"`
	Nodes        []SpreadNode `json:"nodes"`
}

// SpreadMove is the reassignment of one partition. From and To have the preferred leader first.
type SpreadMove struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	From      []int32 `json:"from"`
	To        []int32 `json:"to"`
	Reason    string  `json:"reason"` // "racks", "replicas" or "leaders"
}

// SpreadSkip is a partition that cannot be moved now. Detail says what to do.
type SpreadSkip struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Reason    string `json:"reason"` // "moving", "offline", "under_replicated" or "no_rack"
	Detail    string `json:"detail"`
}

// SpreadNode counts a node's replicas and preferred leaderships before and after a plan.
type SpreadNode struct {
	ID            int32  `json:"id"`
	Rack          string `json:"rack,omitempty"`
	Excluded      string `json:"excluded,omitempty"` // why it gets no replica: "down", "draining" or "full"
	Replicas      int    `json:"replicas"`
	ReplicasAfter int    `json:"replicas_after"`
	Leaders       int    `json:"leaders"`
	LeadersAfter  int    `json:"leaders_after"`
}

// SpreadStatus is the progress of a spread.
type SpreadStatus struct {
	Running bool `json:"running"`
	// StartedAt, the options and Planned, the number of moves at the start, are zero unless Running is set.
	StartedAt time.Time `json:"started_at,omitzero"`
	SpreadOptions
	Planned int `json:"planned,omitempty"`
	// Moving counts the partitions that are being reassigned, for any reason.
	Moving int `json:"moving"`
	// Remaining has the moves that have not started.
	Remaining SpreadPlan `json:"remaining"`
}

// PlanSpread returns what StartSpread would move, and changes nothing.
func (c *Client) PlanSpread(ctx context.Context) (SpreadPlan, error) {
	return callFor[SpreadPlan](ctx, c, http.MethodPost, Path("cluster", "spread"), map[string]bool{"dry_run": true})
}

// StartSpread has the controller spread replicas across racks, and balance replicas and
// leaders across nodes. It returns without waiting for the moves; see SpreadStatus. If a
// spread is running, it changes that one's options.
func (c *Client) StartSpread(ctx context.Context, o SpreadOptions) (SpreadPlan, error) {
	return callFor[SpreadPlan](ctx, c, http.MethodPost, Path("cluster", "spread"), o)
}

// SpreadStatus returns the progress of the running spread, and what is left to move.
func (c *Client) SpreadStatus(ctx context.Context) (SpreadStatus, error) {
	return callFor[SpreadStatus](ctx, c, http.MethodGet, Path("cluster", "spread"), nil)
}

// StopSpread stops the running spread, if there is one. The moves in flight continue.
func (c *Client) StopSpread(ctx context.Context) (SpreadStatus, error) {
	return callFor[SpreadStatus](ctx, c, http.MethodDelete, Path("cluster", "spread"), nil)
}
