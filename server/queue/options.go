package queue

import (
	"context"
	"log/slog"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/internal/route"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/server/security"
	"github.com/chroniklog/chronik/server/topicconfig"
	"github.com/chroniklog/chronik/storage/record"
)

// RecordCheck returns why a topic rejects a record.
type RecordCheck func(key, value []byte, headers []record.HeaderKV) error

// Cluster is what queues need from the broker; *server.Broker implements it.
type Cluster interface {
	Topic(name string) (server.Topic, error)
	TopicByID(id server.TopicID) (server.Topic, error)
	TopicLimits(t server.Topic) server.TopicLimits
	TopicsVersion() uint64
	EnsureTopic(ctx context.Context, spec server.TopicSpec) (t server.Topic, created bool, err error)
	EnsureInternalTopic(ctx context.Context, spec server.TopicSpec) (server.Topic, error)
	PartitionState(topic string, p int32) (server.PartitionInfo, error)
	PartitionStates(topic string) ([]server.PartitionInfo, error)
	MetadataChanged() <-chan struct{}
	QueueEntries() *server.QueueEntries
	Secret() []byte

	Append(ctx context.Context, topic string, p int32, r partition.RecordAppend) (server.Placed, *replica.Pending, error)
	Read(ctx context.Context, req server.ReadRequest) (server.ReadResult, error)
	Offsets(ctx context.Context, topic string, p int32) (partition.Offsets, error)
	RecordForTime(ctx context.Context, topic string, p int32, q server.TimeQuery) (offset, timestamp int64, ok bool, err error)
	Watch(topic string, p int32, changed func()) (cancel func(), err error)
	LedLogs() *server.LedLogs
	Local() *server.Local

	Leader(topic string, p int32) (server.Leader, error)
	AwaitLeader(ctx context.Context) bool
	CheckLeader(ctx context.Context, topic string, p int32) error
	CutOff() bool
	Silent(node server.NodeID) bool
	Draining() <-chan struct{}
}

// fullCluster has the methods that cannot join the released Cluster. Without them, queues keep no results, and
// their activity is that of one node.
type fullCluster interface {
	AlterConfigs(ctx context.Context, name string, configs map[string]*string) (server.Topic, error)
	BeginBatch(ctx context.Context, topic string, p int32, r partition.BatchAppend) (*replica.Pending, error)
	Confirmed(ctx context.Context, topic string, p int32) (partition.Offsets, error)
	KeyStream(ctx context.Context, topic string, p int32, key []byte, from int64) (partition.KeyStream, error)
	Cluster() server.ClusterInfo
}

var _ fullCluster = (*server.Broker)(nil)

// Options configure a Service.
type Options struct {
	Cluster Cluster
	// Broker is used if Cluster is nil.
	Broker *server.Broker
	Node   server.NodeID
	Now    func() time.Time
	Logger *slog.Logger
	Tracer trace.Tracer // nil: tracing is off
	// Peers delivers a request to Service.Serve on another node, and StatePeers to Service.ServeState.
	Peers, StatePeers route.Peers
	// GroupExists reports whether a consumer group has this name.
	GroupExists func(ctx context.Context, name string) (bool, error)
	// PushStatus returns the state of this node's push delivery for a queue. Optional.
	PushStatus func(queue string) PushStatus
	// Security authorizes dead letters and applies quotas to them. If it is nil, all are allowed.
	Security *security.Service
	// Validator returns the check of a topic's records, for one group of dead letters. If it is nil,
	// a topic that validates its records takes no dead letters.
	Validator func(ctx context.Context, topic string, v topicconfig.Validation) RecordCheck
	// FilterDecoder returns a decoder for the filter of one partition, which uses the schemas of the topics for which may
	// returns true. If it is nil, filters see values as they are stored.
	FilterDecoder func(ctx context.Context, may func(op auth.Operation, topic string) bool) FilterDecoder
	// Erasure is required if a topic has erased keys.
	Erasure ErasureOptions
	// ASCIIHeaders escapes the headers of dead letters that are not printable ASCII.
	ASCIIHeaders bool
	// MemoryBytes is the node's memory for records that are delayed or wait for their key. Cached reads may take as
	// much again. 0: 1 GiB.
	MemoryBytes int64
	// Mutation is for tests that check that other tests detect a bug.
	Mutation Mutation
}
