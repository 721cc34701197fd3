package api

import (
	"context"
	"crypto/tls"
	"net/netip"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
)

// Broker is what the API needs of the domain; *server.Broker satisfies it.
type Broker interface {
	topicAdmin
	appender
	reader
	clusterAdmin
	backups
	// Draining is closed when the node begins to shut down: streams end and
	// connections are not kept.
	Draining() <-chan struct{}
}

// topicAdmin reads and changes topics.
type topicAdmin interface {
	CreateTopic(context.Context, server.TopicSpec) (server.Topic, error)
	EnsureTopic(context.Context, server.TopicSpec) (t server.Topic, created bool, err error)
	DeleteTopic(ctx context.Context, name string) error
	AlterConfigs(ctx context.Context, name string, configs map[string]*string) (server.Topic, error)
	AddPartitions(ctx context.Context, name string, g server.Growth) (server.Topic, error)
	Topic(name string) (server.Topic, error)
	TopicByID(server.TopicID) (server.Topic, error)
	Topics(prefix, after string, limit int) (list []server.Topic, more bool)
	DescribeConfigs(server.Topic) []server.ConfigEntry
	Partitions(ctx context.Context, topic string) ([]server.PartitionInfo, error)
	Partition(ctx context.Context, topic string, p int32) (server.PartitionInfo, error)
}

// appender writes records.
type appender interface {
	ResolveTopic(ctx context.Context, name string, autoCreate bool) (server.Topic, error)
	ResolveSpec(ctx context.Context, spec server.TopicSpec, autoCreate bool) (server.Topic, error)
	TopicLimits(server.Topic) server.TopicLimits
	ChoosePartition(ctx context.Context, t server.Topic, key []byte, idempotencyKey string) (int32, error)
	Leader(topic string, p int32) (server.Leader, error)
	ProducerID(ctx context.Context, name string) (int64, error)
	// Append chooses the partition, begins the append, and tells who leads.
	Append(ctx context.Context, topic string, p int32, r partition.RecordAppend) (server.Placed, *replica.Pending, error)
	BeginRecord(ctx context.Context, topic string, p int32, r partition.RecordAppend) (*replica.Pending, error)
	// AwaitLeader waits a moment for a partition between two leaders; false
	// when another attempt is of no use.
	AwaitLeader(ctx context.Context) bool
	BeginBatch(ctx context.Context, topic string, p int32, r partition.BatchAppend) (*replica.Pending, error)
	Trim(ctx context.Context, topic string, p int32, before int64) (logStart int64, err error)
	SetFence(ctx context.Context, topic string, p int32, token string, expect *string) (offset int64, err error)
}

// reader reads records and is told when there are more.
type reader interface {
	Read(context.Context, server.ReadRequest) (server.ReadResult, error)
	Offsets(ctx context.Context, topic string, p int32) (partition.Offsets, error)
	// PartitionState is what the metadata says: no other node is asked.
	PartitionState(topic string, p int32) (server.PartitionInfo, error)
	Confirmed(ctx context.Context, topic string, p int32) (partition.Offsets, error)
	OffsetForTime(ctx context.Context, topic string, p int32, ts int64) (offset, timestamp int64, ok bool, err error)
	Subscribe(topic string, p int32, ch chan<- struct{}) (cancel func(), err error)
	KeyOffset(ctx context.Context, topic string, p int32, key []byte) (offset int64, live bool, err error)
}

// Security authenticates and authorizes clients; *security.Service implements it.
// Without one, every client may do everything.
type Security interface {
	securityAdmin
	providerSecurity
	// HTTP authenticates a request by its Authorization header, which is empty if there is none.
	HTTP(ctx context.Context, header string, from netip.Addr, state *tls.ConnectionState) (*auth.Identity, error)
	// Current returns the current state of an identity, or nil if its credentials are no longer valid.
	Current(who *auth.Identity) *auth.Identity
	Allowed(who *auth.Identity, op auth.Operation, on auth.Resource) bool
	// AllowedQuietly is Allowed for filtering a list, where a negative result is not a denial.
	AllowedQuietly(who *auth.Identity, op auth.Operation, on auth.Resource) bool
	// Granted is Allowed, but never because the cluster is open.
	Granted(who *auth.Identity, op auth.Operation, on auth.Resource) bool
	// Version increases with each change of the security data. Watch calls f, which
	// must not block, after each change.
	Version() uint64
	Watch(f func()) (cancel func())
	// Throttle counts n against a quota, and returns how long the quota is overdrawn.
	Throttle(who *auth.Identity, clientID, kind string, n int) time.Duration
	// Allowance returns a quota per second, or 0 if there is none.
	Allowance(who *auth.Identity, clientID, kind string) int
	// Accounts returns the users, ACLs, quotas and the policy.
	Accounts() *auth.Accounts
}
