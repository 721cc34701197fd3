package server

import (
	"context"

	"github.com/chroniklog/chronik/server/internal/clusteradmin"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/entries"
	"github.com/chroniklog/chronik/server/internal/hosted"
	"github.com/chroniklog/chronik/server/internal/metalog"
	"github.com/chroniklog/chronik/server/internal/nodes"
	"github.com/chroniklog/chronik/server/internal/producerids"
	"github.com/chroniklog/chronik/server/internal/restore"
)

// The broker's arguments and results. They are defined and documented in internal packages.
type (
	NodeLoad             = clusteradmin.NodeLoad
	ReplicaLog           = clusteradmin.ReplicaLog
	UncleanPlan          = clusteradmin.UncleanPlan
	ClusterInfo          = domain.ClusterInfo
	ConfigEntry          = domain.ConfigEntry
	Entry                = domain.Entry
	Growth               = domain.Growth
	Listeners            = domain.Listeners
	Mutation             = domain.Mutation
	NodeID               = domain.NodeID
	NodeInfo             = domain.NodeInfo
	NotLeaderError       = domain.NotLeaderError
	OffsetBeyondEndError = domain.OffsetBeyondEndError
	OffsetTrimmedError   = domain.OffsetTrimmedError
	Options              = domain.Options
	PartitionInfo        = domain.PartitionInfo
	ReadRequest          = domain.ReadRequest
	ReadResult           = domain.ReadResult
	SpreadMove           = domain.SpreadMove
	SpreadNode           = domain.SpreadNode
	SpreadOptions        = domain.SpreadOptions
	SpreadPlan           = domain.SpreadPlan
	SpreadSkip           = domain.SpreadSkip
	SpreadStatus         = domain.SpreadStatus
	TLSMode              = domain.TLSMode
	ThrottledError       = domain.ThrottledError
	TimestampError       = domain.TimestampError
	Topic                = domain.Topic
	TopicID              = domain.TopicID
	TopicLimits          = domain.TopicLimits
	TopicSpec            = domain.TopicSpec
	Tuning               = domain.Tuning
	Via                  = domain.Via
	QueueEntries         = entries.Queues
	SchemaEntries        = entries.Schemas
	LogSize              = hosted.LogSize
	TopicStats           = hosted.TopicStats
	Members              = metalog.Members
	Metadata             = metalog.Metadata
	Peers                = nodes.Peers
	RackInfo             = nodes.RackInfo
	RackReport           = nodes.RackReport
	BackupMetadata       = restore.BackupMetadata
	BackupTopic          = restore.BackupTopic
	Copy                 = restore.Copy
	LocalData            = restore.LocalData
	Producer             = restore.Producer
)

// Limits, names and defaults.
const (
	AuditTopic         = domain.AuditTopic
	DefaultSpreadMoves = domain.DefaultSpreadMoves
	FailoverTime       = domain.FailoverTime
	HTTPSListener      = domain.HTTPSListener
	MaxOffset          = domain.MaxOffset
	MaxSpreadMoves     = domain.MaxSpreadMoves
	MaxTopicName       = domain.MaxTopicName
	TLSOnly            = domain.TLSOnly
	TLSOptional        = domain.TLSOptional
	TLSRemote          = domain.TLSRemote
	TLSUnknown         = domain.TLSUnknown
	QueueSpace         = metalog.QueueSpace
	SchemaSpace        = metalog.SchemaSpace
	AllNodes           = nodes.AllNodes
	MaxProducerName    = producerids.MaxProducerName
	MaxBackupID        = restore.MaxBackupID
)

// The errors of the broker. An adapter maps each one to its protocol with errors.Is.
var (
	ErrUnknownTopic       = domain.ErrUnknownTopic
	ErrUnknownPartition   = domain.ErrUnknownPartition
	ErrTopicExists        = domain.ErrTopicExists
	ErrInvalidTopic       = domain.ErrInvalidTopic
	ErrReservedTopic      = domain.ErrReservedTopic
	ErrInvalidConfig      = domain.ErrInvalidConfig
	ErrInvalidPartitions  = domain.ErrInvalidPartitions
	ErrInvalidReplication = domain.ErrInvalidReplication
	ErrNotEnoughBrokers   = domain.ErrNotEnoughBrokers
	ErrOffsetTrimmed      = domain.ErrOffsetTrimmed
	ErrOffsetBeyondEnd    = domain.ErrOffsetBeyondEnd
	ErrNotLeader          = domain.ErrNotLeader
	ErrNoLeader           = domain.ErrNoLeader
	ErrNotCompacted       = domain.ErrNotCompacted
	ErrUnknownKey         = domain.ErrUnknownKey
	ErrShuttingDown       = domain.ErrShuttingDown
	ErrDiskFull           = domain.ErrDiskFull
	ErrThrottled          = domain.ErrThrottled
	ErrOutcomeUnknown     = domain.ErrOutcomeUnknown
	ErrTransactional      = domain.ErrTransactional
	ErrUnavailable        = domain.ErrUnavailable
	ErrTooLarge           = domain.ErrTooLarge
	ErrUnknownNode        = domain.ErrUnknownNode
	ErrNodeState          = domain.ErrNodeState
	ErrNotEmpty           = domain.ErrNotEmpty
	ErrNotRestoring       = domain.ErrNotRestoring
	ErrNotAdmitted        = domain.ErrNotAdmitted
	ErrInvalidProducer    = domain.ErrInvalidProducer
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
