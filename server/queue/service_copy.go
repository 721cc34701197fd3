package queue

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/base/wireerr"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/queue/internal/statelog"
)

// This compiles only if a change ends before the sweep may take its copied states for obsolete.
const _ = uint64(statelog.OpenGrace - changeTimeout - 1)

// StateSource returns the queue whose state ConfigureFrom would copy for added topics, or the reason why it cannot.
func (s *Service) StateSource(ctx context.Context, name string, added []string) (*Queue, error) {
	source, err := s.Latest(ctx, name)
	switch {
	case errors.Is(err, ErrUnknownQueue):
		return nil, invalid("state_from: queue %.249q does not exist; correct the name, or remove the field to start without its state", name)
	case err != nil:
		return nil, err
	case !slices.ContainsFunc(added, func(topic string) bool { return slices.Contains(source.Settings.Topics, topic) }):
		return nil, invalid("state_from: queue %q reads none of the added topics; correct the name, or remove the field to start without its state", name)
	case !s.entries.AwaitAllowed(ctx, format.CopiedStates):
		return nil, wireerr.New("state_from is not available until every node is upgraded; "+s.entries.AwaitedNodes(ctx), ErrNotUpgraded)
	}
	return source, nil
}

// ConfigureFrom is Configure, except that each added topic that the queue named source reads too starts with a copy
// of that queue's delivery state. The copy precedes the definition, so no job is delivered without it.
func (s *Service) ConfigureFrom(ctx context.Context, name, source string, change func(current *Settings) (Settings, error),
) (q *Queue, created bool, err error) {
	if err := CheckName(name); err != nil {
		return nil, false, err
	}
	var reserved *Queue // its generation belongs to this call
	return s.update(ctx, name, func(ctx context.Context, old *Queue) (*Queue, error) {
		next, err := s.changedBy(ctx, name, old, change)
		if err != nil {
			return nil, err
		}
		added := slices.DeleteFunc(slices.Clone(next.Settings.Topics), func(topic string) bool {
			return old != nil && slices.Contains(old.Settings.Topics, topic)
		})
		if len(added) == 0 {
			return next, nil
		}
		from, err := s.StateSource(ctx, source, added)
		if err != nil {
			return nil, err
		}
		generation := next.Generation // a new queue has a new id in each attempt
		if old != nil {
			if reserved == nil || reserved.ID != old.ID {
				if reserved, err = s.reserveGeneration(ctx, name); err != nil {
					return nil, err
				}
				return nil, meta.ErrConflict // the next attempt has the new definition
			}
			generation, reserved = reserved.Generation, nil
		}
		for _, name := range added {
			t, err := s.o.Cluster.Topic(name)
			if err != nil || !slices.Contains(from.Settings.Topics, name) {
				continue
			}
			if next.Subscriptions[name], err = s.copyState(ctx, from, next.ID, t, generation); err != nil {
				return nil, fmt.Errorf("copy the state of queue %q in topic %q: %w", source, name, err)
			}
		}
		// The state of a queue that has lost the topic meanwhile may have been deleted before it was read.
		if now, err := s.Latest(ctx, source); err != nil || now.ID != from.ID || now.Generation != from.Generation {
			return nil, meta.ErrConflict
		}
		return next, nil
	})
}

// reserveGeneration takes a generation that no other change will use. Otherwise a later change could inherit the
// copy of an attempt that has failed.
func (c *Catalog) reserveGeneration(ctx context.Context, name string) (*Queue, error) {
	q, _, err := c.update(ctx, name, func(_ context.Context, old *Queue) (*Queue, error) {
		if old == nil {
			return nil, unknownQueue(name)
		}
		next := *old
		next.Generation++
		return &next, nil
	})
	return q, err
}

// copyState returns the subscription under which a queue finds the copy. Partitions without state get the origins of from.
func (s *Service) copyState(ctx context.Context, from *Queue, to ID, t server.Topic, generation uint32) (Subscription, error) {
	sub := Subscription{TopicID: t.ID, Generation: generation, Origins: Origins{}, Copied: true}
	for p := range t.Partitions {
		if origin, _ := from.Origin(t, p); origin.Offset != 0 {
			sub.Origins[p] = Origin{Offset: origin.Offset, Generation: generation}
		}
	}
	_, err := sumOfPartitions(int(t.Partitions), func(i int) (int64, error) {
		origin, _ := from.Origin(t, int32(i))
		return 0, s.states.Copy(ctx,
			statelog.Key{Queue: from.ID, Topic: t.ID, Partition: int32(i), Generation: origin.Generation},
			statelog.Key{Queue: to, Topic: t.ID, Partition: int32(i), Generation: generation})
	})
	return sub, err
}
