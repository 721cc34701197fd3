package queue

import (
	"context"
	"slices"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/queue/internal/statelog"
)

// obsolete implements statelog.Options.Obsolete. A node that lags may not know a new queue or
// topic, so a key counts only if it still looks obsolete after the node has caught up.
//
// A restore cannot lose state either: it stores all definitions and creates all topics before any
// partition of the state's topic gets a leader.
func (c *Catalog) obsolete(ctx context.Context, keys []statelog.Key) ([]statelog.Key, error) {
	if keys = c.withoutLive(keys); len(keys) == 0 {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	if err := c.Sync(ctx); err != nil {
		return nil, err
	}
	if c.availability().readOnly != nil { // only its mirror changes the state of a standby
		return nil, nil
	}
	if c.Unreadable() { // any of the keys may be that queue's
		return nil, nil
	}
	return c.withoutLive(keys), nil
}

func (c *Catalog) withoutLive(keys []statelog.Key) []statelog.Key {
	if len(keys) == 0 {
		return nil
	}
	queues := map[ID]*Queue{}
	for _, q := range c.List() {
		queues[q.ID] = q
	}
	return slices.DeleteFunc(keys, func(k statelog.Key) bool {
		q := queues[k.Queue]
		name, exists := c.entries.TopicName(k.Topic)
		if q == nil || !exists {
			return false
		}
		origin, subscribed := q.Origin(server.Topic{ID: k.Topic, Name: name}, k.Partition)
		return subscribed && k.Generation >= origin.Generation
	})
}
