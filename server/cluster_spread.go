package server

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/format"
	"github.com/chroniklog/chronik/server/internal/spread"
)

// The metadata entry that exists while a spread runs. It holds no moves: the controller plans
// them from the current metadata, so any later controller can continue.
const (
	spreadSpace = "spread"
	spreadKey   = "request"
)

// spreadRequest is the value of that entry.
type spreadRequest struct {
	StartedMs int64 `json:"started_ms"`
	Throttle  int64 `json:"throttle"`
	MaxMoves  int   `json:"max_moves"`
	Planned   int   `json:"planned"`
	// Obstacles is spreadState.obstacles at the time of the request.
	Obstacles int `json:"obstacles"`

	version uint64 // of the entry; 0: no spread runs
}

func readSpreadRequest(img *meta.Image) (r spreadRequest) {
	e, ok := img.Entry(spreadSpace, spreadKey)
	if !ok || json.Unmarshal(e.Value, &r) != nil {
		return spreadRequest{}
	}
	r.version = e.Version
	return r
}

// spreadState is the request, the cluster and its plan at one index of the metadata log.
type spreadState struct {
	request        spreadRequest
	cluster        spread.Cluster
	plan           spread.Result
	moving, active int // reassignments, and those of them that can make progress
}

func (b *Broker) readSpreadState() (s spreadState) {
	b.meta.View(func(img *meta.Image) {
		s = spreadState{request: readSpreadRequest(img), cluster: spread.Read(img), moving: img.Moving(), active: spread.Active(img)}
	})
	s.plan = spread.Plan(s.cluster)
	return s
}

// obstacles counts the nodes that are down and the skipped partitions, except for those whose
// move is making progress.
func (s *spreadState) obstacles() int {
	n := len(s.plan.Skipped) - s.active
	for _, node := range s.cluster.Nodes {
		if node.Excluded == spread.Down {
			n++
		}
	}
	return n
}

// PlanSpread returns what StartSpread would move now, and changes nothing. It returns
// ErrNodeState while the cluster may have a node of a release without racks.
func (b *Broker) PlanSpread(ctx context.Context) (SpreadPlan, error) {
	if err := b.prepareSpread(ctx); err != nil {
		return SpreadPlan{}, fmt.Errorf("plan the spread: %w", err)
	}
	s := b.readSpreadState()
	return s.describePlan(), nil
}

// prepareSpread waits until this node knows all racks and all committed changes.
func (b *Broker) prepareSpread(ctx context.Context) error {
	if err := b.awaitCommitted(ctx); err != nil {
		return err
	}
	if !b.awaitAllowed(ctx, format.Racks) {
		return fmt.Errorf("%w: %s", ErrNodeState, b.explainUpgrade(ctx))
	}
	b.awaitRacks(ctx)
	return nil
}

// StartSpread has the controller spread every partition across racks, and balance replicas and
// preferred leaders across nodes. It returns the plan once the request is stored, and stores
// nothing if there is nothing to move. If a spread is running, it changes that one's options.
// Its errors are those of PlanSpread, ErrDiskFull, and ErrInvalidReplication for invalid options.
func (b *Broker) StartSpread(ctx context.Context, o SpreadOptions) (SpreadPlan, error) {
	const op = "start the spread"
	if err := cmp.Or(o.check(), b.checkDiskSpace()); err != nil {
		return SpreadPlan{}, fmt.Errorf("%s: %w", op, err)
	}
	if err := b.prepareSpread(ctx); err != nil {
		return SpreadPlan{}, fmt.Errorf("%s: %w", op, err)
	}
	s := b.readSpreadState()
	r, running := s.request, s.request.version != 0
	if !running && len(s.plan.Moves) == 0 {
		return s.describePlan(), nil
	}
	if running && o.KeepThrottle {
		o.Throttle = r.Throttle
	}
	if !running {
		r.StartedMs = b.o.Now().UnixMilli()
	}
	r.Throttle, r.MaxMoves = o.Throttle, cmp.Or(o.MaxMoves, r.MaxMoves, DefaultSpreadMoves)
	r.Planned, r.Obstacles = max(r.Planned, len(s.plan.Moves)), s.obstacles()
	value, err := json.Marshal(r)
	if err != nil {
		return SpreadPlan{}, fmt.Errorf("%s: %w", op, err)
	}
	if err := b.proposeAndAwait(ctx, op, &meta.SetEntry{Space: spreadSpace, Key: spreadKey, Value: value}); err != nil {
		return SpreadPlan{}, err
	}
	return s.describePlan(), nil
}

func (o SpreadOptions) check() error {
	switch {
	case o.Throttle < 0:
		return fmt.Errorf("%w: a throttle of %d bytes per second: expected 0 (no limit) or more", ErrInvalidReplication, o.Throttle)
	case o.MaxMoves < 0 || o.MaxMoves > MaxSpreadMoves:
		return fmt.Errorf("%w: %d concurrent moves: expected 1 to %d", ErrInvalidReplication, o.MaxMoves, MaxSpreadMoves)
	}
	return nil
}

// StopSpread ends a running spread. The moves in flight continue.
func (b *Broker) StopSpread(ctx context.Context) (SpreadStatus, error) {
	res, err := b.propose(ctx, &meta.SetEntry{Space: spreadSpace, Key: spreadKey, Delete: true})
	if err == nil {
		err = metadataError(b.meta.Await(ctx, res.Index))
	}
	if err != nil {
		return SpreadStatus{}, fmt.Errorf("stop the spread: %w", err)
	}
	s := b.readSpreadState()
	return s.describe(), nil
}

// SpreadStatus returns the progress of the running spread, and what is left to move.
func (b *Broker) SpreadStatus(ctx context.Context) (SpreadStatus, error) {
	if err := b.awaitCommitted(ctx); err != nil {
		return SpreadStatus{}, fmt.Errorf("describe the spread: %w", err)
	}
	s := b.readSpreadState()
	return s.describe(), nil
}

func (s *spreadState) describe() SpreadStatus {
	status := SpreadStatus{Moving: s.moving, Remaining: s.describePlan()}
	if r := s.request; r.version != 0 {
		status.Running, status.StartedAt, status.Planned = true, time.UnixMilli(r.StartedMs).UTC(), r.Planned
		status.Options = SpreadOptions{Throttle: r.Throttle, MaxMoves: r.MaxMoves}
	}
	return status
}

func (s *spreadState) describePlan() (p SpreadPlan) {
	for _, m := range s.plan.Moves {
		p.Moves = append(p.Moves, SpreadMove{Topic: m.Topic, Partition: m.Number, From: slices.Clone(m.Replicas), To: m.To, Reason: m.Reason})
	}
	for _, skip := range s.plan.Skipped {
		p.Skipped = append(p.Skipped, SpreadSkip{
			Topic: skip.Topic, Partition: skip.Number, Reason: skip.Reason, Detail: skipDetail(skip.Reason),
		})
	}
	for i, n := range s.cluster.Nodes {
		before, after := s.plan.Before[i], s.plan.After[i]
		p.Nodes = append(p.Nodes, SpreadNode{
			ID: n.ID, Rack: n.Rack, Excluded: n.Excluded,
			Replicas: before.Replicas, ReplicasAfter: after.Replicas, Leaders: before.Leaders, LeadersAfter: after.Leaders,
		})
	}
	return p
}

func skipDetail(reason string) string {
	switch reason {
	case spread.Moving:
		return "a reassignment is in progress; wait until it ends, or cancel it if its target is down"
	case spread.Offline:
		return "the partition has no leader; start one of its replicas"
	case spread.UnderReplicated:
		return "a replica is not in sync; wait until it has caught up, or drain its node if that is permanently down"
	}
	return "the partition is in too few racks, and all nodes of the other racks are down, draining or full; make one available"
}
