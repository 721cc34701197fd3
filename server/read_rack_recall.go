package server

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/retry"
)

// A follower that is down cannot send its consumers back to the leader. franz-go keeps trying it
// for 30 minutes, unless the partition's leader or leader epoch changes. So a leader remembers
// where it has sent consumers, and starts a new leader epoch when one of those nodes is down.
// Partitions without such consumers keep their epoch.

// recallTick is how often a leader checks those nodes.
const recallTick = 500 * time.Millisecond

// redirects has at most one entry per partition that this node leads. The zero value is ready.
type redirects struct {
	mu sync.Mutex
	of map[*partitionEntry]redirect
}

// redirect lists the followers that consumers of a partition were sent to in a leader epoch.
type redirect struct {
	topic *topicEntry
	epoch int32
	nodes []NodeID
}

func (r *redirects) add(e *topicEntry, p *partitionEntry, follower NodeID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	known := r.of[p]
	if epoch := p.state.Load().LeaderEpoch; known.topic == nil || known.epoch != epoch {
		known = redirect{topic: e, epoch: epoch}
	}
	if !slices.Contains(known.nodes, follower) {
		known.nodes = append(known.nodes, follower)
	}
	if r.of == nil {
		r.of = map[*partitionEntry]redirect{}
	}
	r.of[p] = known
}

// current drops the entries of past epochs and deleted topics, and returns a copy of the others.
func (r *redirects) current(cache *metadataCache) map[*partitionEntry]redirect {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.of, func(p *partitionEntry, known redirect) bool {
		return p.state.Load().LeaderEpoch != known.epoch || cache.topicByID(known.topic.topic.ID) == nil
	})
	return maps.Clone(r.of)
}

// recallLoop recalls the consumers of followers that are down, until Close. The next tick retries a failure.
func (b *Broker) recallLoop() {
	for retry.Sleep(b.ctx, recallTick) {
		due, all := newPartitionQueue(), b.redirects.current(b.cache)
		b.meta.View(func(img *meta.Image) {
			down := func(id NodeID) bool {
				n, ok := img.Broker(id)
				return !ok || !n.Live()
			}
			for p, known := range all {
				if slices.ContainsFunc(known.nodes, down) {
					due.add(known.topic, p)
				}
			}
		})
		due.process(func(e *topicEntry, p *partitionEntry) { b.renewEpoch(e, p, all[p].epoch) })
	}
}

// renewEpoch ends a leader epoch of this node, which stays the leader.
func (b *Broker) renewEpoch(e *topicEntry, p *partitionEntry, epoch int32) {
	s := p.state.Load()
	// In a new epoch, a leader that cannot commit would not know the end of its log, and one with
	// an unconfirmed log would stop serving until it has compared it again.
	if s.Leader != b.o.Node || s.LeaderEpoch != epoch || len(s.Eligible) > 0 || p.check.unconfirmed.Load() || !b.hasController() {
		return
	}
	ctx, cancel := context.WithTimeout(b.ctx, roleRequestTimeout)
	defer cancel()
	err := b.proposeAndAwait(ctx, "renew a leader epoch", &meta.DemoteReplica{
		TopicID: e.topic.ID, Partition: p.number, PartitionEpoch: s.PartitionEpoch,
		Broker: b.o.Node, BrokerEpoch: b.Epoch(), Successor: b.o.Node, SuccessorEpoch: b.Epoch(),
	})
	if err != nil {
		b.o.Logger.Debug("a leader epoch was not renewed yet", "topic", e.topic.Name, "partition", p.number, "error", err)
		return
	}
	b.o.Logger.Info("started a new leader epoch to recall the consumers of a follower that is down",
		"topic", e.topic.Name, "partition", p.number, "epoch", epoch+1)
}
