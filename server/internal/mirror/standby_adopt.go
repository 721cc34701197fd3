package mirror

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/broker/topicmeta"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/mirrors"
	"github.com/chroniklog/chronik/server/internal/metadata/readonly"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
	"github.com/chroniklog/chronik/server/internal/mirror/feed"
	"github.com/chroniklog/chronik/server/internal/mirror/source"
	"github.com/chroniklog/chronik/server/internal/mirror/verify"
	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/topicconfig"
	"github.com/chroniklog/chronik/server/transactions"
)

// adopt turns the local topics into prefixes of the source's, before anything is copied. A partition's fork is the
// offset from which it may differ. State is rewound before the logs, and every step is safe to repeat.
func (s *standby) adopt(ctx context.Context, m *mirrors.Mirror) error {
	if err := cmp.Or(s.checkAllRunning(), s.awaitNodes(ctx), s.forgetCut(ctx)); err != nil {
		return err
	}
	topics := slices.DeleteFunc(feed.Topics(s.meta, s.replicas.Cache()), func(e *hosted.TopicEntry) bool {
		return strings.HasPrefix(e.Topic.Name, asideName("", m.Standby.AdoptedAt))
	})
	offsets, err := s.settledOffsets(ctx, topics, 0)
	if err != nil {
		return err
	}
	forks, caughtUpAt := map[server.TopicID][]int64{}, s.now()
	var replaced []*hosted.TopicEntry
	var kept []string
	var hasTail bool
	for i, e := range topics {
		if _, named := s.sourceTopics[e.Topic.Name]; !named && !s.sourceHad(e) {
			kept = append(kept, e.Topic.Name)
			continue
		}
		takeovers := s.separatingTakeovers(e)
		if forks[e.Topic.ID], err = s.findForks(ctx, m, e, offsets[i], takeovers); err != nil {
			return err
		}
		replaced = append(replaced, e)
		for p, fork := range forks[e.Topic.ID] {
			hasTail = hasTail || fork < offsets[i][p].Offsets.LogEnd
		}
		if len(takeovers) > 0 {
			caughtUpAt = time.UnixMilli(takeovers[0].ID)
		}
	}
	err = cmp.Or(s.rewindGroups(ctx, forks, false), s.saveSchemas(ctx, m.Standby.AdoptedAt))
	if err == nil && hasTail {
		err = s.rewindState(ctx, forks)
	}
	if err == nil {
		err = forEach(len(replaced), func(i int) error { return s.adoptTopic(ctx, m, replaced[i], forks[replaced[i].Topic.ID], caughtUpAt) })
	}
	if err == nil && len(kept) > 0 {
		err = s.note(ctx, "the source lacks these topics, which stay until you delete them: "+listed(kept))
	}
	if dropped := s.definitionsBeyond(s.spaces); err == nil && len(dropped) > 0 {
		err = s.note(ctx, "deleted, because the source lacks them: "+listed(dropped))
	}
	if err != nil {
		return err
	}
	return s.update(ctx, func(m *mirrors.Mirror) error { m.Standby.Adopting = false; return nil })
}

// rewindState forgets what refers to records from the forks on. The next checkpoint copies all state again.
func (s *standby) rewindState(ctx context.Context, forks map[server.TopicID][]int64) error {
	clear(s.positions)
	s.waiting, s.storedAt = nil, time.Time{}
	if err := cmp.Or(s.forgetSync(ctx, mirrorspec.SyncState), s.forgetCut(ctx)); err != nil {
		return err
	}
	if err := cmp.Or(s.rewindGroups(ctx, forks, true), s.rebaseQueues(ctx, forks, 0)); err != nil {
		return err
	}
	logs := slices.Concat(feed.Offsets(ctx, s.o.Broker, feed.Logs(s.replicas.Cache()))...)
	return forEach(len(logs), func(i int) (err error) {
		if p := logs[i]; p.Topic == transactions.Topic { // an id does not say where its records are
			none := feed.Changes{Position: feed.Position{Topic: p.Topic, Partition: p.Partition}, All: true}
			_, err = s.storeChanges(ctx, source.Partition{Topic: p.Topic, Number: p.Partition}, &none, p.Offsets.LogEnd)
		}
		return err
	})
}

// forgetSync precedes a change after which the last copy of a kind no longer describes this cluster.
func (s *standby) forgetSync(ctx context.Context, kind string) error {
	s.state.mu.Lock()
	delete(s.state.kinds, kind)
	s.state.mu.Unlock()
	return s.update(ctx, s.storeLastSync)
}

func (s *standby) sourceTakeovers(e *hosted.TopicEntry) domain.Takeovers {
	return topicmeta.TakeoverSpace(func(key string) []byte { return s.spaces[spaces.Takeovers][key] }).Of(e.Topic.ID)
}

func hasEnds(t domain.Takeover) bool { return t.Ends != nil }

// sourceHad reports whether the source has a topic, or has taken it over from this cluster and then deleted it.
func (s *standby) sourceHad(e *hosted.TopicEntry) bool {
	return s.sourceTopics[e.Topic.Name].ID == uuid.UUID(e.Topic.ID) ||
		slices.ContainsFunc(s.sourceTakeovers(e).List, func(t domain.Takeover) bool { return hasEnds(t) && !e.Limits.Takeovers.Has(t.ID) })
}

// separatingTakeovers returns the promotions that only one of the two clusters has passed through, oldest first.
func (s *standby) separatingTakeovers(e *hosted.TopicEntry) []domain.Takeover {
	here, there := e.Limits.Takeovers, s.sourceTakeovers(e)
	here.Rewinds = nil
	if max(here.Forgotten, there.Forgotten) > min(here.Latest(), there.Latest()) {
		return nil
	}
	list := slices.DeleteFunc(slices.Concat(here.List, there.List), func(t domain.Takeover) bool {
		return t.ID <= max(here.Forgotten, there.Forgotten) || here.Has(t.ID) && there.Has(t.ID)
	})
	slices.SortFunc(list, func(a, b domain.Takeover) int { return cmp.Compare(a.ID, b.ID) })
	return list
}

// findForks compares records only if no promotion has recorded the forks.
func (s *standby) findForks(ctx context.Context, m *mirrors.Mirror, e *hosted.TopicEntry, offsets []server.PartitionOffsets, takeovers []domain.Takeover) (forks []int64, err error) {
	forks = make([]int64, len(offsets))
	if !s.sourceHad(e) {
		return forks, nil
	}
	there := s.sourceTopics[e.Topic.Name]
	for i, p := range offsets {
		if slices.ContainsFunc(takeovers, hasEnds) {
			forks[i] = domain.Takeovers{List: takeovers}.Resume(0, p.Partition, p.Offsets.LogEnd)
		} else if there.ID == uuid.UUID(e.Topic.ID) && p.Partition < there.Partitions {
			if forks[i], err = s.firstDifference(ctx, m, e, p); err != nil {
				return nil, err
			}
		}
	}
	return forks, nil
}

// brokerLog reads a partition that does not grow, on any node.
type brokerLog struct {
	broker *server.Broker
	at     server.PartitionOffsets
}

func (l brokerLog) Offsets() partition.Offsets { return l.at.Offsets }

func (l brokerLog) ReadContext(ctx context.Context, from int64, maxBytes int, iso partition.Isolation) ([]byte, partition.Offsets, error) {
	res, err := l.broker.Read(ctx, server.ReadRequest{Topic: l.at.Topic, Partition: l.at.Partition, Offset: from, MaxBytes: maxBytes, Isolation: iso})
	return res.Batches, res.Offsets, err
}

// firstDifference returns the end of the local log if there is none.
func (s *standby) firstDifference(ctx context.Context, m *mirrors.Mirror, e *hosted.TopicEntry, p server.PartitionOffsets) (int64, error) {
	throttle := new(source.Throttle)
	throttle.SetRate(m.Settings.Throttle)
	v := verify.Partition(ctx, s.client, verify.Target{
		Partition: source.Partition{Topic: p.Topic, Number: p.Partition}, Source: mirrorspec.Identity{ClusterID: m.SourceClusterID, TopicID: uuid.UUID(e.Topic.ID)},
		Log: brokerLog{s.o.Broker, p}, Range: mirrorspec.Range{To: p.Offsets.LogEnd}, Compacted: wasCompacted(e),
		Chronik: true, Throttles: []*source.Throttle{throttle},
	})
	switch v.Result {
	case mirrorspec.Different:
		if v.Compacted { // the source may have removed earlier records that differed
			return 0, nil
		}
		return *v.Offset, nil
	case mirrorspec.Equal:
		return p.Offsets.LogEnd, nil
	}
	return 0, fmt.Errorf("compare %s/%d with the source: %s", p.Topic, p.Partition, v.Detail)
}

func (s *standby) adoptTopic(ctx context.Context, m *mirrors.Mirror, e *hosted.TopicEntry, forks []int64, caughtUpAt time.Time) error {
	cuts, err := s.setAside(ctx, e, byPartition(forks), m.Standby.AdoptedAt)
	if err != nil {
		return err
	}
	// A topic cannot lose partitions, so one that has more than its source is copied again.
	there := s.sourceTopics[e.Topic.Name]
	if there.ID != uuid.UUID(e.Topic.ID) || e.Topic.Partitions > there.Partitions {
		if err := s.checkAllRunning(); err != nil { // otherwise that copy could not begin
			return err
		}
		return s.topics.DeleteTopic(ctx, e.Topic.Name)
	}
	// Compaction may have removed records that the source keeps, unless this cluster has been read-only since a planned switch.
	values, _ := topicconfig.Parse(there.Configs, 1) // An invalid value gets its default.
	if wasCompacted(e) && !values.Compact && s.meta.ReadOnly().Fence.Stage != readonly.Sealed {
		for p := range cuts {
			cuts[p] = 0
		}
	}
	if err := s.emptyTrimmed(ctx, e, cuts); err != nil {
		return err
	}
	return s.rewind(ctx, e, cuts, linkOf(m, uuid.UUID(e.Topic.ID)), caughtUpAt)
}

// wasCompacted ignores purges, which remove only what a marker in the log explains.
func wasCompacted(e *hosted.TopicEntry) bool { return e.Limits.Compacted || e.Limits.WasCompacted }

func byPartition(offsets []int64) map[int32]int64 {
	m := map[int32]int64{}
	for p, offset := range offsets {
		m[int32(p)] = offset
	}
	return m
}

// emptyTrimmed lowers the cuts to 0 where this cluster has deleted records that the source keeps.
func (s *standby) emptyTrimmed(ctx context.Context, e *hosted.TopicEntry, cuts map[int32]int64) error {
	offsets, err := s.settledOffsets(ctx, []*hosted.TopicEntry{e}, 0)
	if err != nil || !slices.ContainsFunc(offsets[0], func(p server.PartitionOffsets) bool { return p.Offsets.LogStart > 0 }) {
		return err
	}
	res, err := s.ask(ctx, feed.Request{Retained: e.Topic.Name})
	for p, first := range res.Retained[:min(len(res.Retained), len(offsets[0]))] {
		if first < offsets[0][p].Offsets.LogStart {
			cuts[int32(p)] = 0
		}
	}
	return err
}

// rewindDiverged continues the diverged partitions that an operator has resumed.
func (s *standby) rewindDiverged(ctx context.Context, m *mirrors.Mirror) error {
	for name, state := range m.Partitions {
		e := s.localTopic(m.Topics[name.Topic])
		if state.RewindAt.IsZero() || e == nil {
			continue
		}
		p := server.PartitionOffsets{Topic: name.Topic, Partition: name.Number}
		var fork int64
		var cuts map[int32]int64
		var err error
		if p.Offsets, err = s.o.Broker.Offsets(ctx, name.Topic, name.Number); err == nil {
			fork, err = s.firstDifference(ctx, m, e, p)
		}
		if err == nil {
			err = s.checkCut(ctx, e, name.Number, server.MaxOffset, noNode) // that every replica is running
		}
		if err == nil && fork < p.Offsets.LogEnd {
			forks := slices.Repeat([]int64{server.MaxOffset}, len(e.Partitions))
			forks[name.Number] = fork
			err = s.rewindState(ctx, map[server.TopicID][]int64{e.Topic.ID: forks})
		}
		if err == nil {
			cuts, err = s.setAside(ctx, e, map[int32]int64{name.Number: fork}, state.RewindAt)
		}
		if err == nil {
			err = s.rewind(ctx, e, cuts, m.Topics[name.Topic].Link, s.now())
		}
		if err == nil {
			err = s.update(ctx, func(m *mirrors.Mirror) error { delete(m.Partitions, name); return nil })
		}
		if err != nil {
			return err
		}
	}
	return nil
}
