package hosted

import (
	"context"
	"errors"

	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/plog"
)

// Serving reports whether a partition's leader responds to requests. The metadata alone cannot tell for the
// first seconds after a crash or a restart.
func (h *Replicas) Serving(ctx context.Context, e *TopicEntry, p *PartitionEntry) bool {
	s, id := p.State(), domain.LogID(e.Topic.ID, p.Number)
	switch {
	case s.Leader == h.o.Node:
		return p.check.mayLead(s) && !p.corrupt.Load()
	case s.Leader == 0 || h.nodes.Peers == nil:
		return false
	case len(s.Replicas) == 1: // it compares no logs, and need not be opened
		stats := h.statsFrom(ctx, s.Leader, []plog.ID{id})
		return len(stats) == 1 && stats[0].Known
	}
	ctx, cancel := context.WithTimeout(ctx, statsTimeout)
	defer cancel()
	_, err := h.nodes.Peers.Leader(s.Leader).Offsets(ctx, id)
	// After these errors it leads, but lacks in-sync replicas or has damage, which no election would change.
	return err == nil || errors.Is(err, partition.ErrOffsetNotAvailable) || errors.Is(err, plog.ErrCorrupt)
}
