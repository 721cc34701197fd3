package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/chroniklog/chronik/server/internal/metadata/mirrors"
	"github.com/chroniklog/chronik/server/internal/mirror/offsetsync"
	"github.com/chroniklog/chronik/server/queue"
)

// A share group of Apache Kafka continues as the queue of the same name, at its start offsets. The queues of a
// Chronik source have settings that Kafka's protocol does not carry, so only a standby copies them.

const (
	shareGroupsCopied    = "share groups continue at their start offsets and without their configs, so finished jobs after those offsets run again"
	shareGroupsNotCopied = "share groups were not copied, so finish their jobs at the source"
)

var errForwardingQueue = errors.New("a queue of this name lacks the topics, and has webhooks, a filter or dead letters")

// sharePartition is one partition of a share group on both sides.
type sharePartition struct {
	log offsetsync.Log
	// start is the first unfinished offset at the source, or -1. Without one, the group begins at fallback.
	start, fallback int64
	// The local queue began at origin and has finished the records up to finished, if it is subscribed.
	subscribed       bool
	origin, finished int64
}

// restartAt returns the offset at which the local queue must start over, unless it has passed the source's start itself.
// Moving it forward skips only finished jobs, and moving it back adds those that it has never seen.
func (p sharePartition) restartAt() (offset int64, needed bool) {
	if p.start < 0 {
		p.start = p.fallback
	}
	offset = min(max(p.start, p.log.Start), p.log.End)
	return offset, !p.subscribed || offset < p.origin || offset > max(p.origin, p.finished)
}

// syncShareGroups adds the share groups of the topics to the result of a copy of the groups.
func (r *runner) syncShareGroups(ctx context.Context, m *mirrors.Mirror, topics []string, final bool, result *synced) (matched []string, _ error) {
	topics = slices.DeleteFunc(slices.Clone(topics), func(name string) bool { return m.Topics[name].Chronik })
	if len(topics) == 0 || r.standby != nil {
		return nil, nil
	}
	matched, failure := offsetsync.ListShareGroups(ctx, r.client.Client, m.Settings.MatchesGroup)
	if len(matched) == 0 {
		return nil, failure
	}
	logs, incomplete := r.localLogs(ctx, topics) // first, so that a group without lag has finished all of their records
	groups, err := offsetsync.ShareGroups(ctx, r.client.Client, matched, topics)
	failure = cmp.Or(failure, err)
	if len(groups) > 0 && (logs == nil || final && incomplete != nil) {
		return matched, incomplete
	}
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		omitted, err := r.copyShareGroup(ctx, m, name, groups[name], logs)
		switch {
		case errors.Is(err, queue.ErrInvalidSettings), errors.Is(err, queue.ErrNameInUse), errors.Is(err, queue.ErrTooManyQueues), errors.Is(err, errForwardingQueue):
			result.warnings = append(result.warnings, fmt.Sprintf("%s: %.100s (%v)", shareGroupsNotCopied, name, err))
		case err != nil:
			failure = cmp.Or(failure, fmt.Errorf("share group %.300q: %w", name, err))
		case omitted != "":
			result.skipped, result.partial = append(result.skipped, name+": "+omitted+" is not being copied"), true
		default:
			result.count, result.warnings = result.count+1, append(result.warnings, shareGroupsCopied+": "+name)
		}
	}
	return matched, failure
}

// copyShareGroup names a partition that it has omitted because logs lacks it.
func (r *runner) copyShareGroup(ctx context.Context, m *mirrors.Mirror, name string, g offsetsync.ShareGroup, logs map[offsetsync.Partition]offsetsync.Log,
) (omitted string, err error) {
	q, exists := r.o.Queues.Lookup(name)
	if !exists {
		q, _, err = r.o.Queues.Configure(ctx, name, func(current *queue.Settings) (queue.Settings, error) {
			return *cmp.Or(current, new(queue.KafkaDefaults())), nil
		})
		if err != nil {
			return "", err
		}
	}
	finished := map[offsetsync.Partition]int64{}
	for _, p := range r.o.Queues.Status(ctx, q)[0].Partitions {
		finished[offsetsync.Partition{Topic: p.Topic, Partition: p.Index}] = p.Start
	}
	restarts := map[string]map[int32]int64{}
	for topic, starts := range g.Starts {
		local := r.localTopic(m.Topics[topic])
		if local == nil {
			continue
		} else if s := &q.Settings; !slices.Contains(s.Topics, topic) && (s.Push != nil || s.Where != "" || s.DeadLetterTopic != "") {
			return "", errForwardingQueue
		}
		offsets := map[int32]int64{}
		for number := range local.Topic.Partitions {
			id := offsetsync.Partition{Topic: topic, Partition: number}
			origin, subscribed := q.Origin(local.Topic, number)
			log, copied := logs[id]
			p := sharePartition{log: log, start: -1, subscribed: subscribed, origin: origin.Offset, finished: finished[id]}
			if start, ok := starts[number]; ok {
				p.start = start
			} else if g.FromLatest { // the present end would skip the jobs that have arrived during the migration
				progress, _ := r.catalog.Progress(mirrors.ProgressKey{Link: m.Topics[topic].Link, Partition: number})
				p.fallback = progress.End
			}
			if !copied {
				omitted = fmt.Sprintf("%s/%d", topic, number)
			}
			if offset, needed := p.restartAt(); needed && (copied || !subscribed) {
				offsets[number], restarts[topic] = offset, offsets
			}
		}
	}
	if len(restarts) == 0 {
		return omitted, nil
	}
	return omitted, r.o.Queues.Reset(ctx, name, restarts)
}
