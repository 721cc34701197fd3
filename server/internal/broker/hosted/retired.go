package hosted

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/objects/remotelog"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/storage/plog"
)

// A deleted topic is retired while it has an entry in meta.RetiredSpace. Its logs then stay on the disks without
// replicas, so that the backup can upload their last records.

func (h *Replicas) keeps(topic domain.TopicID) bool {
	_, ok := h.retired.Load(topic)
	return ok
}

// removeReleased deletes the logs of the topics that have lost their entry.
func (h *Replicas) removeReleased() error {
	released := map[domain.TopicID]bool{}
	for key := range h.retired.Range {
		if topic, ok := key.(domain.TopicID); ok && !h.meta.Retired(topic) {
			released[topic] = true
		}
	}
	if len(released) == 0 {
		return nil
	}
	var g errgroup.Group
	g.SetLimit(closeParallel)
	for _, id := range h.store.IDs() {
		if released[id.Topic] {
			g.Go(func() error { return h.deleteLog(h.ctx, id) })
		}
	}
	if err := g.Wait(); err != nil {
		return err
	}
	for topic := range released {
		h.retired.Delete(topic)
	}
	return nil
}

// RetiredLog describes a node's log of a retired topic. Its JSON form is sent between nodes.
type RetiredLog struct {
	Partition int32 `json:"partition"`
	Start     int64 `json:"start"`
	End       int64 `json:"end"`
	LastEpoch int32 `json:"last_epoch"` // -1 without a batch
}

// Newer reports whether l has all committed records of other, and more or a later trim.
func (l RetiredLog) Newer(other RetiredLog) bool {
	if l.LastEpoch >= 0 && other.LastEpoch >= 0 && l.LastEpoch != other.LastEpoch {
		return l.LastEpoch > other.LastEpoch
	}
	return cmp.Or(cmp.Compare(l.End, other.End), cmp.Compare(l.Start, other.Start)) > 0
}

// RetiredLogs returns this node's logs of a retired topic. They can grow until closed is set.
func (h *Replicas) RetiredLogs(topic domain.TopicID, partitions int32) (logs []RetiredLog, closed bool) {
	closed, served := h.keeps(topic), h.cache.TopicByID(topic) != nil
	for p := range partitions {
		if log, ok := h.store.Log(domain.LogID(topic, p)); ok {
			logs = append(logs, RetiredLog{p, log.StartOffset(), log.EndOffset(), log.LastEpoch()})
		}
	}
	return logs, closed || !served && len(logs) == 0
}

// OpenRetired returns a replica that leads a retired log alone, so that all of its records count as committed. The
// caller must close it before it opens the log again.
func (h *Replicas) OpenRetired(ctx context.Context, id plog.ID, epoch int32) (*replica.Replica, *plog.Log, error) {
	var remote remotelog.Range
	h.meta.View(func(img *meta.Image) { remote, _ = RemoteRangeIn(img, id) })
	log, ok := h.store.Log(id)
	if !ok || !h.keeps(id.Topic) || !h.meta.Retired(id.Topic) {
		return nil, nil, plog.ErrDeleted
	}
	log, err := h.store.Create(id, plog.Config{}, log.Incarnation())
	if err != nil {
		return nil, nil, err
	}
	config := partition.DefaultConfig()
	config.MinISR = 1
	r, err := replica.OpenPlog(ctx, h.store, log, replica.Options{
		Topic: fmt.Sprintf("%x", id.Topic), ID: id, Node: h.o.Node, Now: h.o.Now, Logger: h.o.Logger, Config: config,
		Builders: h.builders, Budget: h.o.Idempotency, Limits: h.o.Tuning.Partition,
	})
	if err != nil {
		return nil, nil, err
	}
	self := []domain.NodeID{h.o.Node}
	r.SetRemote(remote)
	r.Apply(partition.Leadership{Leader: h.o.Node, LeaderEpoch: max(epoch, log.LastEpoch()), Replicas: self, ISR: self})
	return r, log, nil
}

// DeletedTopics lists the deleted topics of which this node still has a log.
func (h *Replicas) DeletedTopics() []domain.TopicID {
	deleted := map[domain.TopicID]bool{}
	for _, id := range h.store.IDs() {
		if h.cache.TopicByID(id.Topic) == nil {
			deleted[id.Topic] = true
		}
	}
	return slices.Collect(maps.Keys(deleted))
}
