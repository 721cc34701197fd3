package hosted

import (
	"context"
	"slices"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/metalog"
	"github.com/chroniklog/chronik/server/queue/staterecord"
	"github.com/chroniklog/chronik/storage/plog"
)

const (
	// yieldTimeout is how long a leader that is being replaced may take to finish the appends in flight.
	yieldTimeout = time.Second
	// yieldHold is how long it rejects new appends if it is not replaced. It covers yieldTimeout
	// and the time to commit a command.
	yieldHold = 3 * time.Second
)

// Yield lets the leaders that a command will replace finish their appends in flight, so that
// none of those has an unknown outcome. Call it just before proposing the command, and repeat both while Result.More is set.
func (h *Replicas) Yield(ctx context.Context, cmd meta.Command) {
	if h.nodes.Peers == nil {
		return
	}
	var list []forward.Handover
	h.meta.View(func(img *meta.Image) {
		for _, h := range meta.PrepareHandovers(img, cmd) {
			list = append(list, forward.Handover{ID: domain.LogID(h.TopicID, h.Partition), Leader: h.Leader})
		}
	})
	ctx, cancel := context.WithTimeout(ctx, yieldTimeout+metalog.FailoverPause)
	defer cancel()
	forward.Prepare(ctx, list, h.o.Node, h.leadership, h.nodes.Peers.Leader)
}

// FinishAppends pauses appends to the listed partitions that this node leads, and waits for those in flight
// and for Options.BeforeHandover. The logs of the queues' state are not paused, because the leaders that are replaced by the
// same command store their locks there. Those writes are safe to retry.
func (h *Replicas) FinishAppends(ctx context.Context, ids []plog.ID) {
	ctx, cancel := context.WithTimeout(ctx, yieldTimeout)
	defer cancel()
	h.awaitLeadership(ctx, ids)
	inFlight := make([]<-chan struct{}, 0, len(ids))
	for _, id := range ids {
		e, p, err := h.cache.PartitionByID(id)
		if err != nil || p.State().Leader != h.o.Node || e.Topic.Name == staterecord.Topic {
			continue
		}
		if r := p.Replica(); r != nil {
			inFlight = append(inFlight, r.Yield(yieldHold))
		}
	}
	h.beforeHandover(ctx, ids...)
	for _, done := range inFlight {
		if !wake.Wait(ctx, done) {
			return
		}
	}
}

// awaitLeadership catches up with the metadata if the proposer knows of a leadership that this node has not applied yet.
// The node would otherwise begin to lead after the preparation, and be replaced without storing its locks.
func (h *Replicas) awaitLeadership(ctx context.Context, ids []plog.ID) {
	ctx, cancel := context.WithTimeout(ctx, yieldTimeout/2)
	defer cancel()
	ledElsewhere := func(id plog.ID) bool {
		_, p, err := h.cache.PartitionByID(id)
		return err != nil || p.State().Leader != h.o.Node
	}
	if slices.ContainsFunc(ids, ledElsewhere) && h.meta.AwaitCommitted(ctx) == nil {
		_ = h.meta.AwaitApplied(ctx) // after a timeout, the partitions that it leads are still prepared
	}
}

// beforeHandover precedes every planned end of a leader epoch of this node.
func (h *Replicas) beforeHandover(ctx context.Context, ids ...plog.ID) {
	if h.o.BeforeHandover != nil && len(ids) > 0 {
		ctx, cancel := context.WithTimeout(ctx, yieldTimeout)
		defer cancel()
		h.o.BeforeHandover(ctx, ids)
	}
}
