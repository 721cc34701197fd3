# Changes that apicheck reports but that break no program, and new exported names that cannot be hidden.
# See CONTRIBUTING.md#keeping-compatibility. Write each change exactly as apicheck quotes it.

- reason: The adapters cannot import server/internal, and must know when the cluster has excluded this node.
  changes:
    - "api: Deps.Replaced: new exported name"
    - "server: LedLogs.AfterExcluded: new exported name"
    - "server: LedLogs.Excluded: new exported name"
    - "server: LedLogs.LeaderInDoubt: new exported name"

- reason: Package api cannot import server/internal, and borrows producer ids for uploads.
  changes:
    - "server/partition: BorrowedEpoch: new exported name"
    - "server/partition: BorrowedShare: new exported name"
    - "server: BorrowedProducers: new exported name"
    - "server: Broker.BorrowProducers: new exported name"
    - "server: Broker.ProducerRatio: new exported name"

- reason: The broker reads the node's lease from the private state of the heartbeats.
  changes:
    - "server/cluster: Cluster.Excluded: new exported name"
    - "server/cluster: Cluster.KnownFenced: new exported name"
    - "server/cluster: Cluster.Leased: new exported name"
    - "server/cluster: Cluster.Reachable: new exported name"

- reason: The broker applies the lease to a replica's private queue of appends, and counts what the replica discards.
  changes:
    - "server/replica: Options.Leased: new exported name"
    - "server/replica: Options.OnDiscarded: new exported name"
    - "server/replica: Replica.FailAppends: new exported name"
    - "server/telemetry: Metrics.Discarded: new exported name"

- reason: A handover needs the private state of the metadata image and of the queues, which other packages drive.
  changes:
    - "raft/meta: PrepareHandovers: new exported name"
    - "server/internal/domain: Options.BeforeHandover: new exported name"
    - "server/queue: Leader.HandOver: new exported name"
    - "server/queue: Service.AckLeases: new exported name"

- reason: Only package meta can define the command that records a rewind, and the adapters, groups and backups must apply rewinds.
  changes:
    - "api: Deps.AwaitMetadata: new exported name"
    - "api: Deps.LatestRewind: new exported name"
    - "raft/meta: Image.LastRewind: new exported name"
    - "raft/meta: ReadRewinds: new exported name"
    - "raft/meta: Rewind.DropsLater: new exported name"
    - "raft/meta: Rewind.End: new exported name"
    - "raft/meta: Rewind.Epoch: new exported name"
    - "raft/meta: Rewind.ID: new exported name"
    - "raft/meta: Rewind: new exported name"
    - "raft/meta: RewindLog.DropsLater: new exported name"
    - "raft/meta: RewindLog.End: new exported name"
    - "raft/meta: RewindLog.Leader: new exported name"
    - "raft/meta: RewindLog.MinID: new exported name"
    - "raft/meta: RewindLog.Partition: new exported name"
    - "raft/meta: RewindLog.PartitionEpoch: new exported name"
    - "raft/meta: RewindLog.TopicID: new exported name"
    - "raft/meta: RewindLog: new exported name"
    - "raft/meta: RewindSpace: new exported name"
    - "raft/meta: Rewinds.AsOfEpoch: new exported name"
    - "raft/meta: Rewinds.Has: new exported name"
    - "raft/meta: Rewinds.Latest: new exported name"
    - "raft/meta: Rewinds.Of: new exported name"
    - "raft/meta: Rewinds.Resume: new exported name"
    - "raft/meta: Rewinds: new exported name"
    - "server/coordinator: Acked.AsOf: new exported name"
    - "server/coordinator: Options.Rewinds: new exported name"
    - "server/coordinator: Seat.AsOf: new exported name"
    - "server/coordinator: Seat.Rewound: new exported name"
    - "server/group: Ack.AsOf: new exported name"
    - "server/group: AsOf: new exported name"
    - "server/group: BeforeRewinds: new exported name"
    - "server/group: Commit.AsOf: new exported name"
    - "server/internal/broker/hosted: Replicas.KeptEnd: new exported name"
    - "server/internal/broker/hosted: Replicas.LatestRewind: new exported name"
    - "server/internal/broker/hosted: Replicas.UncleanElection: new exported name"
    - "server/internal/domain: Mutation.ForgetsRewinds: new exported name"
    - "server/internal/domain: Takeovers.Restored: new exported name"
    - "server/internal/domain: Takeovers.Rewinds: new exported name"
    - "server/internal/metadata/metalog: Log.DeleteOrphanedRewinds: new exported name"

- reason: Only the fast path knows whether its client has closed the connection, and package api asks.
  changes:
    - "server/http1: HungUp: new exported name"

- reason: The model test disables safeguards through the released Mutation types.
  changes:
    - "server/internal/domain: Mutation.AcknowledgesWithoutLease: new exported name"
    - "server/queue/internal/delivery: Mutation.HandsOverNoLocks: new exported name"
    - "server/queue/internal/delivery: Mutation.UnstoredLocks: new exported name"

- reason: Only package meta can define a command, and its planner needs the private loads of the brokers.
  changes:
    - "raft/meta: FixReplication.ID: new exported name"
    - "raft/meta: FixReplication: new exported name"
    - "raft/meta: Resize: new exported name"

- reason: Package api cannot import server/internal. It validates added partitions, changes replication factors and copies the state of queues.
  changes:
    - "server/internal/broker/topicadmin: Admin.CheckGrowth: new exported name"
    - "server/internal/domain: Topic.AutomaticReplication: new exported name"
    - "server/internal/domain: Topic.UnevenReplication: new exported name"
    - "server/queue: Service.ConfigureFrom: new exported name"
    - "server/queue: Service.StateSource: new exported name"
    - "server/queue: Subscription.Copied: new exported name"
    - "server: Broker.CheckGrowth: new exported name"
    - "server: Broker.SetReplicationFactor: new exported name"

- reason: Package kafka cannot import server/internal, and changes the configs of consumer groups.
  changes:
    - "server: Broker.AlterGroupConfigs: new exported name"
    - "server: Broker.ConfiguredGroups: new exported name"
    - "server: Broker.GroupConfigs: new exported name"

- reason: Package api and the broker must share the context value that carries a request's baggage.
  changes:
    - "server/telemetry: InjectBaggage: new exported name"
    - "server/telemetry: WithBaggage: new exported name"

- reason: The HTTP API and the command line share the conversions between CSV and JSON.
  changes:
    - "server: CSVColumns: new exported name"
    - "server: ParseCSVColumns: new exported name"
    - "server/internal/base/csvjson: Columns.AppendHeader: new exported name"
    - "server/internal/base/csvjson: Columns.AppendRow: new exported name"
    - "server/internal/base/csvjson: Columns.Warnings: new exported name"
    - "server/internal/base/csvjson: Options.InferTypes: new exported name"
    - "server/internal/base/csvjson: Options.StringColumns: new exported name"
    - "server/internal/base/csvjson: Options.Warn: new exported name"

- reason: Only a log can hold back its compaction, and a standby tells it which records a forced promotion may still set aside.
  changes:
    - "server/internal/broker/hosted: Replicas.Settle: new exported name"
    - "storage/plog: Config.Provisional: new exported name"
    - "storage/plog: Log.Settle: new exported name"
    - "storage/plog: Log.SettledEnd: new exported name"

- reason: Only a filter sees the operands of its comparisons, and reads and queues report their mismatch.
  changes:
    - "server/search: Filter.Mismatch: new exported name"

- reason: Only a node's own coordinator may load shards without a request, and package node configures it.
  changes:
    - "server/coordinator: Options.LoadEvery: new exported name"

- reason: Package api cannot import server/internal, and must not sign a URL that an older node rejects.
  changes:
    - "api: Deps.CheckSuccessStatus: new exported name"

- reason: The source of a standby reads the last batches of its producers through package replica.
  changes:
    - "server/partition: ActiveProducer.LastBatchCount: new exported name"
    - "server/partition: ActiveProducer.LastBatchOffset: new exported name"

- reason: A flag is a field of the configuration.
  changes:
    - "server/config: Topics.GroupOffsetRetention: new exported name"

- reason: The broker finds and repairs damage through the storage packages.
  changes:
    - "storage/plog: Damage.Bytes: new exported name"
    - "storage/plog: Damage.From: new exported name"
    - "storage/plog: Damage.Header: new exported name"
    - "storage/plog: Damage.MayHaveMarkers: new exported name"
    - "storage/plog: Damage.To: new exported name"
    - "storage/plog: Damage: new exported name"
    - "storage/plog: Fill: new exported name"
    - "storage/plog: Log.CompactedOffset: new exported name"
    - "storage/plog: Log.Damage: new exported name"
    - "storage/plog: Log.DamagedBytes: new exported name"
    - "storage/plog: Log.Repair: new exported name"
    - "storage/plog: Log.Survey: new exported name"
    - "storage/plog: Patch.Damage: new exported name"
    - "storage/plog: Patch.Fill: new exported name"
    - "storage/plog: Patch.Keep: new exported name"
    - "storage/plog: Patch: new exported name"
    - "storage/plog: Store.ScrubAge: new exported name"
    - "storage/record: AppendLost: new exported name"
    - "storage/record: Extent: new exported name"
    - "storage/record: FlippedBit: new exported name"
    - "storage/record: Restore: new exported name"
    - "storage/segment: Damage.From: new exported name"
    - "storage/segment: Damage.Header: new exported name"
    - "storage/segment: Damage.To: new exported name"
    - "storage/segment: Damage.Unreadable: new exported name"
    - "storage/segment: Damage: new exported name"
    - "storage/segment: Segment.Damaged: new exported name"
    - "storage/segment: Segment.DropCache: new exported name"
    - "storage/segment: Segment.ReadDamaged: new exported name"
    - "storage/segment: Segment.Survey: new exported name"
    - "storage/segment: Segment.Suspect: new exported name"

- reason: Packages api, node and telemetry report and recover damage through the broker.
  changes:
    - "api: CodeRecordLost: new exported name"
    - "server/forward: MethodRepair: new exported name"
    - "server/internal/broker/hosted: PartitionEntry.Repairing: new exported name"
    - "server/internal/broker/repair: Backup.Copies: new exported name"
    - "server/internal/broker/repair: Plan.Aborted: new exported name"
    - "server/internal/broker/repair: Plan.BackupError: new exported name"
    - "server/internal/broker/repair: Plan.Lost: new exported name"
    - "server/internal/broker/repair: Plan.Unreachable: new exported name"
    - "server/internal/broker/repair: Recovery.Err: new exported name"
    - "server/internal/broker/repair: Recovery.Partition: new exported name"
    - "server/internal/broker/repair: Recovery.Plan: new exported name"
    - "server/internal/broker/repair: Recovery.Topic: new exported name"
    - "server/internal/domain: Damage.From: new exported name"
    - "server/internal/domain: Damage.MayHaveMarkers: new exported name"
    - "server/internal/domain: Damage.Node: new exported name"
    - "server/internal/domain: Damage.Partition: new exported name"
    - "server/internal/domain: Damage.To: new exported name"
    - "server/internal/domain: Damage.Topic: new exported name"
    - "server/internal/domain: Integrity.Damage: new exported name"
    - "server/internal/domain: Integrity.Unlisted: new exported name"
    - "server/internal/domain: Integrity.Verified: new exported name"
    - "server/internal/spec/loss: Loss.From: new exported name"
    - "server/internal/spec/loss: Loss.Keys: new exported name"
    - "server/internal/spec/loss: Loss.Partition: new exported name"
    - "server/internal/spec/loss: Loss.To: new exported name"
    - "server/internal/spec/loss: Losses.Of: new exported name"
    - "server/internal/spec/loss: Losses.Overlap: new exported name"
    - "server/internal/spec/loss: Losses.With: new exported name"
    - "server/internal/domain: Mutation.HidesLosses: new exported name"
    - "server/internal/domain: TopicLimits.Losses: new exported name"
    - "server/replica: Options.Skippable: new exported name"
    - "server/telemetry: Damage.From: new exported name"
    - "server/telemetry: Damage.Partition: new exported name"
    - "server/telemetry: Damage.To: new exported name"
    - "server/telemetry: Damage.Topic: new exported name"
    - "server/telemetry: Damage: new exported name"
    - "server/telemetry: State.Damage: new exported name"
    - "server/telemetry: State.ScrubAge: new exported name"
    - "server: Broker.Damaged: new exported name"
    - "server: Broker.Integrity: new exported name"
    - "server: Broker.RecoverDamage: new exported name"
    - "server: Broker.RepairFrom: new exported name"
    - "server: Broker.ServeRepair: new exported name"
    - "server: DamageRecovery: new exported name"
    - "server: Integrity: new exported name"
    - "server: KeyHash: new exported name"
    - "server: Losses: new exported name"

- reason: The node passes the cluster time to the released packages that exchange it, and that set and check the expiry of keys.
  changes:
    - "api: Deps.ClockOffsets: new exported name"
    - "api: Deps.ClusterTime: new exported name"
    - "server/cluster: Cluster.ReadClock: new exported name"
    - "server/cluster: Options.Clock: new exported name"
    - "server/internal/domain: Options.ClusterTime: new exported name"
    - "server/replica: Options.ClusterTime: new exported name"

- reason: The backup tool leaves out a delivery state that has lost a part to damage.
  changes:
    - "server/queue/staterecord: State.Intact: new exported name"

- reason: Overlapping commit cycles span the released storage packages, their configuration, the listener and the simulator.
  changes:
    - "server/config: Storage.CommitDepth: new exported name"
    - "server/http1: Options.Overlaps: new exported name"
    - "storage/journal: Confirm: new exported name"
    - "storage/journal: Flight: new exported name"
    - "storage/journal: Flight.Sync: new exported name"
    - "storage/journal: Journal.AllowOverlap: new exported name"
    - "storage/journal: Journal.Begin: new exported name"
    - "storage/journal: Journal.End: new exported name"
    - "storage/journal: Journal.Overlaps: new exported name"
    - "storage/journal: Journal.Unconfirmed: new exported name"
    - "storage/journal: MaxFlights: new exported name"
    - "storage/journal: Recovered.Confirmed: new exported name"
    - "storage/plog: Cycle.Ahead: new exported name"
    - "storage/plog: MaxCommitDepth: new exported name"
    - "storage/plog: Options.AckOutOfOrder: new exported name"
    - "storage/plog: Options.CommitDepth: new exported name"
    - "storage/plog: Store.AllowOverlap: new exported name"
    - "storage/plog: Store.OverlapsCycles: new exported name"
    - "storage/plog: Store.Running: new exported name"
    - "storage/plog: Store.SyncCycle: new exported name"
    - "storage/segment: Segment.Early: new exported name"
    - "storage/segment: Segment.WriteEarly: new exported name"
    - "storage/vfs: WriteSync: new exported name"
    - "test/sim: Mutation.AckOutOfOrder: new exported name"
