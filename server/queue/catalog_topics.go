package queue

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/topicconfig"
)

// lookupsParallel limits the offset lookups in flight for one topic.
const lookupsParallel = 32

// subscribe replaces q.Subscriptions with those of q's settings.
func (c *Catalog) subscribe(ctx context.Context, q *Queue) error {
	old := q.Subscriptions
	q.Subscriptions = make(map[string]Subscription, len(q.Settings.Topics))
	for _, name := range q.Settings.Topics {
		sub, ok := old[name]
		if !ok {
			if c.isInternal(name) {
				return invalid("topics: %q is an internal topic, which a queue cannot read", name)
			}
			q.Generation++
			sub.Generation = q.Generation
			if t, err := c.o.Cluster.Topic(name); err == nil {
				sub.TopicID = t.ID
				if q.Settings.From == (Start{}) {
					sub.Earliest = t.Partitions
				} else if sub.Origins, err = c.resolveStart(ctx, t, &q.Settings, sub.Generation); err != nil {
					return fmt.Errorf("find where queue %q starts in topic %q: %w", q.Name, name, err)
				}
			}
		}
		q.Subscriptions[name] = sub
	}
	for name := range old {
		if _, kept := q.Subscriptions[name]; !kept {
			q.Generation++ // so that a leader that still has the topic knows that it is behind
			break
		}
	}
	return nil
}

func (c *Catalog) isInternal(topic string) bool {
	if t, err := c.o.Cluster.Topic(topic); err == nil {
		return t.Internal
	}
	return server.ReservedTopic(topic) || topic == server.AuditTopic
}

// resolveStart returns the origins that s.From selects now.
func (c *Catalog) resolveStart(ctx context.Context, t server.Topic, s *Settings, generation uint32) (Origins, error) {
	since := s.From.Time
	if s.From.Age > 0 {
		since = max(c.o.Now().Add(-s.From.Age).UnixMilli(), 0)
	}
	offsets := make([]int64, t.Partitions)
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(lookupsParallel)
	for p := range t.Partitions {
		g.Go(func() error {
			// The end is read first, so that a record that arrives during the lookup is not skipped.
			end, err := c.o.Cluster.Offsets(ctx, t.Name, p)
			if offsets[p] = end.LastStable; s.ReadUncommitted {
				offsets[p] = end.HighWatermark
			}
			if err != nil || s.From.Latest {
				return err
			}
			offset, _, found, err := c.o.Cluster.RecordForTime(ctx, t.Name, p, server.TimeQuery{Timestamp: since})
			if found {
				offsets[p] = offset
			}
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return nil, err
	}
	origins := Origins{}
	for p, offset := range offsets {
		if offset > 0 {
			origins[int32(p)] = Origin{Offset: offset, Generation: generation}
		}
	}
	return origins, nil
}

// restart gives partitions new origins. q must own its Subscriptions map.
func (c *Catalog) restart(q *Queue, offsets map[string]map[int32]int64) error {
	q.Generation++
	for name, partitions := range offsets {
		t, err := c.o.Cluster.Topic(name)
		if err != nil {
			return err
		}
		sub, origins := q.Subscriptions[name], Origins{}
		if sub.TopicID == t.ID {
			maps.Copy(origins, sub.Origins)
		} else {
			sub.Earliest = 0
		}
		for p, offset := range partitions {
			if p < 0 || p >= t.Partitions {
				return fmt.Errorf("%w: %s/%d: the topic has %d partitions", server.ErrUnknownPartition, name, p, t.Partitions)
			}
			origins[p] = Origin{Offset: max(offset, -1), Generation: q.Generation}
		}
		sub.TopicID, sub.Origins = t.ID, origins
		q.Subscriptions[name] = sub
	}
	return nil
}

// checkDeadLetterTopic checks a topic only when it is chosen, so that a later change of its
// configs does not prevent other changes of the queue.
func (c *Catalog) checkDeadLetterTopic(ctx context.Context, old, q *Queue) error {
	name := q.Settings.DeadLetterTopic
	if name == "" || old != nil && old.Settings.DeadLetterTopic == name {
		return nil
	}
	if c.isInternal(name) {
		return invalid("dead_letter_topic: %q is an internal topic; choose another one", name)
	}
	t, err := c.o.Cluster.Topic(name)
	if err != nil {
		spec := deadLetterSpec(name)
		spec.ValidateOnly = true
		if _, _, err := c.o.Cluster.EnsureTopic(ctx, spec); err != nil {
			return fmt.Errorf("dead_letter_topic: %w", err)
		}
	} else if mirror := t.Configs[topicconfig.Mirror]; mirror != "" {
		return invalid("dead_letter_topic: %q is read-only, because mirror %s copies it; choose another topic, or none", name, mirror)
	} else if c.o.Cluster.TopicLimits(t).Compacted {
		return invalid("dead_letter_topic: %q is compacted, so it would drop dead letters that share a key; "+
			"choose a topic with cleanup.policy=delete", name)
	}
	return nil
}

// deadLetterSpec has the highest size limit: a dead letter has more headers than its record,
// which may have been compressed, and the limits of the queue's topics can be raised later.
func deadLetterSpec(name string) server.TopicSpec {
	return server.TopicSpec{Name: name, Partitions: 1, Configs: map[string]string{
		"cleanup.policy": "delete", "max.message.bytes": strconv.Itoa(topicconfig.MaxMessageBytes),
	}}
}

func (c *Catalog) ensureDeadLetterTopic(ctx context.Context, old, q *Queue) error {
	name := q.Settings.DeadLetterTopic
	if name != "" && (old == nil || name != old.Settings.DeadLetterTopic || !slices.Equal(q.Settings.Topics, old.Settings.Topics)) {
		if _, _, err := c.o.Cluster.EnsureTopic(ctx, deadLetterSpec(name)); err != nil {
			return fmt.Errorf("dead_letter_topic: %w", err)
		}
	}
	return nil
}

// checkKeyIndexes rejects latest_per_key for a topic in which each job would need a scan of the log.
func (c *Catalog) checkKeyIndexes(old, q *Queue) error {
	for _, name := range q.Settings.Topics {
		known := old != nil && old.Settings.LatestPerKey && slices.Contains(old.Settings.Topics, name)
		if t, _ := c.o.Cluster.Topic(name); q.Settings.LatestPerKey && !known && t.Configs[topicconfig.KeyIndex] == "false" {
			return invalid("latest_per_key needs the key index of topic %q; remove its config %s=false", name, topicconfig.KeyIndex)
		}
	}
	return nil
}

// outputs returns the topics that a queue writes to.
func (q *Queue) outputs() (topics []string) {
	if q.Settings.DeadLetterTopic != "" {
		topics = append(topics, q.Settings.DeadLetterTopic)
	}
	if q.Settings.ResultTTL > 0 {
		topics = append(topics, ResultTopic(q.Name))
	}
	return topics
}

// checkCycle follows q's dead letters and results through the other queues that read them.
func checkCycle(q *Queue, others []*Queue) error {
	written := map[string][]string{} // by topic, the outputs of its readers
	for _, other := range others {
		for _, topic := range other.Settings.Topics {
			written[topic] = append(written[topic], other.outputs()...)
		}
	}
	for _, first := range q.outputs() {
		seen := map[string]bool{first: true}
		for pending := []string{first}; len(pending) > 0; pending = pending[1:] {
			for _, next := range written[pending[0]] {
				// The other queues are not named, because the client may lack permission to see them.
				switch _, own := q.Subscriptions[next]; {
				case own && first == q.Settings.DeadLetterTopic:
					return invalid("dead_letter_topic: other queues would return the dead letters in %q to %q, which this queue reads; "+
						"choose another topic, or null to turn dead letters off", first, next)
				case own:
					return invalid("result_ttl_ms: other queues would return the results in %q to %q, which this queue reads", first, next)
				case !seen[next]:
					seen[next], pending = true, append(pending, next)
				}
			}
		}
	}
	return nil
}
