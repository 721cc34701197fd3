package metalog

import (
	"context"
	"slices"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/metadata/readonly"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
)

// DeleteOrphanedRanges deletes the remote ranges of deleted topics. A restore brings topic ids back, so it calls
// this first. A command that another caller has prepared before then fails, because its first entry has changed.
func (l *Log) DeleteOrphanedRanges(ctx context.Context) error {
	return l.deleteOrphans(ctx, meta.RemoteSpace, "delete remote ranges")
}

// DeleteOrphanedRewinds is DeleteOrphanedRanges for the rewinds of deleted topics.
func (l *Log) DeleteOrphanedRewinds(ctx context.Context) error {
	return l.deleteOrphans(ctx, meta.RewindSpace, "delete rewinds")
}

func (l *Log) deleteOrphans(ctx context.Context, space, op string) error {
	return l.Update(ctx, func() error {
		for {
			cmd := &meta.SetEntries{Space: space}
			l.View(func(img *meta.Image) {
				for _, e := range img.Entries(space) {
					topic, _, ok := meta.ParseRemoteKey(e.Key)
					if _, exists := img.TopicByID(topic); !ok || exists || img.Retired(topic) || len(cmd.Changes) == meta.SweepLimit {
						continue
					}
					if cmd.Changes = append(cmd.Changes, meta.EntryChange{Key: e.Key}); cmd.While == nil {
						cmd.While = []meta.EntryAt{{Space: e.Space, Key: e.Key, Version: e.Version}}
					}
				}
			})
			if len(cmd.Changes) == 0 {
				return nil
			}
			if err := l.ProposeAndAwait(ctx, op, cmd); err != nil {
				return err
			}
		}
	})
}

// Retired reports whether the logs of a deleted topic must be kept.
func (l *Log) Retired(id meta.ID) (yes bool) {
	l.View(func(img *meta.Image) { yes = img.Retired(id) })
	return yes
}

// ReleaseRetired lets the nodes remove the logs of deleted topics, given by their keys in meta.RetiredSpace.
func (l *Log) ReleaseRetired(ctx context.Context, keys []string) error {
	for chunk := range slices.Chunk(keys, meta.SweepLimit) {
		cmd := &meta.SetEntries{Space: meta.RetiredSpace}
		for _, key := range chunk {
			cmd.Changes = append(cmd.Changes, meta.EntryChange{Key: key})
		}
		if err := l.ProposeAndAwait(ctx, "release the logs of deleted topics", cmd); err != nil {
			return err
		}
	}
	return nil
}

// RestoreInProgress reports whether this node knows of a restore in progress.
func (l *Log) RestoreInProgress() (yes bool) {
	l.View(func(img *meta.Image) { _, yes = img.Entry(spaces.Restore, spaces.RestoreKey) })
	return yes
}

// PartitionAbsent reports whether the controller confirms that a partition does not exist, or that its topic's restore
// is incomplete. It then has no record that a client has written under this name.
func (l *Log) PartitionAbsent(ctx context.Context, topic string, p int32) bool {
	absent := func() (yes bool) {
		l.View(func(img *meta.Image) {
			t, exists := img.Topic(topic)
			if yes = !exists || p < 0 || int(p) >= len(t.Partitions); !yes {
				state, _ := img.TopicRestore(t.ID)
				yes = state.Incomplete()
			}
		})
		return yes
	}
	return absent() && l.AwaitCommitted(ctx) == nil && absent()
}

// RestoreState returns the state of one topic's restore, as this node knows it.
func (l *Log) RestoreState(id meta.ID) (state meta.RestoreState) {
	l.View(func(img *meta.Image) { state, _ = img.TopicRestore(id) })
	return state
}

// ReadOnly returns whether the cluster accepts changes, as far as this node knows.
func (l *Log) ReadOnly() (s readonly.State) {
	l.View(func(img *meta.Image) { s = readonly.Of(img) })
	return s
}
