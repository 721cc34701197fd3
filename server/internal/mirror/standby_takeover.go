package mirror

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"strconv"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/broker/topicmeta"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/metadata/mirrors"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
	"github.com/chroniklog/chronik/server/internal/mirror/feed"
	"github.com/chroniklog/chronik/server/internal/mirror/schemasync"
	"github.com/chroniklog/chronik/server/schema"
)

// skippedEpochs keeps the local leader epochs above those that the source may have reached unseen. Receipts have one.
const skippedEpochs = 256

// planTakeover chooses the id and the first leader epoch of a promotion that is being committed.
func (s *Service) planTakeover(m *mirrors.Mirror) {
	epoch := highestEpoch(s.replicas.Cache().All()...)
	s.meta.View(func(img *meta.Image) {
		m.Standby.Takeover = max(s.now().UnixMilli(), img.LastRewind()+1)
		for _, t := range topicmeta.TakeoversIn(img).Of(server.TopicID{}).List {
			m.Standby.Takeover, epoch = max(m.Standby.Takeover, t.ID+1), max(epoch, t.Epoch)
		}
	})
	if m.Promotion.Force {
		_ = s.o.Schemas.View(func(c *schema.Catalog) error { // a corrupt registry assigns no ids
			m.Standby.LastSchemaID = min(c.MaxID(), math.MaxInt32-skippedSchemaIDs) + skippedSchemaIDs
			return nil
		})
	}
	for _, t := range m.Topics {
		for number := range t.Partitions {
			progress, _ := s.catalog.Progress(mirrors.ProgressKey{Link: t.Link, Partition: number})
			epoch = max(epoch, progress.Leader)
		}
	}
	m.Standby.Epoch = epoch + skippedEpochs
}

// takeOver prepares the copied state for this cluster's logs, and makes the cluster writable. It is safe to repeat.
func (s *standby) takeOver(ctx context.Context, m *mirrors.Mirror) error {
	if m.Standby.Writable {
		return s.cleanUpCut(ctx, m)
	}
	ends, epoch, err := s.finishLogs(ctx, m)
	if err != nil {
		return err
	}
	var history []meta.EntryChange
	s.meta.View(func(img *meta.Image) { history = topicmeta.AddTakeover(img, m.Standby.Takeover, epoch, ends) })
	steps := []func() error{
		func() error { return s.meta.SetEntries(ctx, spaces.Takeovers, history) },
		func() error { return s.rebaseQueues(ctx, ends, epoch-1) },
		func() error { return s.o.Queues.FinishRestore(ctx) },
		func() error {
			return cmp.Or(s.o.Schemas.ReserveIDs(ctx, m.Standby.LastSchemaID), schemasync.Release(ctx, s.o.Schemas, 0))
		},
		func() error { // the logs may have runs that the state of their schedules lacks
			return s.meta.SetEntries(ctx, spaces.ScheduleState, []meta.EntryChange{{Key: spaces.ScheduleRestoredKey, Value: strconv.AppendInt(nil, s.now().UnixMilli(), 10)}})
		},
	}
	if s.meta.Allows(format.Erasures) { // The former source still has the records.
		steps = append(steps, func() error { return s.feed.Register(ctx, &feed.Report{Cluster: m.SourceClusterID}) })
	}
	if m.Promotion.Force { // an election or an adoption may have shortened a log
		steps = append(steps, func() error { return s.rewindGroups(ctx, ends, true) })
	}
	if fence := s.meta.ReadOnly().Fence; fence.Stage != 0 { // from the time when this cluster was the source
		steps = append(steps, func() error { return s.feed.Unfence(ctx, fence.Version) })
	}
	if err := forEach(len(steps), func(i int) error { return steps[i]() }); err != nil {
		return err
	}
	for _, e := range feed.Logs(s.replicas.Cache()) { // their leaders load them again
		if err := s.meta.RaiseEpochs(ctx, e.Topic.ID, highestEpoch(e)+1); err != nil {
			return err
		}
	}
	if err := s.awaitNodes(ctx); err != nil {
		return err
	}
	if err := s.update(ctx, func(m *mirrors.Mirror) error { m.Standby.Writable = true; return nil }); err != nil {
		return err
	}
	return s.cleanUpCut(ctx, m)
}

// finishLogs returns the offsets from which the logs may differ from the source's, and the first epoch after the promotion.
func (s *standby) finishLogs(ctx context.Context, m *mirrors.Mirror) (ends map[server.TopicID][]int64, epoch int32, _ error) {
	rewrites, err := s.removeIncomplete(ctx, m)
	if err != nil {
		return nil, 0, err
	}
	m, err = s.mirror()
	if err != nil {
		return nil, 0, err
	}
	ends, err = s.closeLogs(ctx, m.Standby.Epoch)
	if err != nil {
		return nil, 0, err
	}
	for _, r := range rewrites {
		offsets := ends[server.TopicID(m.Topics[r.Topic].LocalID)]
		// Once the takeover is stored, the rewrite cannot be repeated, and a loss is like any loss after the promotion.
		if offsets[r.Number] != r.End && !s.hasTakeover(m, r.Topic) {
			return nil, 0, fmt.Errorf("%s has changed while its incomplete transactions were removed", r.Partition)
		}
		offsets[r.Number] = min(offsets[r.Number], r.From)
	}
	return ends, m.Standby.Epoch, nil
}

func (s *standby) hasTakeover(m *mirrors.Mirror, topic string) bool {
	return s.localTopic(m.Topics[topic]).Limits.Takeovers.Has(m.Standby.Takeover)
}

// closeLogs returns the final ends of the copies. No copier can append in the new epoch.
func (s *standby) closeLogs(ctx context.Context, epoch int32) (map[server.TopicID][]int64, error) {
	topics := feed.Topics(s.meta, s.replicas.Cache())
	if err := forEach(len(topics), func(i int) error { return s.meta.RaiseEpochs(ctx, topics[i].Topic.ID, epoch) }); err != nil {
		return nil, err
	}
	offsets, err := s.settledOffsets(ctx, topics, epoch)
	ends := map[server.TopicID][]int64{}
	for i, partitions := range offsets {
		for _, p := range partitions {
			ends[topics[i].Topic.ID] = append(ends[topics[i].Topic.ID], p.Offsets.LogEnd)
		}
	}
	return ends, err
}
