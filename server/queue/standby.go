package queue

import (
	"context"
	"slices"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/domain"
)

// availability is what a standby or a planned promotion leaves of the cluster's queues.
type availability struct {
	readOnly error // no state may be loaded
	draining bool  // no record may be locked
	secret   []byte
}

func (c *Catalog) availability() availability {
	c.refresh()
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.available
}

// Settle waits until the changes of this node's partitions are stored, and returns the queues that have locked
// records in the loaded partitions. It first applies what the metadata says about a planned promotion.
func (s *Service) Settle(ctx context.Context) (busy []string, err error) {
	s.noteChange("")
	var rounds []*writeRound
	for _, p := range s.leader.all() {
		if p.stopIfSuperseded() || !p.isLoaded() || p.enter() != nil {
			continue
		}
		if p.state.HasLocks() {
			busy = append(busy, p.id.Queue)
		}
		rounds = append(rounds, p.currentRound())
		p.leave()
	}
	for _, round := range rounds {
		if err := round.wait(ctx); err != nil {
			return nil, err
		}
	}
	slices.Sort(busy)
	return slices.Compact(busy), nil
}

// Takeovers returns the promotions that tell apart the records which had the same offset in two clusters.
func (l *Leader) Takeovers(t server.Topic) domain.Takeovers {
	return l.o.Cluster.TopicLimits(t).Takeovers
}

// leaseEnd returns the offset below which the log has the records that the leader of an epoch had. An epoch from
// before a takeover may be another cluster's.
func (p *ledPartition) leaseEnd(epoch int32) (int64, error) {
	if epoch < p.epoch {
		history := p.l.Takeovers(server.Topic{ID: p.id.TopicID})
		for _, t := range history.List {
			if int(p.id.Index) < len(t.Ends) && epoch < t.Epoch { // a later partition had no leader before that epoch
				return history.Resume(t.ID, p.id.Index, t.End(p.id.Index)), nil
			}
		}
	}
	return p.epochEnd(epoch)
}
