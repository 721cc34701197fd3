package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/format"
	"github.com/chroniklog/chronik/server/internal/outcome"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/server/topicconfig"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
)

// The mark in the metadata that a backup is being restored.
const (
	restoreSpace = "restore"
	restoreKey   = "backup"
)

// The internal topics that a restore creates. They bring the ids of committed HTTP
// transactions, and the delivery state of queues.
const (
	transactionsTopic = "__transaction_state"
	queueStateTopic   = "__share_group_state"
)

const (
	// MaxBackupID bounds the id of a backup in bytes.
	MaxBackupID = 128
	// producersPerCommand bounds what one command of the metadata log restores.
	producersPerCommand = 1000
)

// BeginRestore marks the cluster as one that the backup of the given id is
// restored into, and takes over what its metadata says beside topics.
// ErrNotEmpty if there are topics already, unless the same backup's restoration
// was interrupted: then resumed is true. meta.ErrOvertaken if m.While holds no more.
func (b *Broker) BeginRestore(ctx context.Context, id string, m BackupMetadata) (resumed bool, err error) {
	if err := b.protects(ctx, m.Entries); err != nil {
		return false, fmt.Errorf("restore backup %s: %w", id, err)
	}
	if err := b.checkRestoredConfigs(ctx, m); err != nil {
		return false, fmt.Errorf("restore backup %s: %w", id, err)
	}
	if slices.ContainsFunc(m.Entries, func(e Entry) bool { return e.Space == QueueSpace }) {
		if err := b.checkRestoreAllowed(ctx, format.Queues, "queues"); err != nil {
			return false, fmt.Errorf("restore backup %s: %w", id, err)
		}
	}
	while, err := b.checkRestoredSchemas(ctx, m.Entries)
	if err != nil {
		return false, fmt.Errorf("restore backup %s: %w", id, err)
	}
	if resumed, err = b.markRestore(ctx, id, while); err != nil {
		return false, fmt.Errorf("restore backup %s: %w", id, err)
	}
	if err := b.restoreCluster(ctx, m); err != nil {
		return false, fmt.Errorf("restore backup %s: %w", id, err)
	}
	return resumed, nil
}

// checkRestoredConfigs rejects configs that some node would ignore or misinterpret.
func (b *Broker) checkRestoredConfigs(ctx context.Context, m BackupMetadata) error {
	if slices.ContainsFunc(m.Entries, isBackedUpOrigin) {
		return b.checkRestoreAllowed(ctx, format.KafkaConfigs, "topic configs that older releases interpret differently")
	}
	for name := range m.Configs {
		if topicconfig.Default(name) != "" {
			return b.checkRestoreAllowed(ctx, format.NodeDefaults, "defaults for topic configs")
		}
	}
	return nil
}

// protects is an error if there are users among the entries, and nodes speak plaintext
// with each other: whoever reaches a peer port could make himself an administrator.
func (b *Broker) protects(ctx context.Context, entries []Entry) error {
	if !slices.ContainsFunc(entries, func(e Entry) bool { return e.Space == auth.UserSpace }) {
		return nil
	}
	if err := b.awaitCommitted(ctx); err != nil {
		return err
	}
	var policy auth.Policy
	b.meta.View(func(img *meta.Image) {
		if e, ok := img.Entry(auth.PolicySpace, auth.PolicyKey); ok {
			_ = json.Unmarshal(e.Value, &policy) // what can't be read protects nobody
		}
	})
	if policy.Peers != auth.PeersSecured {
		return fmt.Errorf("%w: the backup has users, but this cluster's nodes use plaintext between them until it has a user: "+
			"run chronik user create NAME --role admin with the secret file, then restore", ErrNodeState)
	}
	return nil
}

// markRestore sets the mark.
func (b *Broker) markRestore(ctx context.Context, id string, while []meta.EntryAt) (resumed bool, err error) {
	if err := b.awaitCommitted(ctx); err != nil {
		return false, err
	}
	var names []string
	mark := ""
	b.meta.View(func(img *meta.Image) {
		topics, more := img.Topics("", "", 4)
		for _, t := range topics {
			if !t.Internal || t.Name != AuditTopic { // it begins with the first look at a secured cluster
				names = append(names, t.Name)
			}
		}
		if more {
			names = append(names, "…")
		}
		if e, ok := img.Entry(restoreSpace, restoreKey); ok {
			mark = string(e.Value)
		}
	})
	switch {
	case mark == id:
		return true, nil
	case mark != "":
		return false, fmt.Errorf("%w: the restore of backup %s is incomplete; finish it, or start with empty data directories",
			ErrNotEmpty, mark)
	case len(names) > 0:
		return false, fmt.Errorf("%w: it has topics (%s); restore into a new cluster",
			ErrNotEmpty, strings.Join(names, ", "))
	}
	cmd := &meta.SetEntry{Space: restoreSpace, Key: restoreKey, Value: []byte(id), Check: true, While: while}
	_, err = b.propose(ctx, cmd)
	if errors.Is(err, meta.ErrConflict) {
		return false, fmt.Errorf("%w: another restore has just started", ErrNotEmpty)
	}
	if errors.Is(err, meta.ErrOvertaken) {
		return false, fmt.Errorf("%w: a client has just changed its schema registry", ErrNotEmpty)
	}
	return false, err
}

// restoreCluster takes over configs, entries and producers; repeating it is
// harmless.
func (b *Broker) restoreCluster(ctx context.Context, m BackupMetadata) error {
	if len(m.Configs) > 0 {
		if _, err := b.propose(ctx, &meta.AlterConfig{Set: m.Configs}); err != nil {
			return err
		}
	}
	if err := b.forgetOrphanedOrigins(ctx); err != nil {
		return err
	}
	for _, e := range m.Entries {
		if isBackedUpOrigin(e) {
			e.Value = b.originValue(format.Current)
		}
		if ofThisCluster(e.Space) || isSchemaEntry(e) {
			continue
		}
		// Users and rights that are there by now are newer than the backup's.
		cmd := &meta.SetEntry{Space: e.Space, Key: e.Key, Value: e.Value, Check: slices.Contains(auth.Spaces(), e.Space)}
		if cmd.Check {
			cmd.While = m.While
		}
		if _, err := b.propose(ctx, cmd); err != nil && (!cmd.Check || !errors.Is(err, meta.ErrConflict)) {
			return err
		}
	}
	if err := b.restoreSchemas(ctx, m.Entries); err != nil {
		return err
	}
	for rest := m.Producers; ; rest = rest[min(len(rest), producersPerCommand):] {
		cmd := &meta.RestoreProducers{Next: m.NextProducer, Names: rest[:min(len(rest), producersPerCommand)]}
		if _, err := b.propose(ctx, cmd); err != nil {
			return err
		}
		if len(rest) <= producersPerCommand {
			return nil
		}
	}
}

// restoring is an error unless a backup is being restored.
func (b *Broker) restoring(ctx context.Context) error {
	found := false
	look := func(img *meta.Image) { _, found = img.Entry(restoreSpace, restoreKey) }
	if b.meta.View(look); found {
		return nil
	}
	// It may have begun through another node.
	if err := b.awaitCommitted(ctx); err != nil {
		return err
	}
	if b.meta.View(look); !found {
		return fmt.Errorf("%w: start the restore before restoring topics", ErrNotRestoring)
	}
	return nil
}

// RestoreTopic makes a topic as it was, without records: RestorePartition brings
// them, and ElectUnclean ends the restoration of a partition. A topic that has
// the id already is returned as it is. ErrNotRestoring; otherwise errors as of
// CreateTopic.
func (b *Broker) RestoreTopic(ctx context.Context, t BackupTopic) (Topic, error) {
	op := fmt.Sprintf("restore topic %q", t.Name)
	internal := t.Name == transactionsTopic || t.Name == queueStateTopic
	switch t.Name {
	case transactionsTopic:
		if err := b.checkRestoreAllowed(ctx, format.Transactions, "transactions"); err != nil {
			return Topic{}, fmt.Errorf("%s: %w", op, err)
		}
		t.CreatedAt = b.o.Now() // older markers are not from this cluster's coordinators
	case queueStateTopic:
		if err := b.checkRestoreAllowed(ctx, format.Queues, "queues"); err != nil {
			return Topic{}, fmt.Errorf("%s: %w", op, err)
		}
		t.Replication = 0 // it grows with the cluster, whatever the restore chose for other topics
	default:
		if err := b.checkNewName(ctx, t.Name); err != nil {
			return Topic{}, err
		}
	}
	if err := b.restoring(ctx); err != nil {
		return Topic{}, fmt.Errorf("%s: %w", op, err)
	}
	if e := b.cache.topicByID(t.ID); e != nil && e.topic.Name == t.Name && e.topic.Partitions == t.Partitions {
		return e.topic, nil
	}
	assignment, err := b.assignWhenRegistered(ctx, TopicSpec{
		Name: t.Name, Partitions: t.Partitions, ReplicationFactor: t.Replication,
	})
	if err == nil {
		err = topicconfig.Check(t.Configs, int32(len(assignment[0])))
	}
	if err == nil {
		err = b.checkConfigsAllowed(ctx, t.Configs)
	}
	if err == nil {
		err = b.checkDiskSpace()
	}
	if err != nil {
		return Topic{}, fmt.Errorf("%s: %w", op, err)
	}
	res, err := b.propose(ctx, &meta.RestoreTopic{
		Topic: meta.CreateTopic{
			ID: t.ID, Name: t.Name, Configs: t.Configs, Assignments: assignment, RFExplicit: t.Replication > 0,
			Internal: internal,
		},
		Epochs: t.Epochs, CreatedMs: t.CreatedAt.UnixMilli(), Born: t.Born,
	})
	if err == nil {
		b.warnUnderSpread(assignment, "topic", t.Name)
		err = b.cache.awaitIndex(ctx, res.Index)
	}
	if err == nil {
		err = b.awaitAllNodes(ctx, res.Index)
	}
	if err != nil {
		return Topic{}, fmt.Errorf("%s: %w", op, err)
	}
	return b.TopicByID(t.ID)
}

// EndRestore takes the mark away. Partitions that were not given their records
// stay without a leader.
func (b *Broker) EndRestore(ctx context.Context) error {
	if _, err := b.propose(ctx, &meta.SetEntry{Space: restoreSpace, Key: restoreKey, Delete: true}); err != nil {
		return fmt.Errorf("finish the restore: %w", err)
	}
	return nil
}

// BeginRestorePartition prepares the log of a partition that is being restored
// for batches from start on, with what derives from them and what came before,
// and tells where the log ends: above start, an interrupted restoration came
// that far. ErrNotRestoring if the partition has a leader already.
func (b *Broker) BeginRestorePartition(
	ctx context.Context, topic string, p int32, start int64, state []byte,
) (end int64, err error) {
	e, part, err := b.cache.partition(topic, p)
	if err != nil {
		return 0, err
	}
	if err := b.checkRestoredState(ctx, state); err != nil {
		return 0, err
	}
	node, err := b.restorer(e, part)
	if err != nil {
		return 0, err
	}
	if start > 0 || len(state) > 0 { // otherwise it only reads the end
		defer endRestoreWrite(outcome.Start(ctx), &err)
	}
	if node == nil {
		return b.Local().BeginRestore(ctx, logID(e.topic.ID, p), start, state)
	}
	end, err = node.BeginRestore(ctx, logID(e.topic.ID, p), start, state)
	return end, b.remoteError(e, p, err)
}

// RestorePartition appends batches of a backup, as they are, and tells where
// the log ends when they are on disk. partition.OffsetConflictError if they do
// not follow the end; what is there already is passed over.
func (b *Broker) RestorePartition(ctx context.Context, topic string, p int32, batches []byte) (end int64, err error) {
	e, part, err := b.cache.partition(topic, p)
	if err != nil {
		return 0, err
	}
	if err := checkContiguous(batches); err != nil {
		return 0, fmt.Errorf("restore %s/%d: %w", topic, p, err)
	}
	if err := b.checkRestoredBatches(ctx, batches); err != nil {
		return 0, err
	}
	node, err := b.restorer(e, part)
	if err != nil {
		return 0, err
	}
	defer endRestoreWrite(outcome.Start(ctx), &err)
	if node == nil {
		return b.Local().Restore(ctx, logID(e.topic.ID, p), batches)
	}
	end, err = node.Restore(ctx, logID(e.topic.ID, p), batches)
	return end, b.remoteError(e, p, err)
}

// checkContiguous rejects an upload that is cut off or skips offsets, before any of it is written.
func checkContiguous(batches []byte) error {
	for next := int64(-1); len(batches) > 0; {
		batch, rest, err := record.Split(batches)
		if errors.Is(err, io.ErrUnexpectedEOF) {
			err = record.ErrShort
		}
		if err != nil {
			return err
		}
		h, err := record.ParseHeader(batch)
		if err != nil {
			return err
		}
		if next >= 0 && h.BaseOffset > next {
			return fmt.Errorf("%w: offsets %d to %d are missing between two batches", record.ErrInvalid, next, h.BaseOffset-1)
		}
		next, batches = max(next, h.NextOffset()), rest
	}
	return nil
}

// endRestoreWrite marks a write as rejected if its error precedes any change of the log.
func endRestoreWrite(w outcome.Write, err *error) {
	causes := []error{ErrNotRestoring, ErrTooLarge, partition.ErrDiskFull, partition.ErrOffsetConflict, forward.ErrUnreachable}
	if !errors.Is(*err, ErrOutcomeUnknown) && slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(*err, cause) }) {
		w.Rejected()
	}
}

// checkRestoredState rejects a partition snapshot that some node could not read.
// Its first byte is its version.
func (b *Broker) checkRestoredState(ctx context.Context, state []byte) error {
	if len(state) > 0 && state[0] > 3 {
		return b.checkRestoreAllowed(ctx, format.Owners, "Idempotency-Keys of users")
	}
	if len(state) > 0 && state[0] > 2 {
		return b.checkRestoreAllowed(ctx, format.Uploads, "idempotent uploads")
	}
	if len(state) > 0 && state[0] > 1 {
		return b.checkRestoreAllowed(ctx, format.Transactions, "transactions")
	}
	return nil
}

// checkRestoredBatches does the same for batches. The replica reports malformed ones.
func (b *Broker) checkRestoredBatches(ctx context.Context, batches []byte) error {
	transactional := false
	for len(batches) > 0 {
		batch, rest, err := record.Split(batches)
		if err != nil {
			break
		}
		if h, err := record.ParseHeader(batch); err == nil {
			if partition.InUpload(&h) { // its version includes transactions
				return b.checkRestoreAllowed(ctx, format.Uploads, "idempotent uploads")
			}
			transactional = transactional || h.Transactional()
		}
		batches = rest
	}
	if transactional {
		return b.checkRestoreAllowed(ctx, format.Transactions, "transactions")
	}
	return nil
}

// EndRestorePartition has the replica that was given a partition's records lead
// it; the others copy it. Its log must end at end:
// partition.OffsetConflictError.
func (b *Broker) EndRestorePartition(ctx context.Context, topic string, p int32, end int64) error {
	have, err := b.BeginRestorePartition(ctx, topic, p, 0, nil)
	if err != nil {
		return err
	}
	op := fmt.Sprintf("finish the restore of %s/%d", topic, p)
	if have != end {
		return fmt.Errorf("%s: %w", op, &partition.OffsetConflictError{Expected: end, Current: have})
	}
	e, part, err := b.cache.partition(topic, p)
	if err != nil {
		return err
	}
	s := part.state.Load()
	if len(s.ISR) != 1 {
		return fmt.Errorf("%s: %w", op, ErrNotRestoring)
	}
	return b.proposeAndAwait(ctx, op, &meta.ElectLeaders{TopicID: e.topic.ID, Partition: p, Unclean: true, Leader: s.ISR[0]})
}

// restorer is the node that is given a partition's records, nil if it is this
// one.
func (b *Broker) restorer(e *topicEntry, p *partitionEntry) (*forward.Client, error) {
	s := p.state.Load()
	switch {
	case s.Leader != 0 || !s.Lost || len(s.ISR) != 1:
		return nil, fmt.Errorf("%w: %s/%d is led by node %d", ErrNotRestoring, e.topic.Name, p.number, s.Leader)
	case s.ISR[0] == b.o.Node:
		return nil, nil
	case b.peers == nil:
		return nil, b.leaderError(s.ISR[0])
	}
	return b.peers.Leader(s.ISR[0]), nil
}

// restoredReplica is a replica that is given records, in the epoch that nobody
// leads.
type restoredReplica struct {
	*replica.Replica
	epoch int32
}

// restored finds the replica that is given records here, and its epoch.
func (l *Local) restored(id plog.ID) (e *topicEntry, r restoredReplica, err error) {
	e, p, err := l.partition(id)
	if err != nil {
		return nil, r, err
	}
	s := p.state.Load()
	if s.Leader != 0 || !s.Lost || len(s.ISR) != 1 || s.ISR[0] != l.b.o.Node {
		return nil, r, fmt.Errorf("%w: %s/%d is not being restored on this node", ErrNotRestoring, e.topic.Name, p.number)
	}
	if l.b.store.DiskFull() {
		return nil, r, fmt.Errorf("restore %s/%d: %w", e.topic.Name, p.number, partition.ErrDiskFull)
	}
	rep, err := l.b.replicaOf(e, p)
	return e, restoredReplica{Replica: rep, epoch: s.LeaderEpoch}, err
}

// BeginRestore implements forward.Backups.
func (l *Local) BeginRestore(ctx context.Context, id plog.ID, start int64, state []byte) (end int64, err error) {
	e, r, err := l.restored(id)
	if err != nil {
		return 0, err
	}
	if err := l.b.checkRestoredState(ctx, state); err != nil { // an older node forwards it unchecked
		return 0, err
	}
	end, err = r.BeginRestore(ctx, r.epoch, start, state)
	return end, l.b.explain(e, id.Partition, err)
}

// Restore implements forward.Backups.
func (l *Local) Restore(ctx context.Context, id plog.ID, batches []byte) (end int64, err error) {
	e, r, err := l.restored(id)
	if err != nil {
		return 0, err
	}
	for rest := batches; len(rest) > 0; {
		batch, after, err := record.Split(rest)
		if err == nil && len(batch) > l.b.store.MaxBatchBytes() {
			err = fmt.Errorf("%w: a batch has %d bytes, and this node's limit is %d", ErrTooLarge, len(batch), l.b.store.MaxBatchBytes())
		}
		if err != nil {
			return 0, fmt.Errorf("restore %s/%d: %w", e.topic.Name, id.Partition, err)
		}
		rest = after
	}
	if err := l.b.checkRestoredBatches(ctx, batches); err != nil { // an older node forwards them unchecked
		return 0, err
	}
	end, err = r.Restore(ctx, r.epoch, batches)
	return end, l.b.explain(e, id.Partition, err)
}
