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
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
	"github.com/chroniklog/chronik/server/internal/mirror/catalog"
	"github.com/chroniklog/chronik/server/internal/mirror/feed"
	"github.com/chroniklog/chronik/server/internal/mirror/mirrorspec"
	"github.com/chroniklog/chronik/server/internal/mirror/source"
	"github.com/chroniklog/chronik/server/internal/mirror/verify"
	"github.com/chroniklog/chronik/server/partition"
)

// adopt turns the local topics into prefixes of the source's, before anything is copied. A partition's fork is the
// offset from which it may differ. State is rewound before the logs, and every step is safe to repeat.
func (s *standby) adopt(ctx context.Context, m *catalog.Mirror) error {
	if err := s.awaitNodes(ctx); err != nil {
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
	for i, e := range topics {
		takeovers := s.separatingTakeovers(e)
		known := slices.ContainsFunc(takeovers, func(t domain.Takeover) bool { return t.Ends != nil })
		if _, named := s.sourceTopics[e.Topic.Name]; !named && !known {
			kept = append(kept, e.Topic.Name)
			continue
		}
		if forks[e.Topic.ID], err = s.findForks(ctx, m, e, offsets[i], takeovers); err != nil {
			return err
		}
		replaced = append(replaced, e)
		if len(takeovers) > 0 {
			caughtUpAt = time.UnixMilli(takeovers[0].ID)
		}
	}
	if err := cmp.Or(s.rewindGroups(ctx, forks), s.rebaseQueues(ctx, forks, 0)); err != nil {
		return err
	}
	if err := forEach(len(replaced), func(i int) error { return s.adoptTopic(ctx, m, replaced[i], forks[replaced[i].Topic.ID], caughtUpAt) }); err != nil {
		return err
	}
	return s.update(ctx, func(m *catalog.Mirror) error {
		if len(kept) > 0 {
			s.note(m, "the source lacks these topics, which stay until you delete them: "+listed(kept))
		}
		if dropped := s.definitionsBeyond(s.spaces); len(dropped) > 0 {
			s.note(m, "deleted, because the source lacks them: "+listed(dropped))
		}
		m.Standby.Adopting = false
		return nil
	})
}

// note tells the operator what was done to local data. The status keeps the latest notes, and the log has all.
func (s *standby) note(m *catalog.Mirror, text string) {
	if text = fmt.Sprintf("%.*s", maxText, text); !slices.Contains(m.Standby.SetAside, text) {
		s.o.Logger.Warn("a standby has local data that its source lacks", "mirror", s.name, "detail", text)
		m.Standby.SetAside = shortened(append([]string{text}, m.Standby.SetAside...))
	}
}

// separatingTakeovers returns the promotions that only one of the two clusters has passed through, oldest first.
func (s *standby) separatingTakeovers(e *hosted.TopicEntry) []domain.Takeover {
	here := e.Limits.Takeovers
	there := topicmeta.TakeoverSpace(func(key string) []byte { return s.spaces[spaces.Takeovers][key] }).Of(e.Topic.ID)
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
func (s *standby) findForks(ctx context.Context, m *catalog.Mirror, e *hosted.TopicEntry, offsets []server.PartitionOffsets, takeovers []domain.Takeover) (forks []int64, err error) {
	forks = make([]int64, len(offsets))
	there := s.sourceTopics[e.Topic.Name]
	for i, p := range offsets {
		if slices.ContainsFunc(takeovers, func(t domain.Takeover) bool { return t.Ends != nil }) {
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
func (s *standby) firstDifference(ctx context.Context, m *catalog.Mirror, e *hosted.TopicEntry, p server.PartitionOffsets) (int64, error) {
	throttle := new(source.Throttle)
	throttle.SetRate(m.Settings.Throttle)
	v := verify.Partition(ctx, s.client, verify.Target{
		Partition: source.Partition{Topic: p.Topic, Number: p.Partition}, Source: source.Identity{ClusterID: m.SourceClusterID, TopicID: uuid.UUID(e.Topic.ID)},
		Log: brokerLog{s.o.Broker, p}, Range: mirrorspec.Range{To: p.Offsets.LogEnd}, Compacted: e.Limits.EverCompacted(),
		Throttles: []*source.Throttle{throttle},
	})
	switch v.Result {
	case mirrorspec.Different:
		return *v.Offset, nil
	case mirrorspec.Equal:
		return p.Offsets.LogEnd, nil
	}
	return 0, fmt.Errorf("compare %s/%d with the source: %s", p.Topic, p.Partition, v.Detail)
}

func (s *standby) adoptTopic(ctx context.Context, m *catalog.Mirror, e *hosted.TopicEntry, forks []int64, caughtUpAt time.Time) error {
	from := map[int32]int64{}
	for p, fork := range forks {
		from[int32(p)] = fork
	}
	cuts, err := s.setAside(ctx, e, from, m.Standby.AdoptedAt)
	if err != nil {
		return err
	} else if s.sourceTopics[e.Topic.Name].ID != uuid.UUID(e.Topic.ID) {
		return s.topics.DeleteTopic(ctx, e.Topic.Name)
	}
	return s.rewind(ctx, e, cuts, linkOf(m, uuid.UUID(e.Topic.ID)), caughtUpAt)
}

// rewindDiverged continues the diverged partitions that an operator has resumed.
func (s *standby) rewindDiverged(ctx context.Context, m *catalog.Mirror) error {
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
			cuts, err = s.setAside(ctx, e, map[int32]int64{name.Number: fork}, state.RewindAt)
		}
		if err == nil {
			err = s.rewind(ctx, e, cuts, m.Topics[name.Topic].Link, s.now())
		}
		if err == nil {
			err = s.update(ctx, func(m *catalog.Mirror) error { delete(m.Partitions, name); return nil })
		}
		if err != nil {
			return err
		}
	}
	return nil
}
