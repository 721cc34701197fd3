package mirror

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/server/internal/metadata/mirrors"
	"github.com/chroniklog/chronik/server/internal/mirror/source"
	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
)

// Describe returns the status of a mirror.
func (s *Service) Describe(ctx context.Context, name string) (mirrorspec.Status, error) {
	c, m, err := s.latest(ctx, name)
	if err != nil {
		return mirrorspec.Status{}, err
	}
	return s.status(ctx, c, m), nil
}

// List returns the mirrors whose names have a prefix, without their topics.
func (s *Service) List(ctx context.Context, prefix string) ([]mirrorspec.Status, error) {
	if err := s.meta.AwaitCommitted(ctx); err != nil {
		return nil, err
	}
	c, list := s.catalog.Load(), []mirrorspec.Status{}
	for _, name := range slices.Sorted(maps.Keys(c.Mirrors)) {
		if strings.HasPrefix(name, prefix) {
			status := s.status(ctx, c, c.Mirrors[name])
			if status.Topics = nil; status.Promotion != nil {
				status.Promotion.Partitions = nil
			}
			list = append(list, status)
		}
	}
	return list, nil
}

func (s *Service) status(ctx context.Context, c *mirrors.Catalog, m *mirrors.Mirror) mirrorspec.Status {
	all := s.gather(ctx, c, m)
	sync := cmp.Or(all.sync, new(newSyncState(m).report(m)))
	total := lag{unknown: mayLackTopics(m, sync)}
	status := mirrorspec.Status{
		Name: m.Name, State: m.State(), Settings: m.Settings.Redacted(), CreatedAt: m.CreatedAt, SourceClusterID: m.SourceClusterID,
		Sync: sync.of(m), Promotion: promotionOf(m), SetAside: m.Standby.SetAside,
	}
	for _, name := range slices.Sorted(maps.Keys(m.Topics)) {
		if t := m.Topics[name]; t.Linked() && !t.Promoted && s.localTopic(t) == nil {
			continue // it was deleted here
		}
		topic, behind := s.topicStatus(m, name, all)
		status.Topics, total = append(status.Topics, topic), total.plus(behind)
	}
	status.LagRecords, status.LagSeconds = total.shown()
	for _, n := range stoppedPartitions(m) {
		status.StoppedPartitions += n
	}
	status.TopicCount = len(status.Topics)
	if !m.Promoted {
		status.Warnings = fitted(all.warningsAbout(m), maxListBytes)
	}
	switch {
	case m.Promoted:
	case m.Settings.CheckCredentials() != nil:
		status.Error = restoredWithoutSecrets
	case m.Standby.Halted != "":
		status.Error = m.Standby.Halted
	case m.Restored:
		status.Error = "the mirror is paused because it was restored from a backup; check its source, then resume it"
	case !m.Paused:
		for _, sync := range status.Sync {
			if status.Error == "" && sync.Error != "" {
				status.Error = sync.Kind + ": " + sync.Error
			}
		}
		if m.Standby.Adopting {
			status.Error = cmp.Or(status.Error, "the local topics are being adopted")
		}
	}
	return status
}

func (s *Service) topicStatus(m *mirrors.Mirror, name string, all reports) (mirrorspec.TopicStatus, lag) {
	t := m.Topics[name]
	total := lag{unknown: !t.Linked() && !t.Promoted && (m.Settings.Standby || t.Stop.Reason == "")}
	topic := mirrorspec.TopicStatus{
		Name: name, State: m.StateOf(t), Reason: t.Stop.Reason, Detail: t.Stop.Detail, SkippedConfigs: t.SkippedConfigs, Partitions: []mirrorspec.PartitionStatus{},
	}
	for number := int32(0); t.Linked() && number < t.Partitions; number++ {
		id := source.Partition{Topic: name, Number: number}
		state := m.Partitions[id]
		p := mirrorspec.PartitionStatus{State: m.StateOf(t), Lost: state.Lost}
		if t.Promoted {
			if state.Promoted != nil {
				p.Position = *state.Promoted
				topic.Partitions = append(topic.Partitions, p)
			}
			continue
		}
		r := s.position(all, t, id)
		p.Position, p.NeedsVerify = r.Position, state.UnverifiedTo > 0
		p.LagRecords, p.LagSeconds = lagOf(r).shown()
		if stop := cmp.Or(t.Stop, state.Stop); stop.Reason != "" {
			p.State, p.Reason, p.Detail = mirrorspec.Stopped, stop.Reason, m.Explain(stop)
			if topic.Reason == "" {
				topic.State, topic.Reason, topic.Detail = p.State, p.Reason, p.Detail
			}
		} else if m.Copies(t) {
			p.Detail = r.Error
			topic.Detail = cmp.Or(topic.Detail, p.Detail)
		}
		topic.Partitions, total = append(topic.Partitions, p), total.plus(lagOf(r))
	}
	topic.LagRecords, topic.LagSeconds = total.shown()
	return topic, total
}

// stoppedPartitions counts them by reason.
func stoppedPartitions(m *mirrors.Mirror) map[string]int {
	counts := map[string]int{}
	for _, t := range m.Topics {
		if !t.Promoted && t.Stop.Reason != "" {
			counts[t.Stop.Reason] += max(int(t.Partitions), 1)
		}
	}
	for name, p := range m.Partitions {
		if t := m.Topics[name.Topic]; !t.Promoted && t.Stop.Reason == "" && p.Stop.Reason != "" {
			counts[p.Stop.Reason]++
		}
	}
	return counts
}

// unknownLag stands for a lag that would otherwise look like none.
const unknownLag = -1

// lag is how far a partition, a topic or a mirror is behind. If a part is unknown, the numbers are lower bounds.
type lag struct {
	records int64
	seconds float64
	unknown bool
}

func lagOf(r partitionReport) lag {
	return lag{r.Lag(), r.LagSeconds, r.LocalEnd < 0 || r.SourceEnd < 0}
}

func (l lag) plus(other lag) lag {
	return lag{l.records + other.records, max(l.seconds, other.seconds), l.unknown || other.unknown}
}

// shown returns 0 only if every part is known.
func (l lag) shown() (records int64, seconds float64) {
	if l.unknown {
		return cmp.Or(l.records, unknownLag), cmp.Or(l.seconds, unknownLag)
	}
	return l.records, l.seconds
}

// mayLackTopics reports whether the source can have topics that are not in the mirror's lag, because the first copy is incomplete.
func mayLackTopics(m *mirrors.Mirror, sync *syncReport) bool {
	switch {
	case m.Promoted:
		return false
	case m.Settings.Standby:
		return m.Standby.Adopting || sync.Kinds[mirrorspec.SyncMetadata].SyncedAt.IsZero()
	}
	return len(m.Topics) == 0 && sync.Kinds[mirrorspec.SyncTopics].SyncedAt.IsZero()
}
