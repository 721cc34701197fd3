// Package restore reads the metadata and the logs that a backup keeps, and restores them into an empty
// cluster, or one topic into a running cluster. It is a node's side of package backup.
package restore

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/broker/nodes"
	"github.com/chroniklog/chronik/server/internal/broker/topicmeta"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/metadata/metalog"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/server/topicconfig"
)

// Topics is what a Restorer needs from *topicadmin.Admin.
type Topics interface {
	CheckNewName(ctx context.Context, name string) error
	CheckRestoredName(ctx context.Context, name string) error
	CheckConfigsAllowed(ctx context.Context, configs map[string]string) error
	AssignWhenRegistered(ctx context.Context, spec domain.TopicSpec) ([][]domain.NodeID, error)
}

// Replicas is what a Restorer needs from *hosted.Replicas.
type Replicas interface {
	Open(e *hosted.TopicEntry, p *hosted.PartitionEntry) (*replica.Replica, error)
	CheckDiskSpace() error
	CheckDiskHeadroom() error
	MaxBatchBytes() int
	MinISR(e *hosted.TopicEntry, s *meta.Partition) int
	Explain(e *hosted.TopicEntry, p int32, err error) error
	RemoteError(e *hosted.TopicEntry, p int32, err error) error
	LeaderError(leader domain.NodeID) error
	UncleanElection(ctx context.Context, e *hosted.TopicEntry, c meta.RewindLog) meta.Command
}

// Restorer restores a backup through any node.
type Restorer struct {
	o         *domain.Options
	meta      *metalog.Log
	cache     *hosted.Cache
	nodes     *nodes.Set
	topicMeta *topicmeta.Store
	topics    Topics
	replicas  Replicas

	Tierer Tierer // may be nil
}

// Tierer moves the restored records of a tiered partition to the object store, as far as that works.
type Tierer interface {
	TierRestored(context.Context, *hosted.TopicEntry, *hosted.PartitionEntry)
}

// New returns a Restorer.
func New(o *domain.Options, log *metalog.Log, cache *hosted.Cache, ns *nodes.Set, m *topicmeta.Store, t Topics, r Replicas) *Restorer {
	return &Restorer{o: o, meta: log, cache: cache, nodes: ns, topicMeta: m, topics: t, replicas: r}
}

// The internal topics that a restore creates, for the ids of committed HTTP transactions and the state of queues.
const (
	transactionsTopic = "__transaction_state"
	queueStateTopic   = "__share_group_state"
)

const (
	// MaxBackupID is the maximum length of a backup's id, in bytes.
	MaxBackupID = 128
	// producersPerCommand limits the producer names in one metadata command.
	producersPerCommand = 1000
)

// Begin records that the backup with this id is being restored, and restores its metadata except for topics. resumed
// is true if it continues an interrupted restore of the same backup. Otherwise the cluster must have no topics, or
// the error is ErrNotEmpty. It returns meta.ErrOvertaken if an entry in m.While has changed.
func (rs *Restorer) Begin(ctx context.Context, id string, m BackupMetadata) (resumed bool, err error) {
	err = rs.checkEntries(ctx, m)
	if err == nil {
		err = rs.checkRestoredConfigs(ctx, m)
	}
	if err == nil {
		resumed, err = rs.markRestore(ctx, id, m)
	}
	if err == nil {
		err = rs.restoreCluster(ctx, m)
	}
	if err != nil {
		return false, fmt.Errorf("restore backup %s: %w", id, err)
	}
	return resumed, nil
}

// checkRestoredConfigs rejects configs that some node would ignore or misinterpret.
func (rs *Restorer) checkRestoredConfigs(ctx context.Context, m BackupMetadata) error {
	for name := range m.Configs {
		if topicconfig.Default(name) != "" {
			return rs.checkRestoreAllowed(ctx, format.NodeDefaults, "defaults for topic configs")
		}
	}
	return nil
}

// checkPeersSecured rejects a backup with users while the nodes use plaintext between them, because any client that
// reaches a peer port could then become an administrator.
func (rs *Restorer) checkPeersSecured(ctx context.Context, entries []domain.Entry) error {
	if !slices.ContainsFunc(entries, func(e domain.Entry) bool { return e.Space == auth.UserSpace }) {
		return nil
	}
	if err := rs.meta.AwaitCommitted(ctx); err != nil {
		return err
	}
	var policy auth.Policy
	if e, ok := rs.meta.Entry(auth.PolicySpace, auth.PolicyKey); ok {
		_ = json.Unmarshal(e.Value, &policy) // an unreadable policy counts as not secured
	}
	if policy.Peers != auth.PeersSecured {
		return fmt.Errorf("%w: the backup has users, but this cluster's nodes use plaintext between them until it has a user: "+
			"run chronik user create NAME --role admin with the secret file, then restore", domain.ErrNodeState)
	}
	return nil
}

// markRestore stores the backup's id in the metadata, unless the cluster has topics or another restore is active.
func (rs *Restorer) markRestore(ctx context.Context, id string, m BackupMetadata) (resumed bool, err error) {
	if err := rs.meta.AwaitCommitted(ctx); err != nil {
		return false, err
	}
	while, err := rs.requireEmptyRegistry(m)
	if err != nil {
		return false, err
	}
	var names []string
	mark := ""
	rs.meta.View(func(img *meta.Image) {
		topics, more := img.Topics("", "", 4)
		for _, t := range topics {
			if !t.Internal || t.Name != domain.AuditTopic { // a secured cluster creates it at the first audited request
				names = append(names, t.Name)
			}
		}
		if more {
			names = append(names, "…")
		}
		e, _ := img.Entry(spaces.Restore, spaces.RestoreKey)
		mark = string(e.Value)
	})
	switch {
	case mark == id:
		return true, nil
	case mark != "":
		return false, fmt.Errorf("%w: the restore of backup %s is incomplete; finish it, or start with empty data directories; "+
			"for a restore point, pass the --cluster and --at that the first attempt printed, and --attach if it had that; "+
			"the topics and the gaps must be the same too",
			domain.ErrNotEmpty, mark)
	case len(names) > 0:
		return false, fmt.Errorf("%w: it has topics (%s); restore into a new cluster",
			domain.ErrNotEmpty, strings.Join(names, ", "))
	}
	cmd := &meta.SetEntry{Space: spaces.Restore, Key: spaces.RestoreKey, Value: []byte(id), Check: true, While: while}
	_, err = rs.meta.Propose(ctx, cmd)
	if errors.Is(err, meta.ErrConflict) {
		return false, fmt.Errorf("%w: another restore has just started", domain.ErrNotEmpty)
	}
	if errors.Is(err, meta.ErrOvertaken) {
		return false, fmt.Errorf("%w: a client has just changed its schema registry", domain.ErrNotEmpty)
	}
	return false, err
}

// restoreCluster restores configs, metadata entries and producer names. It is idempotent.
func (rs *Restorer) restoreCluster(ctx context.Context, m BackupMetadata) error {
	if len(m.Configs) > 0 {
		if _, err := rs.meta.Propose(ctx, &meta.AlterConfig{Set: m.Configs}); err != nil {
			return err
		}
	}
	if err := rs.topicMeta.ForgetOrphanedOrigins(ctx); err != nil {
		return err
	}
	var retired []string // the backup may have topics with their ids
	for _, e := range rs.meta.Entries(meta.RetiredSpace) {
		retired = append(retired, e.Key)
	}
	if err := rs.meta.ReleaseRetired(ctx, retired); err != nil {
		return err
	}
	if err := cmp.Or(rs.meta.DeleteOrphanedRanges(ctx), rs.meta.DeleteOrphanedRewinds(ctx)); err != nil {
		return err
	}
	for _, r := range rules {
		if part := withRule(m, r.rule); len(part.Entries) > 0 {
			if err := r.write(rs, ctx, part); err != nil {
				return err
			}
		}
	}
	for rest := m.Producers; ; rest = rest[min(len(rest), producersPerCommand):] {
		cmd := &meta.RestoreProducers{Next: m.NextProducer, Names: rest[:min(len(rest), producersPerCommand)]}
		if _, err := rs.meta.Propose(ctx, cmd); err != nil {
			return err
		}
		if len(rest) <= producersPerCommand {
			return nil
		}
	}
}

// checkRestoring returns ErrNotRestoring unless a restore is in progress.
func (rs *Restorer) checkRestoring(ctx context.Context) error {
	if rs.meta.RestoreInProgress() {
		return nil
	}
	// It may have begun through another node.
	if err := rs.meta.AwaitCommitted(ctx); err != nil {
		return err
	}
	if !rs.meta.RestoreInProgress() {
		return fmt.Errorf("%w: start the restore before restoring topics", domain.ErrNotRestoring)
	}
	return nil
}

// RestoreTopic recreates a topic without records or leaders; Append and EndPartition add those. If the topic already
// exists with this id, it is returned unchanged. The errors are ErrNotRestoring and those of CreateTopic.
func (rs *Restorer) RestoreTopic(ctx context.Context, t BackupTopic) (domain.Topic, error) {
	op := fmt.Sprintf("restore topic %q", t.Name)
	switch t.Name {
	case transactionsTopic:
		if err := rs.checkRestoreAllowed(ctx, format.Transactions, "transactions"); err != nil {
			return domain.Topic{}, fmt.Errorf("%s: %w", op, err)
		}
		t.CreatedAt = rs.o.Now() // older markers are not from this cluster's coordinators
	case queueStateTopic:
		if err := rs.checkRestoreAllowed(ctx, format.Queues, "queues"); err != nil {
			return domain.Topic{}, fmt.Errorf("%s: %w", op, err)
		}
		t.Replication = 0 // it grows with the cluster, whatever the restore chose for other topics
	default:
		if err := rs.topics.CheckRestoredName(ctx, t.Name); err != nil {
			return domain.Topic{}, err
		}
	}
	if err := rs.checkRestoring(ctx); err != nil {
		return domain.Topic{}, fmt.Errorf("%s: %w", op, err)
	}
	if e := rs.cache.TopicByID(t.ID); e != nil && e.Topic.Name == t.Name && e.Topic.Partitions == t.Partitions {
		return e.Topic, nil
	}
	cmd, err := rs.planTopic(ctx, t)
	var res meta.Result
	if err == nil {
		res, err = rs.meta.Propose(ctx, cmd)
	}
	if err == nil {
		err = rs.awaitTopic(ctx, cmd, res.Index)
	}
	if err != nil {
		return domain.Topic{}, fmt.Errorf("%s: %w", op, err)
	}
	return rs.cache.DescribeTopicByID(t.ID)
}

// planTopic validates a topic, and assigns its replicas.
func (rs *Restorer) planTopic(ctx context.Context, t BackupTopic) (*meta.RestoreTopic, error) {
	assignment, err := rs.topics.AssignWhenRegistered(ctx, domain.TopicSpec{
		Name: t.Name, Partitions: t.Partitions, ReplicationFactor: t.Replication,
	})
	if err == nil {
		err = topicconfig.Check(t.Configs, int32(len(assignment[0])))
	}
	if err == nil {
		err = rs.topics.CheckConfigsAllowed(ctx, t.Configs)
	}
	if err == nil {
		err = rs.replicas.CheckDiskSpace()
	}
	return &meta.RestoreTopic{
		Topic: meta.CreateTopic{
			ID: t.ID, Name: t.Name, Configs: t.Configs, Assignments: assignment, RFExplicit: t.Replication > 0,
			Internal: t.Name == transactionsTopic || t.Name == queueStateTopic,
		},
		Epochs: t.Epochs, CreatedMs: t.CreatedAt.UnixMilli(), Born: t.Born,
	}, err
}

// awaitTopic waits until every live node knows the topic that was created at index.
func (rs *Restorer) awaitTopic(ctx context.Context, cmd *meta.RestoreTopic, index uint64) error {
	rs.nodes.WarnUnderSpread(cmd.Topic.Assignments, "topic", cmd.Topic.Name)
	if err := rs.meta.AwaitIndex(ctx, index); err != nil {
		return err
	}
	return rs.nodes.AwaitAllNodes(ctx, index)
}

// End ends the restore on every live node. Partitions without an EndPartition stay without a leader.
func (rs *Restorer) End(ctx context.Context) error {
	index, err := rs.meta.Commit(ctx, &meta.SetEntry{Space: spaces.Restore, Key: spaces.RestoreKey, Delete: true})
	if err == nil {
		err = rs.nodes.AwaitAllNodes(ctx, index)
	}
	if err != nil {
		return fmt.Errorf("finish the restore: %w", err)
	}
	return nil
}

// checkRestoreAllowed rejects a part of a backup that some node could not read.
func (rs *Restorer) checkRestoreAllowed(ctx context.Context, f format.Feature, what string) error {
	return rs.meta.RequireFormat(ctx, f, fmt.Errorf("%w: the backup contains %s", domain.ErrNodeState, what))
}
