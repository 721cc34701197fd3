package mirror

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/metadata/mirrors"
	"github.com/chroniklog/chronik/server/internal/mirror/feed"
	"github.com/chroniklog/chronik/server/internal/mirror/source"
	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
	"github.com/chroniklog/chronik/server/topicconfig"
)

// unmatched warns of the patterns that match none of the names.
func unmatched(what string, patterns, names []string) (warnings []string) {
	for _, pattern := range patterns {
		if pattern == "*" || slices.ContainsFunc(names, func(name string) bool { return mirrorspec.Match([]string{pattern}, name) }) {
			continue
		}
		hint := ""
		if strings.ContainsAny(pattern, `^$|+?()[]\,`) {
			hint = " (only * is special in a pattern)"
		} else if strings.Contains(pattern, ".*") {
			hint = fmt.Sprintf(" (a pattern is not a regular expression, so try %.100q)", strings.ReplaceAll(pattern, ".*", "*"))
		}
		warnings = append(warnings, fmt.Sprintf("%s patterns match nothing at the source: %.100q%s", what, pattern, hint))
	}
	return warnings
}

// settingsWarnings describes the patterns without effect, and the configs that the settings change.
func (x *topicSync) settingsWarnings() []string {
	settings, names := &x.m.Settings, slices.Collect(maps.Keys(x.m.Topics))
	names = slices.AppendSeq(names, maps.Keys(x.source.Topics))
	overridden := map[string][]string{}
	for _, topic := range slices.Sorted(maps.Keys(x.configs)) {
		for name, value := range settings.Configs {
			if there, known := x.configs[topic][name]; !known || there.Value != value {
				change := name + "=" + value
				if known {
					change += " instead of " + there.Value
				}
				overridden[change] = append(overridden[change], topic)
			}
		}
	}
	return slices.Concat(unmatched("topic", settings.Topics, names), unmatched("exclude", settings.ExcludeTopics, names),
		warningsOf("the mirror overrides configs", withTopics(overridden)))
}

// withTopics describes each key with its topics.
func withTopics(topics map[string][]string) (items []string) {
	for _, key := range slices.Sorted(maps.Keys(topics)) {
		items = append(items, key+" on "+listed(topics[key]))
	}
	return items
}

// configWarnings names the source's configs that do not apply here.
func (s *Service) configWarnings(m *mirrors.Mirror, topics []string) []string {
	skipped := map[string][]string{}
	for _, name := range topics {
		local := s.localTopic(m.Topics[name])
		for _, config := range m.Topics[name].SkippedConfigs {
			if local != nil && config != fmt.Sprint("min.insync.replicas=", local.Values.MinInsyncReplicas) {
				skipped[config] = append(skipped[config], name)
			}
		}
	}
	return warningsOf("configs were not copied, so this cluster's defaults and limits apply", withTopics(skipped))
}

// watchTrims stores which topics have records that the source has deleted, because a forced promotion cannot ask it.
func (x *topicSync) watchTrims(ctx context.Context) error {
	leaders := map[source.Partition]source.Leader{}
	trimmed := map[string]bool{}
	for _, name := range x.followed(x.m) {
		there, err := x.source.Find(name, x.m.Topics[name].Source)
		if err != nil || slices.ContainsFunc(there.Leaders, func(l source.Leader) bool { return l.Broker < 0 }) {
			continue
		}
		trimmed[name] = false
		for number, leader := range there.Leaders {
			leaders[source.Partition{Topic: name, Number: int32(number)}] = leader
		}
	}
	limited, cancel := context.WithTimeout(ctx, choreTimeout)
	defer cancel()
	offsets := x.client.Offsets(limited, leaders)
	var local []server.PartitionOffsets
	for p, there := range offsets {
		if there.Err != nil || there.Start > 0 {
			local = append(local, server.PartitionOffsets{Topic: p.Topic, Partition: p.Number})
		}
	}
	x.o.Broker.ListOffsets(limited, local, false)
	for _, here := range local {
		retains := x.m.Topics[here.Topic].TrimmedAtSource
		if there := offsets[source.Partition{Topic: here.Topic, Number: here.Partition}]; there.Err == nil && here.Known {
			retains = here.Offsets.LogStart < min(there.Start, here.Offsets.HighWatermark)
		}
		trimmed[here.Topic] = trimmed[here.Topic] || retains
	}
	maps.DeleteFunc(trimmed, func(name string, is bool) bool { return x.m.Topics[name].TrimmedAtSource == is })
	if len(trimmed) == 0 {
		return nil
	}
	return x.update(ctx, func(m *mirrors.Mirror) error {
		for name, is := range trimmed {
			if t := m.Topics[name]; t.Link == x.m.Topics[name].Link {
				t.TrimmedAtSource = is
				m.Topics[name] = t
			}
		}
		return nil
	})
}

// leftBehind names the queues and schedules that use the mirrored topics at a Chronik source.
func (x *topicSync) leftBehind(ctx context.Context) []string {
	const kind = "only a standby copies queues and schedules, so create them here, where finished jobs run again unless a queue starts after them"
	var topics []string
	for name, configs := range x.configs {
		if _, chronik := configs[topicconfig.Partitioner]; chronik {
			topics = append(topics, name)
		}
	}
	if len(topics) == 0 {
		return nil
	}
	res, err := feed.Call(ctx, x.client, feed.Request{Uses: true})
	if err != nil {
		return warningsOf(kind, []string{"the source does not tell which it has"})
	}
	slices.Sort(topics)
	users := map[string][]string{}
	for _, topic := range topics {
		for _, user := range res.Uses[topic] {
			users[user] = append(users[user], topic)
		}
	}
	return warningsOf(kind, withTopics(users))
}
