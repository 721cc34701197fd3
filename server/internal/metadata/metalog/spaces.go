package metalog

import (
	"context"
	"errors"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
)

// The spaces of the broker's metadata entries (meta.Entry). Their names are stored. Every release
// replicates the entries of a space that it does not know, and otherwise ignores them.
const (
	// QueueSpace has one metadata entry for each queue. Package queue defines the values.
	QueueSpace = "queues"
	// QueueGuardSpace has one empty entry, whose version orders changes that involve several queues.
	QueueGuardSpace = "queue-guard"
	// SchemaSpace has the metadata entries of the schema registry. Package schema defines them.
	SchemaSpace = "schemas"
	// SchemaStateKey is the entry that every change of the registry writes, so its version orders them.
	SchemaStateKey = "state"
	// ListenersSpace has an entry for each node with listener names, TLS or push. They are not
	// part of the registration, which older releases must be able to decode.
	ListenersSpace = "listeners"
	// CompactedSpace has an entry for each topic id whose cleanup.policy has changed to or from
	// compact. Replicas that had compacted to different points stay different after such a change.
	CompactedSpace = "compacted"
	// LayoutsSpace has an entry for each topic id with the topic's former partition counts,
	// separated by commas, the latest last. The names of its former partitioners are in the same
	// list; older releases skip them.
	LayoutsSpace = "partitions"
	// OriginSpace holds the format.Origin of topic config values whose meaning differs between
	// releases. Current stays true when the value is changed again, because a cluster's version
	// never falls. That holds for one cluster only, so Current is stored with the cluster's id.
	OriginSpace = format.OriginSpace
	// WaitingSpace has an entry for each node that leads partitions but waits for the logs of
	// other replicas, with a JSON list of those partitions.
	WaitingSpace = "waiting"
	// SpreadSpace has the request and the moves of a spread.
	SpreadSpace = "spread"
	// ObjectStoreSpace has the state of the continuous backup. Package continuous defines it.
	ObjectStoreSpace = "object-store"
	// MirrorSpace has the definitions of mirrors and the state of their topics. MirrorProgressSpace has what
	// partition leaders know about the source. server/internal/mirror/FORMAT.md defines both.
	MirrorSpace         = "mirrors"
	MirrorProgressSpace = "mirror-progress"
	// ScheduleSpace has the definitions of schedules, and ScheduleStateSpace the state of their runs.
	// server/internal/schedule/FORMAT.md defines both.
	ScheduleSpace      = "schedules"
	ScheduleStateSpace = "schedule-state"
	// RequestSpace has the recent administrative requests that had an Idempotency-Key. Package requestlog defines it.
	RequestSpace = "requests"
	// BarrierSpace never has an entry. Deleting one is a metadata write that changes nothing.
	BarrierSpace = "barrier"
	// RestoreSpace has the entry RestoreKey, with the backup's id, while a restore is in progress.
	RestoreSpace = "restore"
	RestoreKey   = "backup"
)

// OfThisCluster reports whether a space describes this cluster and its nodes. Its entries would be
// wrong in another cluster, so they are neither backed up nor restored.
func OfThisCluster(space string) bool {
	return space == RestoreSpace || space == meta.VersionSpace || space == meta.FullSpace || space == meta.DownSpace ||
		space == ListenersSpace || space == meta.RackSpace || space == SpreadSpace || space == auth.PolicySpace ||
		space == CompactedSpace || space == QueueGuardSpace || space == WaitingSpace || space == ObjectStoreSpace ||
		space == meta.TopicRestoreSpace || space == meta.EpochSpace || space == meta.RemoteSpace || space == RequestSpace
}

// DeleteOrphanedRanges deletes the remote ranges of deleted topics. A restore brings topic ids back, so it calls
// this first. A command that another caller has prepared before then fails, because its first entry has changed.
func (l *Log) DeleteOrphanedRanges(ctx context.Context) error {
	for {
		cmd := &meta.SetEntries{Space: meta.RemoteSpace}
		l.View(func(img *meta.Image) {
			for _, e := range img.Entries(meta.RemoteSpace) {
				topic, _, _ := meta.ParseRemoteKey(e.Key)
				if _, exists := img.TopicByID(topic); exists || len(cmd.Changes) == meta.SweepLimit {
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
		err := l.ProposeAndAwait(ctx, "delete remote ranges", cmd)
		if errors.Is(err, meta.ErrOvertaken) {
			err = l.AwaitCommitted(ctx)
		}
		if err != nil {
			return err
		}
	}
}

// RestoreInProgress reports whether this node knows of a restore in progress.
func (l *Log) RestoreInProgress() (yes bool) {
	l.View(func(img *meta.Image) { _, yes = img.Entry(RestoreSpace, RestoreKey) })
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
