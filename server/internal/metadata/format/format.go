// Package format decides what a node may store while older releases may still be
// part of its cluster. A node can be rolled back only if its data directory holds
// nothing that the older release can't read, so every format or meaning added after
// the first release is a Feature here, and its writer checks Allowed first.
// docs/internals/ARCHITECTURE.md lists all stored formats.
//
// The agreed version is meta.Image.Version: 2 while a node of 0.1.0 may be
// present, 5 while one of 0.2.0 may be, 6 for 0.3.0, 7 for 0.4.0, 8 for 0.5.0, then 9, which a
// new Feature needs. Fields of metadata commands and records need no Feature, because
// package raft encodes every command in the agreed version.
// A new topic config needs none either: its definition names the version (topicconfig.Since).
package format

import "github.com/chroniklog/chronik/raft/meta"

// Feature is something stored that an older release can't read or would
// misinterpret. Its value is the agreed version that it requires.
type Feature byte

const (
	// NodeDefaults are defaults for topic configs, set per node or cluster.
	NodeDefaults Feature = 3
	// Accounts are users, tokens, ACLs, quotas and the security policy.
	Accounts Feature = meta.ConditionsVersion
	// OrderedAcks are version 2 ack tokens, which clients store.
	OrderedAcks Feature = 4
	// Transactions are transactional batches and markers, and what is derived from
	// them: version 2 partition snapshots and version 3 checkpoints.
	Transactions Feature = meta.TransactionsVersion
	// ArrivalTimes of backfilled records are stored in version 2 checkpoints.
	ArrivalTimes Feature = 5
	// KafkaConfigs are the topic config names, ranges and meanings that 0.2.0
	// adopted from Kafka.
	KafkaConfigs Feature = 5
	// UnderscoreTopics are clients' topics whose names begin with "__", which 0.1.0
	// can neither delete nor restore.
	UnderscoreTopics Feature = 5
	// EligibleReplicas come with the DemoteReplica command.
	EligibleReplicas Feature = meta.EligibleVersion
	// PurgedOffsets of compacted logs are stored in version 4 checkpoints.
	PurgedOffsets Feature = 6
	// Uploads are batches with a manifest, and version 3 partition snapshots.
	Uploads Feature = 6
	// ProviderLogouts end the sessions of an identity provider's user. An older node
	// would ignore them and go on accepting the sessions.
	ProviderLogouts Feature = 6
	// LatestMechanism is auth.Credentials.Latest. An older node ignores it, and
	// accepts the password of either SCRAM mechanism.
	LatestMechanism Feature = 6
	// Racks are the entries with the nodes' racks and with a running spread. An older
	// node would place replicas without them, and copy them into backups.
	Racks Feature = 6
	// Queues are the entries with the queues' definitions, and the topic with their state.
	// An older node would lead their partitions without delivering any record.
	Queues Feature = 6
	// Schemas are the entries of the schema registry, which the SetEntries command writes.
	Schemas Feature = meta.EntriesVersion
	// SchemaSpellings are Protobuf ids whose messages are numbered by their text, and Avro schemas that inline the
	// references of a reference. An older node would read and write other messages, or fail to parse the schema.
	SchemaSpellings Feature = 7
	// SplitUploads have lines under several layouts of their topic. An older node would look
	// for all of them under one, and store some again.
	SplitUploads Feature = 7
	// NegativeTimestamps are those of single records that are forwarded to their leader. An
	// older node would replace them with its clock.
	NegativeTimestamps Feature = 7
	// ContinuousBackup is the metadata entry of the object store, and the objects there. An older node
	// would lead partitions without uploading them, and copy the entry into backups.
	ContinuousBackup Feature = 7
	// TieredStorage is remote.storage.enable=true, and the remote ranges. An older node would
	// take the start of its local log for the partition's.
	TieredStorage Feature = 7
	// Mirrors are their metadata entries, and what they write to logs and groups, which includes version 5
	// checkpoints. An older node would accept clients' writes to a mirrored topic.
	Mirrors Feature = 7
	// MirrorLogins are OAUTHBEARER and AWS_MSK_IAM at a source. An older node would connect without a login, and
	// put a session token in backups unencrypted.
	MirrorLogins Feature = 8
	// JobOutcomes are the additions to the delivery state, which an older node would store under the wrong key.
	JobOutcomes Feature = 7
	// DeliveryControls are a queue's filter, rate limit and custom headers. An older node would deliver
	// without them, and remove them when it changes the queue.
	DeliveryControls Feature = 7
	// WebhookHistory is the internal topic with the attempts of push queues, which an older node would not serve.
	WebhookHistory Feature = 7
	// Schedules are their metadata entries. An older controller would not run them.
	Schedules Feature = 7
	// TextHeaders are the printable encodings of the headers that Chronik adds to records. An older node would
	// not recognize the retries of those records.
	TextHeaders Feature = 8
	// WebhookContentType is a push queue's content type. An older node would deliver without it, and remove it
	// when it changes the queue.
	WebhookContentType Feature = 8
	// ParkedJobs are version 2 pages of the delivery state, which an older node cannot load.
	ParkedJobs Feature = 8
	// KnownPartitions is the tagged field of an offset record that tells which partitions are new to its group.
	KnownPartitions Feature = 8
	// MixedGroups are classic members in a group of the consumer protocol, and classic groups without a leader. An older
	// coordinator would reject those members, and never finish the rebalance of such a group.
	MixedGroups Feature = 8
	// LinkedAppends are forwarded appends that name their predecessor (partition.Link). They are not
	// stored, but an older leader would reject them as malformed.
	LinkedAppends Feature = 8
	// CombinedReads are forwarded reads of several partitions, and of a key together with its record. They are not
	// stored, but an older leader would reject them as malformed.
	CombinedReads Feature = 8
	// DelegatedTransactions are written by their coordinator. After a lost response and a failover, an older one would
	// report the first attempt as a duplicate.
	DelegatedTransactions Feature = 8
	// RequestResults are the metadata entries with the responses of administrative requests. An older
	// node would run a retry again, and copy the entries into backups.
	RequestResults Feature = 8
	// BackupSafeguards are the metadata entries with the backup's settings, ownership and verification, and the claims in the
	// object store. An older controller would write no claims, and an older leader would repair nothing.
	BackupSafeguards Feature = 8
	// PartialRestores are restore points with known gaps, and topic restores that accept gaps or that a client uploads. An
	// older controller would fail them.
	PartialRestores Feature = 8
	// PartialPromotions are subjects that clients own in a mirrored registry, and copied ACLs on topic prefixes and
	// wildcards. An older controller would delete the clients' versions, and never revoke those ACLs.
	PartialPromotions Feature = 8
	// PackedObjects are log objects in packs, and merged ones. An older node would report the originals as lost.
	PackedObjects Feature = 8
	// JobLimits are a queue's time limit and maximum age, which an older leader would ignore, and tracebacks and isolated
	// deliveries, whose messages and pages it would reject.
	JobLimits Feature = 8
	// KeyStreams are expiry times, which an older leader would ignore, the metadata entries about the use of a topic's
	// keys, and forwarded reads and conditional appends of one key.
	KeyStreams Feature = 8
	// DeletedTopics come with the RetireTopic command.
	DeletedTopics Feature = meta.RetireVersion
	// Standbys are the entries of standbys, fences and takeovers, cursors of version 3, and logouts with an epoch.
	Standbys Feature = meta.StandbyVersion
	// StoredLocks are the pages with locks in the delivery state, which an older leader would delete.
	StoredLocks Feature = 9
	// Damage is the entries with the nodes' damaged ranges and the topics' lost records. An older node would let readers
	// pass lost records without a notice.
	Damage Feature = 9
	// FixedReplication comes with the FixReplication command.
	FixedReplication Feature = 9
	// Rewinds come with the RewindLog command. An older node would reject the cursors and acks that name one.
	Rewinds Feature = 9
	// CopiedStates are delivery states that are written before their queue is defined. An older node could not
	// read the original without fencing its leader, and might delete the copy as obsolete.
	CopiedStates Feature = 9
	// CappedConfigs are the topic configs for which IsCapped is true. An older node would describe a value that is not
	// in effect or use the default, and could neither alter nor restore the topic.
	CappedConfigs Feature = 9
	// GroupConfigs are the entries with the configs of consumer groups, and the errors.deadletterqueue configs of a queue. An
	// older node would expire offsets too early, and copy records into dead letters that must not have them.
	GroupConfigs Feature = 9
	// SourceBrokers are the addresses that a mirror's source has advertised. An older node would restore them from an
	// edited backup.
	SourceBrokers Feature = 9
	// StandbyCuts are the entries and records that tell a standby which transactions are whole. An older controller would
	// copy state without updating them, and put the entries into backups.
	StandbyCuts Feature = 9
	// SuccessStatus is the parameter success_status of a signed URL. It is not stored, but an older node rejects it.
	SuccessStatus Feature = 9
	// OverlappingCycles are version 2 journal files, which an older node cannot open.
	OverlappingCycles Feature = 9
	// Erasures are erasure markers, batches with record.MarkStream, version 6 checkpoints, and the forwarded requests
	// about streams. An older node would return erased records, and append to closed streams.
	Erasures Feature = 9
	// JobControls are a queue's results, priority and latest_per_key, which an older leader would ignore, and the messages for
	// them and for waiting, listing, progress and the names of workers.
	JobControls Feature = 9
)

// Allowed reports whether f may be stored under the agreed version.
func (f Feature) Allowed(agreed byte) bool { return agreed >= byte(f) }
