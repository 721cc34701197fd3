package hosted

import (
	"slices"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/partition"
)

// watchEvictions has the leaders revise their ISRs whenever the evicted nodes change, until Close.
func (h *Replicas) watchEvictions() {
	var last partition.Evictions
	for {
		changed := h.meta.Changed()
		var next partition.Evictions
		h.meta.View(func(img *meta.Image) {
			next.Nodes, next.Draining = img.Evictions()
			for _, b := range img.Brokers() {
				if !b.Live() {
					next.Fenced = append(next.Fenced, b.ID)
				}
			}
		})
		h.evictions.Store(&next)
		if !slices.Equal(next.Nodes, last.Nodes) || len(next.Nodes) > 0 && !slices.Equal(next.Draining, last.Draining) {
			last = next
			h.tickLeaders(h.fullNodes())
		}
		if !wake.Wait(h.ctx, changed) {
			return
		}
	}
}

// evictionsOf returns a partition's evictions. They must not keep a reassignment from completing.
func (h *Replicas) evictionsOf(p *PartitionEntry) partition.Evictions {
	all := h.evictions.Load()
	if all == nil {
		return partition.Evictions{}
	}
	e := *all
	if s := p.State(); s.MoveAwaits(e.Nodes) {
		e.Required = s.Target
	}
	return e
}
