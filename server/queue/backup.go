package queue

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
)

// PrepareBackup returns metadata entries as a backup stores them. Push queues are paused, so that
// no release sends webhooks from a restored copy. Their credentials are removed unless withSecrets
// is set, as are the definitions that cannot be read.
func PrepareBackup(entries []server.Entry, withSecrets bool) []server.Entry {
	return editPush(entries, withSecrets, func(p *Push) {
		for field, value := range reflect.ValueOf(p).Elem().Fields() {
			name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
			if !withSecrets && slices.Contains(spaces.Of(spaces.Queues).Secrets.Fields, name) {
				value.SetZero()
			}
		}
	})
}

// PrepareRestore returns the metadata entries of a backup as a cluster stores them. Push queues are
// paused, and get a secret from newSecret if the backup has none.
func PrepareRestore(entries []server.Entry, newSecret func() string) []server.Entry {
	return editPush(entries, true, func(p *Push) {
		if p.Secret == "" {
			p.Secret = newSecret()
		}
	})
}

// editPush returns a copy of entries in which every push queue is paused and edited.
func editPush(entries []server.Entry, keepUnreadable bool, edit func(*Push)) []server.Entry {
	out := make([]server.Entry, 0, len(entries))
	for _, e := range entries {
		if e.Space == server.QueueSpace {
			q, err := decodeQueue(e.Key, e.Value)
			if err != nil && !keepUnreadable {
				continue
			}
			if err == nil && q.Settings.Push != nil {
				q.Settings.Paused = true
				edit(q.Settings.Push)
				e.Value = encodeQueue(q)
			}
		}
		out = append(out, e)
	}
	return out
}

// FinishRestore restarts partitions at the end of their log if their origin is beyond it. A backup
// may have a definition that is newer than its records, and new records would be skipped. So may a standby.
func (c *Catalog) FinishRestore(ctx context.Context) error {
	if !c.entries.Restoring() && c.availability().readOnly == nil {
		return nil
	}
	if err := c.Sync(ctx); err != nil {
		return err
	}
	for _, q := range c.List() {
		ends, err := c.endsBeforeOrigins(ctx, q)
		if err == nil && len(ends) > 0 {
			err = c.Reset(ctx, q.Name, ends)
		}
		if err != nil {
			return fmt.Errorf("restore queue %q: %w", q.Name, err)
		}
	}
	return nil
}

// endsBeforeOrigins returns the ends of the logs that do not reach q's origin, by topic and partition.
func (c *Catalog) endsBeforeOrigins(ctx context.Context, q *Queue) (map[string]map[int32]int64, error) {
	ends := map[string]map[int32]int64{}
	for name, sub := range q.Subscriptions {
		if len(sub.Origins) == 0 {
			continue
		}
		if t, err := c.o.Cluster.Topic(name); err != nil || t.ID != sub.TopicID {
			continue
		}
		states, err := c.o.Cluster.PartitionStates(name)
		if err != nil {
			return nil, err
		}
		// A partition has no leader if the restore is being abandoned.
		for _, state := range slices.DeleteFunc(states, func(s server.PartitionInfo) bool { return s.Leader == 0 }) {
			origin := sub.Origins[state.Partition]
			if origin.Offset <= 0 {
				continue
			}
			offsets, err := c.o.Cluster.Offsets(ctx, name, state.Partition)
			if err != nil {
				return nil, err
			}
			if origin.Offset > offsets.LogEnd {
				if ends[name] == nil {
					ends[name] = map[int32]int64{}
				}
				ends[name][state.Partition] = offsets.LogEnd
			}
		}
	}
	return ends, nil
}
