# Changes that apicheck reports but that break no program, and new exported names that cannot be hidden.
# See CONTRIBUTING.md#keeping-compatibility. Write each change exactly as apicheck quotes it.

- reason: The adapters cannot import server/internal, and must know when the cluster has excluded this node.
  changes:
    - "api: Deps.Replaced: new exported name"
    - "server: LedLogs.AfterExcluded: new exported name"
    - "server: LedLogs.Excluded: new exported name"
    - "server: LedLogs.LeaderInDoubt: new exported name"

- reason: The node samples the lag of groups, and only package api knows which groups and topics a user may describe.
  changes:
    - "api: Deps.LagHistory: new exported name"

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
    - "server/queue/internal/delivery: Mutation.KeepsSuperseded: new exported name"
    - "server/queue/internal/delivery: Mutation.UnstoredLocks: new exported name"
    - "server/queue/internal/delivery: Mutation.UnstoredResults: new exported name"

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

- reason: Package node connects the Durable Streams adapter of package api to its peers and to the fast path, and the adapter appends through package partition.
  changes:
    - "api/middleware: Spec.WaitsForRoom: new exported name"
    - "api: AppendsToStream: new exported name"
    - "api: Deps.StreamPeers: new exported name"
    - "api: StreamPeers: new exported name"
    - "api: StreamPeers.Handle: new exported name"
    - "api: StreamPeers.Send: new exported name"
    - "server/forward: MethodDurableStreams: new exported name"
    - "server/partition: KeyDecidedAt: new exported name"
    - "server/partition: MaxDecidedBytes: new exported name"
    - "server/partition: StateHeader: new exported name"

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

- reason: Erasure markers are a record format, and the released storage packages rewrite and wipe their files.
  changes:
    - "storage/journal: Journal.BeginWipe: new exported name"
    - "storage/journal: Journal.EndMarkedLife: new exported name"
    - "storage/journal: Journal.WipeSpares: new exported name"
    - "storage/plog: Config.LateAfter: new exported name"
    - "storage/plog: Config.Listed: new exported name"
    - "storage/plog: ErrUnstable: new exported name"
    - "storage/plog: Log.AdvanceErased: new exported name"
    - "storage/plog: Log.CompactBelow: new exported name"
    - "storage/plog: Log.Erase: new exported name"
    - "storage/plog: Log.ErasedOffset: new exported name"
    - "storage/plog: Log.LateArrivalOf: new exported name"
    - "storage/plog: Store.AwaitsWipe: new exported name"
    - "storage/plog: Store.Quarantined: new exported name"
    - "storage/plog: Store.Wipe: new exported name"
    - "storage/plog: Suspects: new exported name"
    - "storage/record: DigestOf: new exported name"
    - "storage/record: ErasedKey.Digest: new exported name"
    - "storage/record: ErasedKey.Offset: new exported name"
    - "storage/record: ErasedKey: new exported name"
    - "storage/record: Erases: new exported name"
    - "storage/record: Erasure.Batch: new exported name"
    - "storage/record: Erasure.Keys: new exported name"
    - "storage/record: Erasure.Purge: new exported name"
    - "storage/record: Erasure.Time: new exported name"
    - "storage/record: Erasure: new exported name"
    - "storage/record: Erasures.Add: new exported name"
    - "storage/record: Erasures.Covers: new exported name"
    - "storage/record: Erasures.Filter: new exported name"
    - "storage/record: Erasures.Keys: new exported name"
    - "storage/record: Erasures.Len: new exported name"
    - "storage/record: Erasures.Oldest: new exported name"
    - "storage/record: Erasures.Purge: new exported name"
    - "storage/record: Erasures.Trimmed: new exported name"
    - "storage/record: Erasures: new exported name"
    - "storage/record: HashKey: new exported name"
    - "storage/record: KeyDigest.Hash: new exported name"
    - "storage/record: KeyDigest: new exported name"
    - "storage/record: MarkStream: new exported name"
    - "storage/record: MaxErasureKeys: new exported name"
    - "storage/record: ParseErasure: new exported name"

- reason: Objects and restore points record the progress of erasures, and which topics have markers.
  changes:
    - "server/backup: PointOptions.KeyUses: new exported name"
    - "server/internal/broker/restore: Restorer.AttachKeyUses: new exported name"
    - "server/internal/objects/logobject: Content.Bytes: new exported name"
    - "server/internal/objects/logobject: Content.Sum: new exported name"
    - "server/internal/objects/logobject: Key.ContentSum: new exported name"
    - "server/internal/objects/logobject: Key.Own: new exported name"
    - "server/internal/objects/logobject: Key.Rewritten: new exported name"
    - "server/internal/objects/restorepoint: Erase.After: new exported name"
    - "server/internal/objects/restorepoint: Erase.From: new exported name"
    - "server/internal/objects/restorepoint: Erase.Start: new exported name"
    - "server/internal/objects/restorepoint: Erase.To: new exported name"
    - "server/internal/objects/restorepoint: Erased.Epoch: new exported name"
    - "server/internal/objects/restorepoint: Erased.Failure: new exported name"
    - "server/internal/objects/restorepoint: Erased.Replaced: new exported name"
    - "server/internal/objects/restorepoint: Erased.Rest: new exported name"
    - "server/internal/objects/restorepoint: Point.KeyUses: new exported name"
    - "server/internal/objects/restorepoint: Point.SetKeyUses: new exported name"
    - "server/internal/objects/restorepoint: Uploaded.Erased: new exported name"

- reason: The node connects queues and webhooks to the erasures of their topics.
  changes:
    - "server/queue/push: Service.EraseAttempts: new exported name"
    - "server/queue: ErasureOptions.Attempts: new exported name"
    - "server/queue: ErasureOptions.Erase: new exported name"
    - "server/queue: ErasureOptions.Holders: new exported name"
    - "server/queue: ErasureOptions: new exported name"
    - "server/queue: Options.Erasure: new exported name"
    - "server/queue: Service.ErasureHolders: new exported name"

- reason: The API counts a large batch against its memory for responses before the log loads the batch from a segment.
  changes:
    - "server/replica: WithAdmission: new exported name"
    - "storage/plog: Log.ReadAdmitted: new exported name"
    - "storage/segment: Segment.ReadAdmitted: new exported name"

- reason: A standby's replica removes a snapshot that describes truncated records, and keeps the records below the truncation.
  changes:
    - "storage/plog: Log.DropStates: new exported name"

- reason: An adoption copies a partition again if its truncation would remove the state of deleted records.
  changes:
    - "server/internal/broker/hosted: Replicas.RemovedEnd: new exported name"
    - "server/replica: Replica.KeepsStateAfterCut: new exported name"
    - "storage/plog: Log.GapsEnd: new exported name"

- reason: The node gives the mirrors the list of transactions that a planned promotion waits for.
  changes:
    - "server/transactions: Front.OpenKafkaTransactions: new exported name"

- reason: The model test searches the synced files of a node for erased records.
  changes:
    - "test/servertest: Node.VisitSynced: new exported name"

- reason: Closing, expiring and erasing a stream pass from the API through the broker and the forwarder to the replica and its state machine.
  changes:
    - "api: CodeStreamClosed: new exported name"
    - "api: Deps.Holders: new exported name"
    - "api: ErasureHolders.ErasureHolders: new exported name"
    - "api: ErasureHolders: new exported name"
    - "server/forward: Erase: new exported name"
    - "server/forward: ErasedTo: new exported name"
    - "server/forward: Erasure.Always: new exported name"
    - "server/forward: Erasure.Keys: new exported name"
    - "server/forward: Erasure.Purge: new exported name"
    - "server/forward: Erasure: new exported name"
    - "server/forward: KeyStream: new exported name"
    - "server/forward: Streams.Erase: new exported name"
    - "server/forward: Streams.ErasedTo: new exported name"
    - "server/forward: Streams.KeyStream: new exported name"
    - "server/forward: Streams: new exported name"
    - "server/internal/broker/hosted: Replicas.ErasedTo: new exported name"
    - "server/internal/broker/hosted: TopicEntry.KeyUsesSpread: new exported name"
    - "server/internal/domain: Erasure.Markers: new exported name"
    - "server/internal/domain: Erasure.Purge: new exported name"
    - "server/internal/domain: Erasure.Time: new exported name"
    - "server/internal/domain: Holder.Detail: new exported name"
    - "server/internal/domain: Holder.Kind: new exported name"
    - "server/internal/domain: Holder.Name: new exported name"
    - "server/internal/domain: Holder.Node: new exported name"
    - "server/internal/domain: Holder.Partition: new exported name"
    - "server/internal/domain: Holder.Until: new exported name"
    - "server/internal/domain: TopicLimits.Ends: new exported name"
    - "server/internal/domain: TopicLimits.EraseLag: new exported name"
    - "server/internal/domain: TopicLimits.Erases: new exported name"
    - "server/internal/domain: TopicLimits.KeysMoved: new exported name"
    - "server/internal/domain: TopicLimits.WritersExpire: new exported name"
    - "server/internal/keyindex: Index.Erasures: new exported name"
    - "server/internal/keyindex: Index.LastErasures: new exported name"
    - "server/internal/keyindex: Index.MayHave: new exported name"
    - "server/internal/keyindex: Index.Suspects: new exported name"
    - "server/internal/keyindex: LastQuery.Erasures: new exported name"
    - "server/internal/metadata/metalog: Log.AppliedIndex: new exported name"
    - "server/partition: BatchAppend.Unchecked: new exported name"
    - "server/partition: CheckOpen: new exported name"
    - "server/partition: ClosedHeader: new exported name"
    - "server/partition: Closing: new exported name"
    - "server/partition: Config.Ends: new exported name"
    - "server/partition: Config.Erases: new exported name"
    - "server/partition: Config.KeyTTL: new exported name"
    - "server/partition: Config.StreamExpiry: new exported name"
    - "server/partition: ErrStreamClosed: new exported name"
    - "server/partition: KeyOpen: new exported name"
    - "server/partition: KeyStream.Closed: new exported name"
    - "server/partition: KeyStream.ErasedAt: new exported name"
    - "server/partition: KeyStream.Expires: new exported name"
    - "server/partition: KeyStream.HighWatermark: new exported name"
    - "server/partition: KeyStream.Last: new exported name"
    - "server/partition: KeyStream.Start: new exported name"
    - "server/partition: KeyStream: new exported name"
    - "server/partition: LastRecord.Closed: new exported name"
    - "server/partition: LastRecord.OfStream: new exported name"
    - "server/partition: LastRecord.Timestamp: new exported name"
    - "server/partition: Mutation.NoErasures: new exported name"
    - "server/partition: NoRecord: new exported name"
    - "server/partition: RecordAppend.Stream: new exported name"
    - "server/partition: State.CheckErasure: new exported name"
    - "server/partition: State.InOpenTransaction: new exported name"
    - "server/partition: State.RejectKeys: new exported name"
    - "server/partition: State.StageErasure: new exported name"
    - "server/partition: StreamClosedError.Error: new exported name"
    - "server/partition: StreamClosedError.Is: new exported name"
    - "server/partition: StreamClosedError.Offset: new exported name"
    - "server/partition: StreamClosedError: new exported name"
    - "server/partition: StreamHeaders: new exported name"
    - "server/replica: Options.OnStreams: new exported name"
    - "server/replica: Replica.Erase: new exported name"
    - "server/replica: Replica.ErasedTo: new exported name"
    - "server/replica: Replica.Erasures: new exported name"
    - "server/replica: Replica.ExpireStreams: new exported name"
    - "server/replica: Replica.KeyStream: new exported name"
    - "server/replica: Replica.StreamExpiry: new exported name"
    - "server/replica: Replica.Suspects: new exported name"
    - "server/topicconfig: Values.EraseLag: new exported name"
    - "server/topicconfig: Values.ExpiresKeysSooner: new exported name"
    - "server/topicconfig: Values.KeyTTL: new exported name"
    - "server/topicconfig: Values.KeyTTLWriters: new exported name"
    - "server: Broker.AllowStreams: new exported name"
    - "server: Broker.EraseDigests: new exported name"
    - "server: Broker.EraseKey: new exported name"
    - "server: Broker.ErasureHolders: new exported name"
    - "server: Broker.KeyStream: new exported name"
    - "server: Broker.OfflinePartitions: new exported name"
    - "server: Erasure: new exported name"
    - "server: Holder: new exported name"
    - "server: LedLogs.Erasures: new exported name"
    - "server: LedLogs.PurgedTo: new exported name"
    - "server: Local.Erase: new exported name"
    - "server: Local.ErasedTo: new exported name"
    - "server: Local.KeyStream: new exported name"

- reason: Results, lists of jobs and priorities extend the released types of queues, which the API, the Kafka listener and webhooks use.
  changes:
    - "server/queue: AcquireRequest.Untried: new exported name"
    - "server/queue: AcquireRequest.Worker: new exported name"
    - "server/queue: Activity.History: new exported name"
    - "server/queue: Activity.Incomplete: new exported name"
    - "server/queue: Activity.Workers: new exported name"
    - "server/queue: Activity: new exported name"
    - "server/queue: Job.Progress: new exported name"
    - "server/queue: Job.Result: new exported name"
    - "server/queue: Job.ResultError: new exported name"
    - "server/queue: Job.StartedAt: new exported name"
    - "server/queue: Job.Worker: new exported name"
    - "server/queue: MaxProgressBytes: new exported name"
    - "server/queue: MaxResultBytes: new exported name"
    - "server/queue: Minute.Completed: new exported name"
    - "server/queue: Minute.Failed: new exported name"
    - "server/queue: Minute.Number: new exported name"
    - "server/queue: Minute: new exported name"
    - "server/queue: Outcome.Value: new exported name"
    - "server/queue: ReceiveRequest.Worker: new exported name"
    - "server/queue: Received.KeepsResult: new exported name"
    - "server/queue: ResultTopic: new exported name"
    - "server/queue: Service.Activity: new exported name"
    - "server/queue: Service.AwaitJob: new exported name"
    - "server/queue: Service.ChangeJobs: new exported name"
    - "server/queue: Service.Jobs: new exported name"
    - "server/queue: Service.OutrankedElsewhere: new exported name"
    - "server: Broker.Attach: new exported name"
    - "server/internal/metadata/metalog: Log.AwaitLoaded: new exported name"
    - "server/queue: Settings.ByPriority: new exported name"
    - "server/queue: Settings.LatestPerKey: new exported name"
    - "server/queue: Settings.Rank: new exported name"
    - "server/queue: Settings.ResultTTL: new exported name"
    - "server/queue: Settings.TopicOrder: new exported name"
    - "server/topicconfig: Results: new exported name"

- reason: A package can embed only files below its folder, and the manual includes the README and the changelog at the root.
  changes:
    - "github.com/chroniklog/chronik: Manual: new exported name"

- reason: An error response links to the manual, and package api has a released alias of its type.
  changes:
    - "api/internal/problem: Problem.DocURL: new exported name"
