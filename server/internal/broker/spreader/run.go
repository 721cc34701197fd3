package spreader

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/fnv"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/internal/broker/spread"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
)

const (
	// spreadPoll is how often the controller checks whether moves have ended.
	spreadPoll = 50 * time.Millisecond
	// spreadRetry is the pause after a failure.
	spreadRetry = time.Second
	// spreadRetries is how often a spread plans again when only new obstacles keep it from
	// moving more. It lets a spread outlast the restart of a node.
	spreadRetries = 60
)

// spreadRun is the controller's progress through a spread. It executes a plan to its end
// before it plans again, because only whole plans are sure to converge.
type spreadRun struct {
	version uint64        // of the request
	nodes   []spread.Node // that the moves were planned for
	moves   []spread.Move // not started yet
	retries int
}

// Run executes the stored spread request while this node is the controller, until ctx is done.
func (sp *Spreader) Run(ctx context.Context) { sp.meta.RunAsController(ctx, sp.runTerm, nil) }

func (sp *Spreader) runTerm(ctx context.Context, _ uint64) error {
	var run spreadRun
	for ctx.Err() == nil {
		changed := sp.meta.Changed()
		var r spreadRequest
		sp.meta.View(func(img *meta.Image) { r = readSpreadRequest(img) })
		if r.version != run.version {
			run = spreadRun{version: r.version}
		}
		if r.version == 0 {
			wake.Wait(ctx, changed)
			continue
		}
		pause, err := sp.advanceSpread(ctx, r, &run)
		if err != nil && ctx.Err() == nil {
			sp.o.Logger.Warn("spreading replicas failed; retrying", "error", err)
			pause = spreadRetry
		}
		retry.Sleep(ctx, pause)
	}
	return nil
}

// advanceSpread takes the next step of a spread, and returns how long to wait before another.
func (sp *Spreader) advanceSpread(ctx context.Context, r spreadRequest, run *spreadRun) (time.Duration, error) {
	var nodes []spread.Node
	var active int
	sp.meta.View(func(img *meta.Image) { nodes, active = spread.Nodes(img), spread.Active(img) })
	if !slices.Equal(nodes, run.nodes) || len(run.moves) == 0 && active == 0 {
		if err := sp.meta.AwaitCommitted(ctx); err != nil { // a plan must include every committed move
			return 0, err
		}
		if err := sp.updateThrottles(ctx, r); err != nil {
			return 0, err
		}
		s := sp.readSpreadState()
		run.nodes, run.moves, active = s.cluster.Nodes, s.plan.Moves, s.active
		if len(run.moves) == 0 && active == 0 {
			if s.obstacles() > r.Obstacles && run.retries < spreadRetries {
				run.retries++
				return spreadRetry, nil
			}
			return 0, sp.finishSpread(ctx, r, len(s.plan.Skipped))
		}
	}
	n := min(r.MaxMoves-active, len(run.moves))
	if n <= 0 {
		return spreadPoll, nil
	}
	next := run.moves[:n]
	commands := make([]*meta.ReassignPartition, n)
	for i := range next {
		commands[i] = r.command(&next[i])
	}
	if err := sp.recordMoves(ctx, r, commands); err != nil {
		return 0, err
	}
	run.moves, run.retries = run.moves[n:], 0
	var g errgroup.Group
	g.SetLimit(proposalsParallel)
	for i := range next {
		g.Go(func() error { return sp.startMove(ctx, r, &next[i]) })
	}
	return 0, g.Wait()
}

// updateThrottles gives the request's throttle to the spread's moves in flight.
func (sp *Spreader) updateThrottles(ctx context.Context, r spreadRequest) error {
	var commands []*meta.ReassignPartition
	sp.meta.View(func(img *meta.Image) { commands = ownMoves(img, r) })
	commands = slices.DeleteFunc(commands, func(m *meta.ReassignPartition) bool { return m.Throttle == r.Throttle })
	if len(commands) == 0 {
		return nil
	}
	for _, cmd := range commands {
		cmd.Throttle = r.Throttle
	}
	if err := sp.recordMoves(ctx, r, commands); err != nil {
		return err
	}
	for _, cmd := range commands {
		if err := sp.meta.ProposeAndAwait(ctx, "change the spread's throttle", cmd); err != nil && !errors.Is(err, domain.ErrUnknownTopic) {
			return err
		}
	}
	return nil
}

func (r spreadRequest) command(m *spread.Move) *meta.ReassignPartition {
	return &meta.ReassignPartition{TopicID: m.TopicID, Partition: m.Number, Target: m.To, Throttle: r.Throttle}
}

// startMove proposes a move unless it or the request is outdated. The next plan covers a
// partition that is left out.
func (sp *Spreader) startMove(ctx context.Context, r spreadRequest, m *spread.Move) error {
	valid := false
	sp.meta.View(func(img *meta.Image) { valid = readSpreadRequest(img).version == r.version && spread.Valid(img, m) })
	if !valid {
		return nil
	}
	// No leader has to yield: the move either adds a replica that is not in sync, or keeps all.
	err := sp.meta.ProposeAndAwait(ctx, fmt.Sprintf("reassign %s/%d to %v", m.Topic, m.Number, m.To), r.command(m))
	if errors.Is(err, domain.ErrUnknownTopic) {
		return nil
	}
	return err
}

// finishSpread hands leadership to the new preferred leaders and deletes the request, unless
// it has been replaced.
func (sp *Spreader) finishSpread(ctx context.Context, r spreadRequest, skipped int) error {
	if _, err := sp.elections.ProposeInChunks(ctx, &meta.ElectLeaders{Partition: -1}); err != nil {
		return err
	}
	cmd := &meta.SetEntry{Space: spaces.Spread, Key: spreadKey, Delete: true, Check: true, IfVersion: r.version}
	err := sp.meta.ProposeAndAwait(ctx, "finish the spread", cmd)
	if errors.Is(err, meta.ErrConflict) {
		return nil
	}
	if err == nil {
		sp.o.Logger.Info("finished spreading replicas", "planned_moves", r.Planned, "skipped_partitions", skipped)
	}
	return err
}

// proposalsParallel is how many moves are proposed concurrently.
const proposalsParallel = 16

// spreadMovesKey is the metadata entry that distinguishes a spread's moves from those of drains and operators. It
// stays after the spread, until the next one overwrites it.
const spreadMovesKey = "moves"

// maxRecordedMoves keeps that entry below meta.MaxEntry. Only stalled moves can exceed it, and
// the oldest of them then keep their throttle.
const maxRecordedMoves = 3 * domain.MaxSpreadMoves

// spreadMoves is the value of that entry.
type spreadMoves struct {
	StartedMs int64    `json:"started_ms"` // of the request
	Hashes    []uint64 `json:"hashes"`
}

// hashMove includes the throttle, so a move whose throttle an operator has changed is no longer the spread's.
func hashMove(m *meta.ReassignPartition) uint64 {
	h := fnv.New64a()
	fmt.Fprintf(h, "%x %d %d %d", m.TopicID[:], m.Partition, m.Target, m.Throttle)
	return h.Sum64()
}

// ownMoves returns the moves in flight that the spread has started, oldest first.
func ownMoves(img *meta.Image, r spreadRequest) (moves []*meta.ReassignPartition) {
	var recorded spreadMoves
	e, ok := img.Entry(spaces.Spread, spreadMovesKey)
	if !ok || json.Unmarshal(e.Value, &recorded) != nil || recorded.StartedMs != r.StartedMs {
		return nil
	}
	inFlight := map[uint64]*meta.ReassignPartition{}
	topics, _ := img.Topics("", "", 0)
	for _, t := range topics {
		for i := range t.Partitions {
			if p := &t.Partitions[i]; len(p.Target) > 0 {
				m := &meta.ReassignPartition{TopicID: t.ID, Partition: int32(i), Target: p.Target, Throttle: p.Throttle}
				inFlight[hashMove(m)] = m
			}
		}
	}
	for _, hash := range recorded.Hashes {
		if m, ok := inFlight[hash]; ok {
			moves = append(moves, m)
			delete(inFlight, hash)
		}
	}
	return moves
}

// recordMoves stores moves as the spread's, and drops those that have ended. It precedes their
// proposal, so that a later controller knows all of them.
func (sp *Spreader) recordMoves(ctx context.Context, r spreadRequest, next []*meta.ReassignPartition) error {
	var moves []*meta.ReassignPartition
	sp.meta.View(func(img *meta.Image) { moves = slices.Concat(ownMoves(img, r), next) })
	recorded := spreadMoves{StartedMs: r.StartedMs}
	for _, m := range moves[max(len(moves)-maxRecordedMoves, 0):] {
		recorded.Hashes = append(recorded.Hashes, hashMove(m))
	}
	value, err := json.Marshal(recorded)
	if err != nil {
		return err
	}
	return sp.meta.ProposeAndAwait(ctx, "record the spread's moves", &meta.SetEntry{Space: spaces.Spread, Key: spreadMovesKey, Value: value})
}
