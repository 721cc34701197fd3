package hosted

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/domain"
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
	of map[*PartitionEntry]redirect
}

// redirect lists the followers that consumers of a partition were sent to in a leader epoch.
type redirect struct {
	topic *TopicEntry
	epoch int32
	nodes []domain.NodeID
}

// NoteRedirect records that a consumer of a partition was sent to a follower.
func (h *Replicas) NoteRedirect(e *TopicEntry, p *PartitionEntry, follower domain.NodeID) {
	r := &h.redirects
	r.mu.Lock()
	defer r.mu.Unlock()
	known := r.of[p]
	if epoch := p.State().LeaderEpoch; known.topic == nil || known.epoch != epoch {
		known = redirect{topic: e, epoch: epoch}
	}
	if !slices.Contains(known.nodes, follower) {
		known.nodes = append(known.nodes, follower)
	}
	if r.of == nil {
		r.of = map[*PartitionEntry]redirect{}
	}
	r.of[p] = known
}

// current drops the entries of past epochs and deleted topics, and returns a copy of the others.
func (r *redirects) current(cache *Cache) map[*PartitionEntry]redirect {
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.of, func(p *PartitionEntry, known redirect) bool {
		return p.State().LeaderEpoch != known.epoch || cache.TopicByID(known.topic.Topic.ID) == nil
	})
	return maps.Clone(r.of)
}

// recallLoop recalls the consumers of followers that are down, until Close. The next tick retries a failure.
func (h *Replicas) recallLoop() {
	for retry.Sleep(h.ctx, recallTick) {
		due, all := newPartitionQueue(), h.redirects.current(h.cache)
		h.meta.View(func(img *meta.Image) {
			down := func(id domain.NodeID) bool {
				n, ok := img.Broker(id)
				return !ok || !n.Live()
			}
			for p, known := range all {
				if slices.ContainsFunc(known.nodes, down) {
					due.add(known.topic, p)
				}
			}
		})
		due.process(func(e *TopicEntry, p *PartitionEntry) { h.renewEpoch(e, p, all[p].epoch) })
	}
}

// renewEpoch ends a leader epoch of this node, which stays the leader.
func (h *Replicas) renewEpoch(e *TopicEntry, p *PartitionEntry, epoch int32) {
	s := p.State()
	// In a new epoch, a leader that cannot commit would not know the end of its log, and one with
	// an unconfirmed log would stop serving until it has compared it again.
	if s.Leader != h.o.Node || s.LeaderEpoch != epoch || len(s.Eligible) > 0 || p.check.unconfirmed.Load() || !h.meta.HasController() {
		return
	}
	h.beforeHandover(h.ctx, domain.LogID(e.Topic.ID, p.Number))
	err := h.propose("renew a leader epoch", &meta.DemoteReplica{
		TopicID: e.Topic.ID, Partition: p.Number, PartitionEpoch: s.PartitionEpoch,
		Broker: h.o.Node, BrokerEpoch: h.nodes.Epoch(), Successor: h.o.Node, SuccessorEpoch: h.nodes.Epoch(),
	})
	if err != nil {
		h.o.Logger.Debug("a leader epoch was not renewed yet", "topic", e.Topic.Name, "partition", p.Number, "error", err)
		return
	}
	h.o.Logger.Info("started a new leader epoch to recall the consumers of a follower that is down",
		"topic", e.Topic.Name, "partition", p.Number, "epoch", epoch+1)
}
