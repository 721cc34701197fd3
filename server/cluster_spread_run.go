package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/retry"
	"github.com/chroniklog/chronik/server/internal/spread"
)

const (
	// spreadPoll is how often the controller checks whether moves have ended.
	spreadPoll = 50 * time.Millisecond
	// spreadRetry is the pause after a failure, and how often other nodes check whether they
	// have become the controller.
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

// spreadLoop executes the stored spread request while this node is the controller.
func (b *Broker) spreadLoop() {
	var run spreadRun
	for b.drained.Err() == nil {
		var r spreadRequest
		b.meta.View(func(img *meta.Image) { r = readSpreadRequest(img) })
		controller := r.version != 0 && b.meta.Status().Leader == b.o.Node
		if !controller || r.version != run.version {
			run = spreadRun{version: r.version}
		}
		switch {
		case r.version == 0:
			select {
			case <-b.spreadDue:
			case <-b.drained.Done():
			}
		case !controller:
			retry.Sleep(b.drained, spreadRetry)
		default:
			pause, err := b.advanceSpread(b.drained, r, &run)
			if err != nil && b.drained.Err() == nil {
				b.o.Logger.Warn("spreading replicas failed; retrying", "error", err)
				pause = spreadRetry
			}
			retry.Sleep(b.drained, pause)
		}
	}
}

// affectsSpread reports whether an event may have started a spread.
func affectsSpread(event meta.Event) bool {
	switch e := event.(type) {
	case meta.EntryChanged:
		return e.Space == spreadSpace && e.Key == spreadKey
	case meta.ImageReplaced:
		return true
	}
	return false
}

// advanceSpread takes the next step of a spread, and returns how long to wait before another.
func (b *Broker) advanceSpread(ctx context.Context, r spreadRequest, run *spreadRun) (time.Duration, error) {
	var nodes []spread.Node
	var active int
	b.meta.View(func(img *meta.Image) { nodes, active = spread.Nodes(img), spread.Active(img) })
	if !slices.Equal(nodes, run.nodes) || len(run.moves) == 0 && active == 0 {
		if err := b.awaitCommitted(ctx); err != nil { // a new controller may not have applied everything
			return 0, err
		}
		if err := b.updateThrottles(ctx, r); err != nil {
			return 0, err
		}
		s := b.readSpreadState()
		run.nodes, run.moves, active = s.cluster.Nodes, s.plan.Moves, s.active
		if len(run.moves) == 0 && active == 0 {
			if s.obstacles() > r.Obstacles && run.retries < spreadRetries {
				run.retries++
				return spreadRetry, nil
			}
			return 0, b.finishSpread(ctx, r, len(s.plan.Skipped))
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
	if err := b.recordMoves(ctx, r, commands); err != nil {
		return 0, err
	}
	run.moves, run.retries = run.moves[n:], 0
	var g errgroup.Group
	g.SetLimit(reassignParallel)
	for i := range next {
		g.Go(func() error { return b.startMove(ctx, r, &next[i]) })
	}
	return 0, g.Wait()
}

// updateThrottles gives the request's throttle to the spread's moves in flight.
func (b *Broker) updateThrottles(ctx context.Context, r spreadRequest) error {
	var commands []*meta.ReassignPartition
	b.meta.View(func(img *meta.Image) { commands = ownMoves(img, r) })
	commands = slices.DeleteFunc(commands, func(m *meta.ReassignPartition) bool { return m.Throttle == r.Throttle })
	if len(commands) == 0 {
		return nil
	}
	for _, cmd := range commands {
		cmd.Throttle = r.Throttle
	}
	if err := b.recordMoves(ctx, r, commands); err != nil {
		return err
	}
	for _, cmd := range commands {
		if err := b.proposeAndAwait(ctx, "change the spread's throttle", cmd); err != nil && !errors.Is(err, ErrUnknownTopic) {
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
func (b *Broker) startMove(ctx context.Context, r spreadRequest, m *spread.Move) error {
	valid := false
	b.meta.View(func(img *meta.Image) { valid = readSpreadRequest(img).version == r.version && spread.Valid(img, m) })
	if !valid {
		return nil
	}
	// No leader has to yield: the move either adds a replica that is not in sync, or keeps all.
	err := b.proposeAndAwait(ctx, fmt.Sprintf("reassign %s/%d to %v", m.Topic, m.Number, m.To), r.command(m))
	if errors.Is(err, ErrUnknownTopic) {
		return nil
	}
	return err
}

// finishSpread hands leadership to the new preferred leaders and deletes the request, unless
// it has been replaced.
func (b *Broker) finishSpread(ctx context.Context, r spreadRequest, skipped int) error {
	if _, err := b.proposeInChunks(ctx, &meta.ElectLeaders{Partition: -1}); err != nil {
		return err
	}
	cmd := &meta.SetEntry{Space: spreadSpace, Key: spreadKey, Delete: true, Check: true, IfVersion: r.version}
	err := b.proposeAndAwait(ctx, "finish the spread", cmd)
	if errors.Is(err, meta.ErrConflict) {
		return nil
	}
	if err == nil {
		b.o.Logger.Info("finished spreading replicas", "planned_moves", r.Planned, "skipped_partitions", skipped)
	}
	return err
}
