// Package spreader stores the request to spread replicas across racks and nodes, and executes it on
// the controller. Package spread plans the moves.
package spreader

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/broker/spread"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/metadata/metalog"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
)

// Racks waits until the racks of all live nodes are known; *nodes.Set implements it.
type Racks interface{ AwaitRacks(ctx context.Context) }

// Disk is this node's disk; *hosted.Replicas implements it.
type Disk interface{ CheckDiskSpace() error }

// Elections moves leadership; *clusteradmin.Admin implements it.
type Elections interface {
	ProposeInChunks(ctx context.Context, cmd meta.Command) (changed int, err error)
}

// Spreader starts, stops and describes a spread from any node.
type Spreader struct {
	o         *domain.Options
	meta      *metalog.Log
	racks     Racks
	disk      Disk
	elections Elections
}

// New returns a Spreader.
func New(o *domain.Options, log *metalog.Log, racks Racks, disk Disk, elections Elections) *Spreader {
	return &Spreader{o: o, meta: log, racks: racks, disk: disk, elections: elections}
}

// spreadKey is the metadata entry that exists while a spread runs. It holds no moves: the controller
// plans them from the current metadata, so any later controller can continue.
const spreadKey = "request"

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
	e, ok := img.Entry(spaces.Spread, spreadKey)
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

func (sp *Spreader) readSpreadState() (s spreadState) {
	sp.meta.View(func(img *meta.Image) {
		s = spreadState{request: readSpreadRequest(img), cluster: spread.Read(img), moving: img.Moving(), active: spread.Active(img)}
	})
	s.plan = spread.Plan(s.cluster)
	return s
}

// obstacles counts the nodes that are down and the skipped partitions, except for those whose
// move is making progress.
func (s spreadState) obstacles() int {
	n := len(s.plan.Skipped) - s.active
	for _, node := range s.cluster.Nodes {
		if node.Excluded == spread.Down {
			n++
		}
	}
	return n
}

// Plan returns what Start would move now, and changes nothing. It returns ErrNodeState while the cluster may have a
// node of a release without racks.
func (sp *Spreader) Plan(ctx context.Context) (domain.SpreadPlan, error) {
	if err := sp.prepareSpread(ctx); err != nil {
		return domain.SpreadPlan{}, fmt.Errorf("plan the spread: %w", err)
	}
	return sp.readSpreadState().describePlan(), nil
}

// prepareSpread waits until this node knows all racks and all committed changes.
func (sp *Spreader) prepareSpread(ctx context.Context) error {
	if err := sp.meta.AwaitCommitted(ctx); err != nil {
		return err
	}
	if err := sp.meta.RequireFormat(ctx, format.Racks, domain.ErrNodeState); err != nil {
		return err
	}
	sp.racks.AwaitRacks(ctx)
	return nil
}

// Start has the controller spread every partition across racks, and balance replicas and
// preferred leaders across nodes. It returns the plan once the request is stored, and stores
// nothing if there is nothing to move. If a spread is running, it changes that one's options.
// Its errors are those of Plan, ErrDiskFull, and ErrInvalidReplication for invalid options.
func (sp *Spreader) Start(ctx context.Context, o domain.SpreadOptions) (domain.SpreadPlan, error) {
	const op = "start the spread"
	if err := cmp.Or(checkOptions(o), sp.disk.CheckDiskSpace()); err != nil {
		return domain.SpreadPlan{}, fmt.Errorf("%s: %w", op, err)
	}
	if err := sp.prepareSpread(ctx); err != nil {
		return domain.SpreadPlan{}, fmt.Errorf("%s: %w", op, err)
	}
	s := sp.readSpreadState()
	r, running := s.request, s.request.version != 0
	if !running && len(s.plan.Moves) == 0 {
		return s.describePlan(), nil
	}
	if running && o.KeepThrottle {
		o.Throttle = r.Throttle
	}
	if !running {
		r.StartedMs = sp.o.Now().UnixMilli()
	}
	r.Throttle, r.MaxMoves = o.Throttle, cmp.Or(o.MaxMoves, r.MaxMoves, domain.DefaultSpreadMoves)
	r.Planned, r.Obstacles = max(r.Planned, len(s.plan.Moves)), s.obstacles()
	value, err := json.Marshal(r)
	if err != nil {
		return domain.SpreadPlan{}, fmt.Errorf("%s: %w", op, err)
	}
	if err := sp.meta.ProposeAndAwait(ctx, op, &meta.SetEntry{Space: spaces.Spread, Key: spreadKey, Value: value}); err != nil {
		return domain.SpreadPlan{}, err
	}
	return s.describePlan(), nil
}

func checkOptions(o domain.SpreadOptions) error {
	switch {
	case o.Throttle < 0:
		return fmt.Errorf("%w: a throttle of %d bytes per second: expected 0 (no limit) or more", domain.ErrInvalidReplication, o.Throttle)
	case o.MaxMoves < 0 || o.MaxMoves > domain.MaxSpreadMoves:
		return fmt.Errorf("%w: %d concurrent moves: expected 1 to %d", domain.ErrInvalidReplication, o.MaxMoves, domain.MaxSpreadMoves)
	}
	return nil
}

// Stop ends a running spread. The moves in flight continue.
func (sp *Spreader) Stop(ctx context.Context) (domain.SpreadStatus, error) {
	res, err := sp.meta.Propose(ctx, &meta.SetEntry{Space: spaces.Spread, Key: spreadKey, Delete: true})
	if err == nil {
		err = metalog.Translate(sp.meta.Await(ctx, res.Index))
	}
	if err != nil {
		return domain.SpreadStatus{}, fmt.Errorf("stop the spread: %w", err)
	}
	return sp.readSpreadState().describe(), nil
}

// Status returns the progress of the running spread, and what is left to move.
func (sp *Spreader) Status(ctx context.Context) (domain.SpreadStatus, error) {
	if err := sp.meta.AwaitCommitted(ctx); err != nil {
		return domain.SpreadStatus{}, fmt.Errorf("describe the spread: %w", err)
	}
	return sp.readSpreadState().describe(), nil
}

func (s spreadState) describe() domain.SpreadStatus {
	status := domain.SpreadStatus{Moving: s.moving, Remaining: s.describePlan()}
	if r := s.request; r.version != 0 {
		status.Running, status.StartedAt, status.Planned = true, time.UnixMilli(r.StartedMs).UTC(), r.Planned
		status.Options = domain.SpreadOptions{Throttle: r.Throttle, MaxMoves: r.MaxMoves}
	}
	return status
}

func (s spreadState) describePlan() (p domain.SpreadPlan) {
	for _, m := range s.plan.Moves {
		p.Moves = append(p.Moves, domain.SpreadMove{Topic: m.Topic, Partition: m.Number, From: slices.Clone(m.Replicas), To: m.To, Reason: m.Reason})
	}
	for _, skip := range s.plan.Skipped {
		p.Skipped = append(p.Skipped, domain.SpreadSkip{
			Topic: skip.Topic, Partition: skip.Number, Reason: skip.Reason, Detail: skipDetail(skip.Reason),
		})
	}
	for i, n := range s.cluster.Nodes {
		before, after := s.plan.Before[i], s.plan.After[i]
		p.Nodes = append(p.Nodes, domain.SpreadNode{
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
