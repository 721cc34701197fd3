package clusteradmin

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/partition"
)

// rejoinTimeout is how long a drain request waits for evicted nodes to rejoin the ISRs.
const rejoinTimeout = 20 * time.Second

// PrepareLeave drains this node if another one is evicted, and waits until that has rejoined the ISRs which would be
// too small after Leave. This node's next start ends the drain.
func (a *Admin) PrepareLeave(ctx context.Context) error {
	evicted := a.evictedExcept(a.o.Node)
	if len(evicted) == 0 {
		return nil
	}
	a.o.Logger.Info("waiting for evicted nodes to rejoin the in-sync replicas", "nodes", evicted)
	// If the whole cluster is stopping, there may be no quorum.
	proposing, cancel := context.WithTimeout(ctx, domain.FailoverTime)
	defer cancel()
	if _, err := a.ProposeInChunks(proposing, &meta.DrainBroker{ID: a.o.Node, Draining: true}); err != nil {
		return err
	}
	return a.awaitRejoin(ctx, a.o.Node, evicted)
}

// evictedExcept returns the evicted nodes that could replace a node in its ISRs.
func (a *Admin) evictedExcept(id domain.NodeID) (evicted []domain.NodeID) {
	a.meta.View(func(img *meta.Image) {
		for _, b := range img.Brokers() {
			if b.ID != id && b.Live() && !b.Draining && img.Evicted(&b) {
				evicted = append(evicted, b.ID)
			}
		}
	})
	return evicted
}

// awaitRejoin waits until a draining node can stop without causing rejected writes that the evicted nodes could prevent.
func (a *Admin) awaitRejoin(ctx context.Context, id domain.NodeID, evicted []domain.NodeID) error {
	for len(evicted) > 0 && a.rejoinPending(id, evicted) {
		if a.nodes.CutOff() || !a.meta.AwaitChange(ctx) {
			return fmt.Errorf("%w: node %d is draining, but writes need it until the evicted nodes %v are in sync",
				partition.ErrNotEnoughReplicas, id, evicted)
		}
	}
	return nil
}

// rejoinPending reports whether one of a node's ISRs is too small without the draining nodes, and lacks an evicted replica.
func (a *Admin) rejoinPending(id domain.NodeID, evicted []domain.NodeID) bool {
	staying := map[domain.NodeID]bool{}
	a.meta.View(func(img *meta.Image) {
		for _, b := range img.Brokers() {
			staying[b.ID] = b.Live() && !b.Draining
		}
	})
	for _, e := range a.cache.All() {
		for _, p := range e.Partitions {
			s := p.State()
			inSync, joining := 0, false
			for _, node := range s.Replicas {
				switch {
				case !staying[node]:
				case slices.Contains(s.ISR, node):
					inSync++
				case slices.Contains(evicted, node):
					joining = true
				}
			}
			if joining && s.Leader != 0 && slices.Contains(s.ISR, id) && inSync < a.replicas.MinISR(e, s) {
				return true
			}
		}
	}
	return false
}
