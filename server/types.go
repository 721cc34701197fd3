package server

import (
	"context"

	"github.com/chroniklog/chronik/server/internal/broker/clusteradmin"
	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/broker/nodes"
	"github.com/chroniklog/chronik/server/internal/broker/producerids"
	"github.com/chroniklog/chronik/server/internal/broker/repair"
	"github.com/chroniklog/chronik/server/internal/broker/restore"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/entries"
	"github.com/chroniklog/chronik/server/internal/metadata/metalog"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
	"github.com/chroniklog/chronik/server/internal/objects/storestatus"
	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
	"github.com/chroniklog/chronik/server/internal/spec/schedulespec"
	"github.com/chroniklog/chronik/server/internal/spec/timetable"
	"github.com/chroniklog/chronik/server/partition"
)

// The broker's arguments and results. Their fields and methods are documented where they are defined,
// for example by "go doc github.com/chroniklog/chronik/server/internal/domain.TopicSpec".
type (
	NodeLoad             = clusteradmin.NodeLoad       // the counters of one node
	Recovery             = clusteradmin.Recovery       // the unclean election of one offline partition
	ReplicaLog           = clusteradmin.ReplicaLog     // one replica in an UncleanPlan
	UncleanPlan          = clusteradmin.UncleanPlan    // what an unclean election would do
	ClusterInfo          = domain.ClusterInfo          // the cluster as this node knows it
	ConfigEntry          = domain.ConfigEntry          // one topic config as described to a client
	DamageRecovery       = repair.Recovery             // the recovery of one damaged partition
	Integrity            = domain.Integrity            // the damage that the nodes have reported
	Losses               = domain.Losses               // the damaged ranges of a topic that were set aside
	Entry                = domain.Entry                // a named value of the metadata
	Erasure              = domain.Erasure              // a request that has erased a key
	Holder               = domain.Holder               // a place that may still have the records of an Erasure
	Growth               = domain.Growth               // a request to add partitions to a topic
	Listeners            = domain.Listeners            // the advertised addresses of a node's named listeners
	Mutation             = domain.Mutation             // disables safeguards, to check that tests then fail
	NodeID               = domain.NodeID               // a node's --node-id, at least 1
	NodeInfo             = domain.NodeInfo             // a member of the cluster
	NotLeaderError       = domain.NotLeaderError       // ErrNotLeader with the last known leader
	OffsetBeyondEndError = domain.OffsetBeyondEndError // ErrOffsetBeyondEnd with the high watermark
	OffsetTrimmedError   = domain.OffsetTrimmedError   // ErrOffsetTrimmed with the log's start
	Options              = domain.Options              // the arguments of New; Node, Now, Logger and Metrics are required
	PartitionInfo        = domain.PartitionInfo        // one partition's metadata, and its offsets if this node knows them
	ReadRequest          = domain.ReadRequest          // a request for whole batches from Offset on
	ReadResult           = domain.ReadResult           // the result of a read
	SpreadMove           = domain.SpreadMove           // the reassignment of one partition
	SpreadNode           = domain.SpreadNode           // a node's share before and after a plan
	SpreadOptions        = domain.SpreadOptions        // how fast a spread moves replicas
	SpreadPlan           = domain.SpreadPlan           // what a spread would change now
	SpreadSkip           = domain.SpreadSkip           // why a spread leaves a partition as it is
	SpreadStatus         = domain.SpreadStatus         // the progress of a spread
	TLSMode              = domain.TLSMode              // whether an address serves TLS and plaintext
	ClientStateError     = domain.ClientStateError     // ErrThrottled for a new producer name, group or transactional id
	ThrottledError       = domain.ThrottledError       // ErrThrottled with the time to wait before a retry
	TimestampError       = domain.TimestampError       // a timestamp too far from the broker's clock (KIP-937)
	Topic                = domain.Topic                // a topic as clients see it
	TopicID              = domain.TopicID              // a topic's UUID, which also names its files
	TopicLimits          = domain.TopicLimits          // what a topic accepts
	TopicSpec            = domain.TopicSpec            // a topic to create; zero fields take the defaults
	Tuning               = domain.Tuning               // internal limits, for tests
	Via                  = domain.Via                  // the listener that a client connected to
	QueueEntries         = entries.Queues              // access to the entries of QueueSpace
	SchemaEntries        = entries.Schemas             // access to the entries of SchemaSpace
	LogSize              = hosted.LogSize              // the log of a partition on this node
	TopicStats           = hosted.TopicStats           // the size of a topic, summed over the leaders of its partitions
	Members              = metalog.Members             // changes the membership of the metadata group
	Metadata             = metalog.Metadata            // the broker's view of the metadata log
	Peers                = nodes.Peers                 // the connections to other nodes; nil on a single node
	RackInfo             = nodes.RackInfo              // one rack of a RackReport
	RackReport           = nodes.RackReport            // how well the cluster would survive the loss of a rack
	BackupMetadata       = restore.BackupMetadata      // the cluster metadata in a backup
	BackupTopic          = restore.BackupTopic         // the metadata of a topic in a backup
	Copy                 = restore.Copy                // offsets and batches of this node's replica
	LocalData            = restore.LocalData           // reads a node's own metadata and logs, without a started broker
	Producer             = restore.Producer            // the name and id of an HTTP producer
)

// Limits, names and defaults.
const (
	AuditTopic         = domain.AuditTopic           // the topic of security events
	DefaultSpreadMoves = domain.DefaultSpreadMoves   // concurrent moves of a spread, by default
	FailoverTime       = domain.FailoverTime         // how long a request waits for a partition's next leader
	HTTPSListener      = domain.HTTPSListener        // the name of an HTTP listener whose clients always use TLS
	MaxOffset          = domain.MaxOffset            // the largest offset that clients may send
	MaxSpreadMoves     = domain.MaxSpreadMoves       // concurrent moves of a spread, at most
	MaxTopicName       = domain.MaxTopicName         // Kafka's limit for the length of a topic name
	TLSOnly            = domain.TLSOnly              // serves no plaintext
	TLSOptional        = domain.TLSOptional          // serves TLS and plaintext to every client
	TLSRemote          = domain.TLSRemote            // serves plaintext only over loopback
	TLSUnknown         = domain.TLSUnknown           // the mode of a node without TLS, or of a release that publishes none
	QueueSpace         = spaces.Queues               // the metadata entries that define queues
	SchemaSpace        = spaces.Schemas              // the metadata entries of the schema registry
	AllNodes           = nodes.AllNodes              // selects the configs that apply to every node
	MaxProducerName    = producerids.MaxProducerName // the longest name of an HTTP producer, in bytes
	MaxBackupID        = restore.MaxBackupID         // the maximum length of a backup's id, in bytes
)

// The errors of the broker. An adapter maps each one to its protocol with errors.Is.
var (
	ErrUnknownTopic       = domain.ErrUnknownTopic       // no topic has that name (or id)
	ErrUnknownPartition   = domain.ErrUnknownPartition   // the topic has no partition of that number
	ErrTopicExists        = domain.ErrTopicExists        // the name is taken
	ErrInvalidTopic       = domain.ErrInvalidTopic       // the name breaks Kafka's rule
	ErrReservedTopic      = domain.ErrReservedTopic      // the topic or its name is reserved for the broker
	ErrInvalidConfig      = domain.ErrInvalidConfig      // an unknown topic config or a value out of its range
	ErrInvalidPartitions  = domain.ErrInvalidPartitions  // the partition count is not allowed
	ErrInvalidReplication = domain.ErrInvalidReplication // the replication factor or assignment is invalid
	ErrNotEnoughBrokers   = domain.ErrNotEnoughBrokers   // fewer nodes than the replication factor; retryable
	ErrOffsetTrimmed      = domain.ErrOffsetTrimmed      // the offset is below the log's start; see OffsetTrimmedError
	ErrOffsetBeyondEnd    = domain.ErrOffsetBeyondEnd    // the offset is above the log's end; see OffsetBeyondEndError
	ErrNotLeader          = domain.ErrNotLeader          // another node leads the partition; see NotLeaderError
	ErrNoLeader           = domain.ErrNoLeader           // the partition has no leader now; retryable
	ErrNotCompacted       = domain.ErrNotCompacted       // the operation needs a topic with cleanup.policy=compact
	ErrUnknownKey         = domain.ErrUnknownKey         // the compacted topic holds no live value for the key
	ErrShuttingDown       = domain.ErrShuttingDown       // the node is shutting down; retryable on another node
	ErrDiskFull           = domain.ErrDiskFull           // the disk is almost full; retryable once space is freed
	ErrThrottled          = domain.ErrThrottled          // too much is in flight; retryable, see ThrottledError
	ErrOutcomeUnknown     = domain.ErrOutcomeUnknown     // the request may have been applied, or may still be
	ErrTransactional      = domain.ErrTransactional      // only the coordinator may write transactional and control batches
	ErrUnavailable        = domain.ErrUnavailable        // no controller, or the metadata has not caught up; retryable
	ErrTooLarge           = domain.ErrTooLarge           // the record or batch is above the topic's max.message.bytes
	ErrUnknownNode        = domain.ErrUnknownNode        // no member of the cluster has that id
	ErrNodeState          = domain.ErrNodeState          // the node's state does not allow the operation
	ErrNotEmpty           = domain.ErrNotEmpty           // a restore needs a cluster without topics
	ErrNotRestoring       = domain.ErrNotRestoring       // the partition, or the cluster, is not being restored
	ErrNotAdmitted        = domain.ErrNotAdmitted        // the coordinator did not confirm that the transaction is open
	ErrInvalidProducer    = domain.ErrInvalidProducer    // a producer name that is empty or too long
)

// LeaderMoved reports whether an error was caused by a change of leader.
func LeaderMoved(err error) bool { return domain.LeaderMoved(err) }

// WithVia records the listener that a context's requests arrived on.
func WithVia(ctx context.Context, v Via) context.Context { return domain.WithVia(ctx, v) }

// ViaOf returns the listener that a request arrived on.
func ViaOf(ctx context.Context) Via { return domain.ViaOf(ctx) }

// CheckTopicName validates a name by Kafka's rule: 1 to 249 of [a-zA-Z0-9._-], not "." or "..".
func CheckTopicName(name string) error { return domain.CheckTopicName(name) }

// ReservedTopic reports whether only the broker may create a topic of this name.
func ReservedTopic(name string) bool { return domain.ReservedTopic(name) }

// The state of the continuous backup. openapi.yaml documents the fields.
type (
	StorageStatus  = storestatus.Status    // of the whole cluster
	StorageNode    = storestatus.Node      // the uploads of one node
	RestorePoint   = storestatus.Point     // a summary
	RequestedPoint = storestatus.Requested // the result of a request for a restore point

	RequestedPass = storestatus.RequestedPass // the result of a request for a verification
	StorageChange = storestatus.Change        // what an administrator confirms

	AttachRequest       = storestatus.AttachRequest  // selects the point of a cluster restore that takes over its objects
	TopicRestoreRequest = storestatus.RestoreRequest // selects a topic in a restore point
	TopicRestore        = storestatus.TopicRestore   // its progress or result

	TopicUploads      = storestatus.Uploads      // the restores whose records a client sends
	TopicUpload       = storestatus.TopicUpload  // begins one
	TopicUploadResult = storestatus.UploadResult // completes it
)

// The errors of requests that need the object store.
var (
	ErrNoObjectStore          = storestatus.ErrNotConfigured // the node has no --object-store
	ErrObjectDamaged          = storestatus.ErrDamaged       // it lacks records of a tiered topic; also matches plog.ErrCorrupt
	ErrObjectStoreUnavailable = storestatus.ErrUnavailable   // it could not be read or written
	ErrObjectStoreTaken       = storestatus.ErrTaken         // another cluster has attached to it
	ErrUnknownRestorePoint    = storestatus.ErrUnknownPoint  // no point matches the request
	ErrUnusableRestorePoint   = storestatus.ErrUnusablePoint // the point is damaged or stale
)

// The arguments and results of requests about mirrors. openapi.yaml documents the fields.
type (
	MirrorSettings     = mirrorspec.Settings       // the definition of a mirror
	MirrorStatus       = mirrorspec.Status         // its state and lag
	MirrorPromote      = mirrorspec.PromoteRequest // a request to make its topics writable
	MirrorPromotion    = mirrorspec.Promotion      // the progress or report of that request
	MirrorVerification = mirrorspec.Verification   // the comparison of one partition with its source
)

// The errors of requests about mirrors and their topics.
var (
	ErrInvalidMirror     = mirrorspec.ErrInvalid           // a setting is invalid, or an address is not allowed
	ErrUnknownMirror     = mirrorspec.ErrUnknown           // no mirror has that name
	ErrMirrorExists      = mirrorspec.ErrExists            // the name is taken
	ErrMirrorActive      = mirrorspec.ErrActive            // the mirror has topics that are not promoted
	ErrPromotionBlocked  = mirrorspec.ErrPromotionBlocked  // a planned promotion cannot succeed
	ErrSourceUnavailable = mirrorspec.ErrSourceUnavailable // the source is unreachable or rejects the login
	ErrMirroredTopic     = partition.ErrMirrored           // only the topic's mirror may change it
)

// The arguments and results of requests about schedules. openapi.yaml documents the fields.
type (
	Schedule             = schedulespec.Schedule     // a stored definition
	ScheduleChange       = schedulespec.Change       // a request to create or alter one
	ScheduleStatus       = schedulespec.Status       // its next and last runs
	ScheduleSettingError = schedulespec.SettingError // an invalid setting
	ScheduleQuotaError   = schedulespec.QuotaError   // its owner has used up a quota
	ScheduleSettings     = timetable.Settings        // what a request sets
	ScheduleLogin        = timetable.Login           // how its owner had authenticated
	ScheduleRecord       = timetable.Record          // what each run writes
	ScheduleHeader       = timetable.Header          // a header of that record
	ScheduleRun          = timetable.Run             // a record that was written
)

// The errors of requests about schedules.
var (
	ErrUnknownSchedule      = schedulespec.ErrUnknown     // no schedule has that name
	ErrTooManySchedules     = schedulespec.ErrTooMany     // the cluster has reached a limit
	ErrSchedulesNotUpgraded = schedulespec.ErrNotUpgraded // some node does not support schedules
	ErrScheduleOwnerDenied  = schedulespec.ErrOwnerDenied // the owner may not write to the topic
)

// StandbyTag is the tagged field of Kafka's DescribeCluster in which a standby and its source exchange messages.
const StandbyTag = 0x4348

// Takeovers are the promotions of standbys that a cluster has passed through.
type Takeovers = domain.Takeovers
