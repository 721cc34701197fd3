package server

import (
	"context"

	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/broker/producerids"
	"github.com/chroniklog/chronik/server/internal/broker/repair"
	"github.com/chroniklog/chronik/server/internal/broker/restore"
	"github.com/chroniklog/chronik/server/internal/broker/topicadmin"
	"github.com/chroniklog/chronik/server/internal/metadata/entries"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/metadata/metalog"
	"github.com/chroniklog/chronik/server/internal/spec/loss"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/telemetry"
	"github.com/chroniklog/chronik/storage/plog"
)

// The methods in this file delegate to internal packages, whose comments have the details and errors.

// CheckConfigChanges returns ErrInvalidConfig for changes that a node of an older release could not read.
func (b *Broker) CheckConfigChanges(ctx context.Context, changes map[string]*string) error {
	return b.topics.CheckConfigChanges(ctx, changes)
}

// CreateTopic creates a topic, and waits until it is visible on every live node and all its partitions have a leader.
func (b *Broker) CreateTopic(ctx context.Context, spec TopicSpec) (Topic, error) {
	return b.topics.CreateTopic(ctx, spec)
}

// EnsureTopic is CreateTopic, except that it returns an existing topic unchanged, with created false.
func (b *Broker) EnsureTopic(ctx context.Context, spec TopicSpec) (t Topic, created bool, err error) {
	return b.topics.EnsureTopic(ctx, spec)
}

// DeleteTopic deletes a topic.
func (b *Broker) DeleteTopic(ctx context.Context, name string) error {
	return b.topics.DeleteTopic(ctx, name)
}

// AlterConfigs merges configs into a topic's. A nil value resets a config to its default.
func (b *Broker) AlterConfigs(ctx context.Context, name string, configs map[string]*string) (Topic, error) {
	return b.topics.AlterConfigs(ctx, name, configs)
}

// AddPartitions raises a topic's partition count.
func (b *Broker) AddPartitions(ctx context.Context, name string, g Growth) (Topic, error) {
	return b.topics.AddPartitions(ctx, name, g)
}

// CheckGrowth returns the error with which AddPartitions would reject g, and changes nothing.
func (b *Broker) CheckGrowth(name string, g Growth) error { return b.topics.CheckGrowth(name, g) }

// SetReplicationFactor starts the reassignments that give each partition of a topic that many replicas.
func (b *Broker) SetReplicationFactor(ctx context.Context, topic string, factor int, throttle int64, validateOnly bool) error {
	return b.cluster.SetReplicationFactor(ctx, topic, factor, throttle, validateOnly)
}

// EnsureInternalTopic returns an internal topic, and creates it if it does not exist.
func (b *Broker) EnsureInternalTopic(ctx context.Context, spec TopicSpec) (Topic, error) {
	return b.topics.EnsureInternalTopic(ctx, spec)
}

// Cluster describes the cluster from this node's metadata.
func (b *Broker) Cluster() ClusterInfo { return b.cluster.Cluster() }

// Quorum returns the controller's view of the metadata group, or ErrUnavailable if no controller responds.
func (b *Broker) Quorum(ctx context.Context) (raft.Quorum, error) { return b.cluster.Quorum(ctx) }

// Load returns the counters and the disk use of every node, sorted by id.
func (b *Broker) Load(ctx context.Context) []NodeLoad { return b.cluster.Load(ctx) }

// Counters is Load without the disk use, and is cheap enough to sample all the time.
func (b *Broker) Counters(ctx context.Context) []NodeLoad { return b.cluster.Counters(ctx) }

// Node describes one node of the cluster, or returns ErrUnknownNode.
func (b *Broker) Node(id NodeID) (NodeInfo, error) { return b.cluster.Node(id) }

// DrainNode moves partition leadership away from a node, which gets none until EndDrain.
func (b *Broker) DrainNode(ctx context.Context, id NodeID, replicas bool, throttle int64) (NodeInfo, error) {
	return b.cluster.DrainNode(ctx, id, replicas, throttle)
}

// EndDrain lets a node lead again.
func (b *Broker) EndDrain(ctx context.Context, id NodeID) (NodeInfo, error) {
	return b.cluster.EndDrain(ctx, id)
}

// RemoveNode unregisters a node and removes it from the metadata group.
func (b *Broker) RemoveNode(ctx context.Context, id NodeID) error {
	return b.cluster.RemoveNode(ctx, id)
}

// MoveController makes a node the controller, and returns once this node sees the change.
func (b *Broker) MoveController(ctx context.Context, id NodeID) error {
	return b.cluster.MoveController(ctx, id)
}

// ReassignThrottled is Reassign with a limit on the bytes per second that a node sends to new replicas (0: none).
func (b *Broker) ReassignThrottled(
	ctx context.Context, topic string, p int32, replicas []NodeID, throttle int64,
) (PartitionInfo, error) {
	return b.cluster.ReassignThrottled(ctx, topic, p, replicas, throttle)
}

// CancelReassign reverts a reassignment that is in progress, and does nothing if there is none.
func (b *Broker) CancelReassign(ctx context.Context, topic string, p int32) (PartitionInfo, error) {
	return b.cluster.CancelReassign(ctx, topic, p)
}

// Moving estimates how many bytes must still be replicated before a node can drop the replicas that are being moved off it.
func (b *Broker) Moving(ctx context.Context, leaving NodeID) (int64, error) {
	return b.cluster.Moving(ctx, leaving)
}

// ElectPreferred moves the leadership of each partition to its first replica, if that is alive, in sync and not draining.
func (b *Broker) ElectPreferred(ctx context.Context, topic string) (int, error) {
	return b.cluster.ElectPreferred(ctx, topic)
}

// ElectLeader moves the leadership of one partition to its first replica, and waits until that is visible on this node.
func (b *Broker) ElectLeader(ctx context.Context, topic string, p int32) error {
	return b.cluster.ElectLeader(ctx, topic, p)
}

// PrepareLeave waits until evicted nodes have rejoined the ISRs that would be too small after Leave.
func (b *Broker) PrepareLeave(ctx context.Context) error { return b.cluster.PrepareLeave(ctx) }

// Leave hands over this node's leaderships and removes it from all ISRs before a shutdown.
func (b *Broker) Leave(ctx context.Context) error { return b.cluster.Leave(ctx) }

// PlanUnclean describes what ElectUnclean would do, and returns the same errors.
func (b *Broker) PlanUnclean(ctx context.Context, topic string, p int32, leader NodeID) (UncleanPlan, error) {
	return b.cluster.PlanUnclean(ctx, topic, p, leader)
}

// ElectUnclean makes a live replica the leader of an offline partition. Acknowledged records may be lost.
func (b *Broker) ElectUnclean(ctx context.Context, topic string, p int32, leader NodeID) error {
	return b.cluster.ElectUnclean(ctx, topic, p, leader)
}

// Recover runs or plans an unclean election for each offline partition of a topic, or of all topics if it is empty.
func (b *Broker) Recover(ctx context.Context, topic string, dryRun bool) ([]Recovery, error) {
	return b.cluster.Recover(ctx, topic, dryRun)
}

// AlterNodeConfigs changes the configs of a node, or of AllNodes, at run time.
func (b *Broker) AlterNodeConfigs(ctx context.Context, id NodeID, changes map[string]*string, validateOnly bool) error {
	return b.cluster.AlterNodeConfigs(ctx, id, changes, validateOnly)
}

// PlanSpread returns what StartSpread would move now, and changes nothing.
func (b *Broker) PlanSpread(ctx context.Context) (SpreadPlan, error) { return b.spreader.Plan(ctx) }

// StartSpread has the controller spread every partition across racks, and balance replicas and preferred leaders across nodes.
func (b *Broker) StartSpread(ctx context.Context, o SpreadOptions) (SpreadPlan, error) {
	return b.spreader.Start(ctx, o)
}

// StopSpread ends a running spread.
func (b *Broker) StopSpread(ctx context.Context) (SpreadStatus, error) { return b.spreader.Stop(ctx) }

// SpreadStatus returns the progress of the running spread, and what is left to move.
func (b *Broker) SpreadStatus(ctx context.Context) (SpreadStatus, error) {
	return b.spreader.Status(ctx)
}

// BackupMetadata returns a snapshot of the metadata that includes every change acknowledged before the call.
func (b *Broker) BackupMetadata(ctx context.Context) (m BackupMetadata, err error) {
	return b.restorer.BackupMetadata(ctx)
}

// BeginRestore starts or resumes the restore of a backup, and restores its metadata except for topics.
func (b *Broker) BeginRestore(ctx context.Context, id string, m BackupMetadata) (resumed bool, err error) {
	return b.restorer.Begin(ctx, id, m)
}

// RestoreTopic recreates a topic, without records or leaders. BeginRestore must have been called.
func (b *Broker) RestoreTopic(ctx context.Context, t BackupTopic) (Topic, error) {
	return b.restorer.RestoreTopic(ctx, t)
}

// EndRestore ends the restore. Partitions without an EndRestorePartition stay without a leader.
func (b *Broker) EndRestore(ctx context.Context) error { return b.restorer.End(ctx) }

// BeginRestorePartition prepares a log for batches from offset start on, with the partition snapshot state. It
// returns the log's end offset, which is above start if an interrupted restore is being resumed.
func (b *Broker) BeginRestorePartition(
	ctx context.Context, topic string, p int32, start int64, state []byte,
) (end int64, err error) {
	return b.restorer.BeginPartition(ctx, topic, p, start, state)
}

// RestorePartition appends a backup's batches unchanged, and returns the end offset once they are on disk. It skips
// batches that the log already has, and returns partition.OffsetConflictError for a gap.
func (b *Broker) RestorePartition(ctx context.Context, topic string, p int32, batches []byte) (end int64, err error) {
	return b.restorer.Append(ctx, topic, p, batches)
}

// EndRestorePartition makes the restored replica the partition's leader. Its log must end at offset end.
func (b *Broker) EndRestorePartition(ctx context.Context, topic string, p int32, end int64) error {
	return b.restorer.EndPartition(ctx, topic, p, end)
}

// Yield lets the leaders that cmd will replace finish their appends in flight. Call it before proposing cmd,
// and repeat both while Result.More is set.
func (b *Broker) Yield(ctx context.Context, cmd meta.Command) { b.replicas.Yield(ctx, cmd) }

// State returns the broker's gauges for a metrics scrape.
func (b *Broker) State() telemetry.State {
	s := b.replicas.State()
	s.ScrubAge = b.store.ScrubAge()
	for _, d := range b.repairs.LocalDamage() {
		s.Damage = append(s.Damage, telemetry.Damage{Topic: d.Topic, Partition: d.Partition, From: d.From, To: d.To})
	}
	return s
}

// LogSizes lists the logs on this node.
func (b *Broker) LogSizes() (list []LogSize) { return b.replicas.LogSizes() }

// DiskSpace returns the total and free bytes of the data directory's volume.
func (b *Broker) DiskSpace() (total, free int64, err error) { return b.store.Volume() }

// Damaged is the store's callback for a log whose synced data is unreadable. It starts a repair, and does not block.
func (b *Broker) Damaged(id plog.ID, _ error) { b.repairs.Notice(id) }

// ServeRepair executes another node's request for a copy or a repair.
func (b *Broker) ServeRepair(ctx context.Context, request []byte) ([]byte, error) {
	return b.repairs.Serve(ctx, request)
}

// RepairFrom adds a source of copies, before the broker starts. It is not for use outside this module.
func (b *Broker) RepairFrom(backup repair.Backup) { b.repairs.UseBackup(backup) }

// Integrity returns the damage that the nodes have reported, and their progress in scrubbing.
func (b *Broker) Integrity() Integrity { return b.repairs.Integrity() }

// RecoverDamage sets aside the damaged records of a topic, or of all topics if it is empty, that have no intact copy.
func (b *Broker) RecoverDamage(ctx context.Context, topic string, dryRun bool) []DamageRecovery {
	return b.repairs.Recover(ctx, topic, dryRun)
}

// KeyHash is the hash of the keys in Losses.
func KeyHash(key []byte) uint32 { return loss.KeyHash(key) }

// Corrupt replaces a log whose synced data is unreadable with a copy of another replica.
func (b *Broker) Corrupt(id plog.ID, _ error) { b.replicas.Corrupt(id) }

// LogsCompared reports whether the comparison of logs after a restart has finished or its grace period is over.
func (b *Broker) LogsCompared() bool { return b.replicas.LogsCompared() }

// Recovering is the number of partitions whose logs are still being replayed after the start.
func (b *Broker) Recovering() int { return b.replicas.Recovering() }

// WaitingFor returns the replicas whose logs a partition's restarted leader must compare with its own before it serves.
func (b *Broker) WaitingFor(topic TopicID, p int32, leaderEpoch int32) []NodeID {
	return b.replicas.WaitingFor(topic, p, leaderEpoch)
}

// DescribeConfigs lists every config that a topic has, by name, with its effective value.
func (b *Broker) DescribeConfigs(t Topic) []ConfigEntry { return b.replicas.DescribeConfigs(t) }

// ReplicationDefaults returns the replication factor and min.insync.replicas of a topic that is created now without either.
func (b *Broker) ReplicationDefaults() (factor, minISR int) {
	factor = b.topics.DefaultReplicationFactor()
	return factor, b.replicas.DefaultMinISR(factor)
}

// TopicLimits returns the limits for a topic's records and batches.
func (b *Broker) TopicLimits(t Topic) TopicLimits { return b.replicas.TopicLimits(t) }

// Partitions describes every partition of a topic.
func (b *Broker) Partitions(ctx context.Context, topic string) ([]PartitionInfo, error) {
	return b.replicas.Partitions(ctx, topic)
}

// Partition describes one partition.
func (b *Broker) Partition(ctx context.Context, topic string, p int32) (PartitionInfo, error) {
	return b.replicas.Partition(ctx, topic, p)
}

// PartitionStates describes a topic's partitions from the metadata alone, without offsets.
func (b *Broker) PartitionStates(topic string) ([]PartitionInfo, error) {
	return b.replicas.PartitionStates(topic)
}

// PartitionState is PartitionStates for one partition.
func (b *Broker) PartitionState(topic string, p int32) (PartitionInfo, error) {
	return b.replicas.PartitionState(topic, p)
}

// TopicStats returns the size of each topic.
func (b *Broker) TopicStats(ctx context.Context, topics []Topic) []TopicStats {
	return b.replicas.TopicStats(ctx, topics)
}

// Join connects the broker to its peers. Call it before Start, or not at all for a single node.
func (b *Broker) Join(p Peers) { b.nodes.Join(p) }

// AwaitLeader pauses before a retry after LeaderMoved. It returns false if the caller should give up.
func (b *Broker) AwaitLeader(ctx context.Context) bool { return b.nodes.AwaitLeader(ctx) }

// NodeConfigs returns the configs that were set at run time for a node or for AllNodes.
func (b *Broker) NodeConfigs(id NodeID) map[string]string { return b.nodes.NodeConfigs(id) }

// Rack returns a node's rack from the metadata, or "" if it has none or is unknown.
func (b *Broker) Rack(id NodeID) string { return b.nodes.Rack(id) }

// Racks reports on the cluster's racks from this node's metadata.
func (b *Broker) Racks() (r RackReport) { return b.nodes.Racks() }

// Epoch returns this process's broker epoch, or 0 before it has registered.
func (b *Broker) Epoch() uint64 { return b.nodes.Epoch() }

// CutOff reports whether this node has lost contact with the cluster, and not merely waits for a new controller.
func (b *Broker) CutOff() bool { return b.nodes.CutOff() }

// Silent reports whether a node that is not fenced has stopped responding to this one.
func (b *Broker) Silent(node NodeID) bool { return b.nodes.Silent(node) }

// Secret returns the key that signs the values that nodes give to clients and accept back.
func (b *Broker) Secret() (secret []byte) { return b.meta.Secret() }

// MetadataChanged returns a channel that is closed after the next change of the metadata.
func (b *Broker) MetadataChanged() <-chan struct{} { return b.meta.Changed() }

// AllocateProducerID returns a producer id that has never been used in the cluster, with epoch 0.
func (b *Broker) AllocateProducerID(ctx context.Context) (id int64, epoch int16, err error) {
	return b.producers.Allocate(ctx)
}

// BorrowedProducers is the number of consecutive ids that BorrowProducers lends.
const BorrowedProducers = producerids.Borrowed

// BorrowProducers lends producers for the node's own retries, until release is called.
// It does not wait for a controller that is out of reach.
func (b *Broker) BorrowProducers(ctx context.Context) (first partition.ProducerSeq, release func(), err error) {
	return b.producers.Borrow(ctx, !b.CutOff())
}

// ProducerRatio returns the share of this node's memory for producer sequences that is in use.
func (b *Broker) ProducerRatio() float64 { return b.producers.Ratio() }

// ProducerIDFor is ProducerID for a user's producer; user is as for KeyOwner.
func (b *Broker) ProducerIDFor(ctx context.Context, user, name string) (int64, error) {
	return b.producers.ForName(ctx, user, name)
}

// LocalData returns a reader of this node's own metadata and logs. Unlike other readers, it works before Start.
func (b *Broker) LocalData(m Metadata, store *plog.Store) LocalData {
	return restore.NewLocalData(&b.o, m, store)
}

// KnownMetadata is BackupMetadata for a cluster without a quorum. The result may be stale.
func (b *Broker) KnownMetadata() (m BackupMetadata) {
	return b.LocalData(b.meta.Metadata, b.store).KnownMetadata()
}

// Copy reads this node's replica from an offset on, including uncommitted records, whichever node leads. For
// NoOffset it returns only the offsets. It returns ErrUnknownPartition if this node has no replica.
func (b *Broker) Copy(topic string, p int32, from int64, maxBytes int) (c Copy, err error) {
	return b.LocalData(b.meta.Metadata, b.store).Copy(topic, p, from, maxBytes)
}

// Reassign starts to move a partition to other replicas, listed with the preferred leader first. The old replicas
// are removed once the new ones are in sync. It returns when the start is visible on this node. Its errors are
// ErrUnknownNode, ErrInvalidReplication, and ErrNodeState for a new replica on a node that is down.
func (b *Broker) Reassign(ctx context.Context, topic string, p int32, replicas []NodeID) (PartitionInfo, error) {
	return b.cluster.ReassignThrottled(ctx, topic, p, replicas, 0)
}

// Upgraded reports whether every node of the cluster accepts ack tokens of version 2.
func (b *Broker) Upgraded() (yes bool) { return b.meta.Allows(format.OrderedAcks) }

// ExtendedCursors reports whether every node of the cluster accepts read cursors of version 2.
func (b *Broker) ExtendedCursors() bool { return b.meta.Allows(format.ExtendedCursors) }

// StoresOwners reports whether every node can read the owners of keys and transactions.
func (b *Broker) StoresOwners() bool { return b.meta.Allows(format.Owners) }

// StoresKnownPartitions reports whether committed offsets may record which partitions their group knows.
func (b *Broker) StoresKnownPartitions() bool { return b.meta.Allows(format.KnownPartitions) }

// ProducerID maps the name of an HTTP producer (the Producer-Id header) to its producer id. The id is the same on
// every node, and lasts as long as the name is used at least once in seven days.
func (b *Broker) ProducerID(ctx context.Context, name string) (id int64, err error) {
	return b.producers.ForName(ctx, "", name)
}

// QueueEntries returns the metadata entries of the queues. It may be called before Start.
func (b *Broker) QueueEntries() *QueueEntries { return &b.entries.Queues }

// SchemaEntries returns the metadata entries of the schema registry. It may be called before Start.
func (b *Broker) SchemaEntries() *SchemaEntries { return &b.entries.Schemas }

// ScheduleEntries reports changes of schedules. It is not for use outside this module, and may be called before Start.
//
// Deprecated: The scheduler watches the metadata log instead.
func (b *Broker) ScheduleEntries() *entries.Schedules { return &b.entries.Schedules }

// Internals returns the parts of the broker that the node's other services build on. It may be called before Start.
func (b *Broker) Internals() (*metalog.Log, *hosted.Replicas, *restore.Restorer) {
	return b.meta, b.replicas, b.restorer
}

// RetireTopics sets topicadmin.Admin.Retirer, before the broker starts. It is not for use outside this module.
func (b *Broker) RetireTopics(r topicadmin.Retirer) { b.topics.Retirer = r }

// MirrorAdmin returns what creates and changes mirrored topics. It is not for use outside this module.
// awaited names the mirror that will create a missing topic, if any; producers then do not create it.
func (b *Broker) MirrorAdmin(awaited func(topic string) (mirror string)) *topicadmin.Admin {
	b.awaitedByMirror = awaited
	return b.topics.ForMirrors()
}

// JustDeleted reports whether a topic was deleted so recently that Kafka clients must not auto-create it.
func (b *Broker) JustDeleted(name string) bool { return b.cache.DeletedRecently(name, b.o.Now()) }

// Topic finds a topic by name.
func (b *Broker) Topic(name string) (Topic, error) { return b.cache.DescribeTopic(name) }

// TopicByID finds a topic by its UUID.
func (b *Broker) TopicByID(id TopicID) (Topic, error) { return b.cache.DescribeTopicByID(id) }

// TopicsVersion counts the topic changes that this node has seen. While it is unchanged, so
// are the results of Topic, TopicByID and Topics.
func (b *Broker) TopicsVersion() uint64 { return b.cache.CurrentVersion() }

// Topics lists up to limit topics whose names have the prefix and sort after the given name.
// more reports whether others follow.
func (b *Broker) Topics(prefix, after string, limit int) (list []Topic, more bool) {
	return b.cache.DescribeTopics(prefix, after, limit)
}
