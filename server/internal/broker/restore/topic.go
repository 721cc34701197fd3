package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/google/uuid"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/broker/topicmeta"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/objects/remotelog"
	"github.com/chroniklog/chronik/server/topicconfig"
	"github.com/chroniklog/chronik/storage/plog"
)

// CheckNewTopic returns nil if the topic source can be restored under this name.
func (rs *Restorer) CheckNewTopic(ctx context.Context, source, name string) error {
	if rs.meta.RestoreInProgress() {
		return fmt.Errorf("%w: a backup is being restored into this cluster; finish that first", domain.ErrNodeState)
	}
	if name == source {
		return rs.topics.CheckRestoredName(ctx, name)
	}
	return rs.topics.CheckNewName(ctx, name)
}

// BeginTopic creates a topic like t, with a new id and without leaders. entries are those of t's backup.
// description and while are the fields of meta.BeginTopicRestore.
func (rs *Restorer) BeginTopic(ctx context.Context, t BackupTopic, entries []domain.Entry, description []byte, while ...meta.EntryAt) (domain.TopicID, error) {
	layouts := topicmeta.BackedUpLayouts(t.ID, entries)
	t.Configs = topicmeta.BackedUpConfigs(t.ID, t.Configs, entries)
	delete(t.Configs, topicconfig.Mirror) // no mirror knows the new topic
	t.ID, t.CreatedAt = domain.TopicID(uuid.New()), rs.o.Now()
	cmd, err := rs.planTopic(ctx, t)
	if err != nil {
		return t.ID, err
	}
	err = rs.topicMeta.ConfirmConfigs(ctx, t.ID, t.Configs)
	if err == nil && layouts != nil {
		err = rs.topicMeta.SetLayouts(ctx, t.ID, layouts)
	}
	var res meta.Result
	if err == nil {
		res, err = rs.meta.Propose(ctx, &meta.BeginTopicRestore{RestoreTopic: *cmd, Description: description, While: while})
	}
	if err == nil {
		return t.ID, rs.awaitTopic(ctx, cmd, res.Index)
	}
	if !errors.Is(err, domain.ErrOutcomeUnknown) {
		if rs.topicMeta.ForgetOrigins(ctx, t.ID, t.Name); layouts != nil {
			_ = rs.topicMeta.SetLayouts(ctx, t.ID, nil) // a failure only leaves a few bytes behind
		}
	}
	return t.ID, err
}

// MinISR returns a partition's min.insync.replicas.
func (rs *Restorer) MinISR(topic string, p int32) (int, error) {
	e, part, err := rs.cache.Partition(topic, p)
	if err != nil {
		return 0, err
	}
	return rs.replicas.MinISR(e, part.State()), nil
}

// BeginOn is BeginPartition for one replica of a topic that BeginTopic has created.
func (rs *Restorer) BeginOn(ctx context.Context, node domain.NodeID, id plog.ID, start int64, state []byte) (end int64, err error) {
	if node == rs.o.Node {
		return rs.BeginLocal(ctx, id, start, state)
	}
	return rs.nodes.Peers.Leader(node).BeginRestore(ctx, id, start, state)
}

// AppendOn is Append for such a replica. It does not retain batches.
func (rs *Restorer) AppendOn(ctx context.Context, node domain.NodeID, id plog.ID, batches []byte) (end int64, err error) {
	if node == rs.o.Node {
		return rs.AppendLocal(ctx, id, slices.Clone(batches))
	}
	return rs.nodes.Peers.Leader(node).Restore(ctx, id, batches)
}

// ChangeRemote replaces the remote range of a partition that is being restored. change returns false to keep it.
func (rs *Restorer) ChangeRemote(ctx context.Context, id plog.ID, change func(remotelog.Range) (remotelog.Range, bool, error)) (changed bool, _ error) {
	var stored remotelog.Range
	c, restoring := meta.RemoteChange{TopicID: id.Topic, Partition: id.Partition}, false
	rs.meta.View(func(img *meta.Image) {
		if t, ok := img.TopicByID(id.Topic); ok {
			c.LeaderEpoch, restoring = t.Partitions[id.Partition].LeaderEpoch, t.Partitions[id.Partition].Leader == 0
			stored, c.IfVersion = hosted.RemoteRangeIn(img, id)
		}
	})
	if err := rs.meta.AwaitApplied(ctx); err != nil || !restoring {
		return false, err
	}
	next, ok, err := change(stored)
	if err != nil || !ok || next.End() < stored.End() {
		return false, err
	}
	next.LeaderEpoch = c.LeaderEpoch
	c.Value = next.Trim(stored.Start).Encode()
	return true, rs.meta.ProposeAndAwait(ctx, "store the remote range", &meta.SetRemoteRanges{Changes: []meta.RemoteChange{c}})
}
