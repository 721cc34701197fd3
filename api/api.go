// Package api is the HTTP adapter. It routes the operations of openapi.yaml, and its handlers translate
// requests into broker calls and results into responses.
//
// Start at routes.go, which has one row for each operation: its handler, permission and input. A request
// passes through the response wrapper (metrics, panic recovery), the Host and Origin checks, routing, the
// span, authorization and quotas, admission by size, decompression, the input check and the handler. See
// router.go and package middleware.
//
// Handlers are in files named by resource: topics, partitions, records, batches, keys, groups, queues, mirrors,
// transactions, cluster, backup, storage, sessions, users, tokens, signedurls, acls, quotas, security and health. The exported
// methods of Server implement the strict server of package gen, which is frozen. All other handlers are plain HTTP handlers.
//
// The packages under internal/ do the work:
//
//	read        the read engine behind pages, streams, searches, key listings and group polls
//	write       the write pipeline for single records, batches and transactions
//	upload      streamed uploads of lines, on top of write
//	recordjson  records as JSON, and strict decoding of other bodies
//	logheader   keys and headers of records as HTTP headers
//	authz       authentication, permissions and the audit of denials
//	signedurl   the format and scope of signed URLs
//	quota       charging requests to quotas
//	request     parsing of paths, queries, headers and bodies
//	response    content negotiation and buffered writing
//	problem     error codes and error responses; suggest adds "did you mean"
//	replay      retries of administrative requests
//	nodeurl     URLs of other nodes, for redirects
//
// durablestreams is the adapter of that protocol, on top of read and write. bufpool, timerpool and cpuload are small leaves below them.
package api

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/trace"

	"github.com/chroniklog/chronik/api/internal/authz"
	"github.com/chroniklog/chronik/api/internal/durablestreams"
	"github.com/chroniklog/chronik/api/internal/quota"
	"github.com/chroniklog/chronik/api/internal/read"
	"github.com/chroniklog/chronik/api/internal/replay"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/api/internal/write"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/schema"
	"github.com/chroniklog/chronik/server/secret"
)

// Deps is what the API is built from. Broker, Groups, Logger, Registry and Gatherer
// are required; the zero value of each other field means its default.
type Deps struct {
	Broker Broker
	Groups Groups
	// ReadOnly reports whether the cluster is a standby or is fenced. Connections and live streams are then short,
	// so that clients follow an address that moves to the other cluster. Optional.
	ReadOnly func() bool
	// Replaced reports whether the cluster has replaced this node, which lacks the metadata about that. Optional.
	Replaced func() bool
	// Takeovers returns the promotions of standbys that the cluster has passed through. Optional.
	Takeovers func() server.Takeovers
	// LatestRewind returns the time of the latest takeover, rewind or restore of any topic, or 0. Optional.
	LatestRewind func() int64
	// ClusterTime is the clock by which keys expire. The default is Now.
	ClusterTime func() time.Time
	// ClockOffsets returns how far the clock of each reachable node is ahead of the median. Optional.
	ClockOffsets func() map[int32]time.Duration
	// AwaitMetadata waits until this node knows all metadata that was committed before the call. Optional.
	AwaitMetadata func(context.Context) error
	// CheckSuccessStatus returns what to do if a node could not serve a signed URL with success_status. Nil: all can.
	CheckSuccessStatus func(context.Context) error
	// Transactions are those of the cluster. Nil: there are none.
	Transactions Transactions
	Logger       *slog.Logger
	Registry     prometheus.Registerer
	Gatherer     prometheus.Gatherer // what /metrics shows
	// Tracer creates the spans. Nil: tracing is off.
	Tracer trace.Tracer
	Now    func() time.Time
	Limits Limits
	// AllowedHosts are the host names (no port) that the Host header may
	// hold beside IP addresses and localhost; "*" allows every name.
	AllowedHosts []string
	// AllowedOrigins are the origins (scheme://host[:port]) of web pages that
	// may change things here, beside pages that this node serves itself.
	AllowedOrigins []string
	// Ready reports each readiness check; the node is ready when none fails.
	// Nil: always ready.
	Ready func() []Check
	// Version is shown by GET /v1/cluster.
	Version string
	// TraceURL is reported to clients as the cluster's trace_url; empty: none.
	TraceURL string
	// TracePolling also traces the polling of the console and the client libraries.
	TracePolling bool
	// Console serves the paths that it has, beside the API. Nil: none.
	Console Console
	// Security authenticates and authorizes clients. Nil: every client may do everything.
	Security Security
	// StoresAfterFailure disables a safeguard of uploads, to check that tests then fail.
	StoresAfterFailure bool
	// SplitOps leaves health and metrics to the handler of NewOps.
	SplitOps bool
	// LoadHistory returns recent samples of the nodes' counters, oldest first. Nil: the history is empty.
	LoadHistory func() []LoadSample
	// LagHistory calls add for each recent sample, oldest first, with the lag of the groups and topics that visible
	// accepts. The topic is empty if only the group matters. Nil: the history is empty.
	LagHistory func(visible func(group, topic string) bool, add func(at time.Time, lag int64, incomplete bool))
	// Queues are those of the cluster. Nil: there are none.
	Queues Queues
	// Mirrors are those of the cluster. Nil: there are none.
	Mirrors Mirrors
	// Schedules are those of the cluster. Nil: there are none.
	Schedules Schedules
	// PushPolicy checks the URLs of push queues. Nil: none is allowed.
	PushPolicy PushPolicy
	// Webhooks has the history of push queues, and sends test requests. Nil: there is neither.
	Webhooks Webhooks
	// Requests makes administrative requests safe to retry. Nil: they ignore Idempotency-Key.
	Requests RequestLog
	// Holders are the services, besides the broker, that can have the records of an erased key.
	Holders []ErasureHolders
	// StreamPeers passes the writes of Durable Streams to the leader. Nil: the node that receives a write executes it.
	StreamPeers StreamPeers
	// Schemas is the schema registry. Nil: there is none.
	Schemas *schema.Registry
	// CheckStore tests the object store from every node. Nil: there is no store.
	CheckStore func(context.Context) []StoreCheck
	// ContinuousBackup serves the status and the restore points. Nil: there is no store.
	ContinuousBackup ContinuousBackup
	// BackupKeys derives a backup's keys from the secret file, the current one first. Nil: there are none.
	BackupKeys func(backupID string) []secret.BackupKey
}

// Console serves pages.
type Console interface {
	http.Handler // of GET and HEAD
	Has(path string) bool
}

// Check is one condition of readiness. Err is nil while it holds.
type Check struct {
	Name string
	Err  error
}

// Server holds what the handlers share. Its only state is a cache of header values and the slots of searches.
type Server struct {
	readOnly     func() bool
	replaced     func() bool // optional
	takeovers    func() server.Takeovers
	latestRewind func() int64
	clusterTime  func() time.Time
	clockOffsets func() map[int32]time.Duration
	checkStatus  func(context.Context) error // may be nil
	broker       Broker
	writer       write.Writer
	replayer     *replay.Replayer
	groups       Groups
	transactions Transactions
	queues       Queues
	mirrors      Mirrors
	schedules    Schedules
	pushPolicy   PushPolicy
	webhooks     Webhooks
	holders      []ErasureHolders
	schemas      *schema.Registry
	logger       *slog.Logger
	now          func() time.Time
	limits       Limits
	tracer       trace.Tracer // nil: tracing is off
	ready        func() []Check
	loadHistory  func() []LoadSample
	lagHistory   func(func(group, topic string) bool, func(time.Time, int64, bool))
	checkStore   func(context.Context) []StoreCheck
	backup       ContinuousBackup
	backupKeys   func(backupID string) []secret.BackupKey
	version      string
	traceURL     *string // nil: none
	gather       prometheus.Gatherer
	specTag      string
	hints        hints
	reads        *read.Engine
	decoded      *response.Memory // for large decoded records
	security     Security         // nil: authentication is not enabled
	authz        *authz.Authorizer
	ledger       *quota.Ledger           // nil: there are no quotas
	streams      *durablestreams.Adapter // nil: there are none
	ext          extensions
}

// errDraining is why a node that shuts down is not ready.
var errDraining = errors.New("the node is shutting down")

// New returns the handler of the HTTP address. It registers metrics, so it can be called only once for each
// registry. It panics if Deps is invalid.
func New(d Deps) http.Handler {
	return newServer(d).router(d)
}

func newServer(d Deps) *Server {
	now := d.Now
	if now == nil {
		now = time.Now
	}
	limits := d.Limits.withDefaults()
	topicExists := func(name string) bool {
		_, err := d.Broker.Topic(name)
		return err == nil
	}
	anonymousKey := func() []byte {
		if d.Groups == nil { // see NewLocal
			return nil
		}
		return d.Groups.Secret()
	}
	if d.ReadOnly == nil {
		d.ReadOnly = func() bool { return false }
	}
	if d.ClusterTime == nil {
		d.ClusterTime = now
	}
	if d.ClockOffsets == nil {
		d.ClockOffsets = func() map[int32]time.Duration { return nil }
	}
	if d.LatestRewind == nil {
		d.LatestRewind = func() int64 { return 0 }
	}
	if d.Takeovers == nil {
		d.Takeovers = func() server.Takeovers { return server.Takeovers{} }
	}
	copies, _ := d.Mirrors.(read.Mirrors) // the released interface cannot grow
	s := &Server{
		readOnly: d.ReadOnly, replaced: d.Replaced, takeovers: d.Takeovers, latestRewind: d.LatestRewind, checkStatus: d.CheckSuccessStatus,
		clusterTime: d.ClusterTime, clockOffsets: d.ClockOffsets,
		broker: d.Broker, groups: d.Groups, transactions: d.Transactions, logger: d.Logger, now: now, limits: limits, tracer: d.Tracer,
		writer:   write.Writer{Broker: write.Extend(d.Broker), Timeout: limits.AppendTimeout, Now: now, StoresAfterFailure: d.StoresAfterFailure},
		replayer: &replay.Replayer{Log: d.Requests, Timeout: limits.AppendTimeout, Now: now, Fail: writeError},
		reads: &read.Engine{
			Broker: read.Extend(d.Broker), Now: now, Tracer: d.Tracer, RestBytes: int(limits.MaxInFlightBytes / 4),
			Scans:  read.NewScanLimiter(limits.MaxScans, limits.ScanWait, limits.ScanTime),
			Merges: read.MergePool{Bytes: int(max(limits.MaxInFlightBytes, read.MinMergePoolBytes))}, Mirrors: copies,
			AwaitMetadata: d.AwaitMetadata,
		},
		ready: d.Ready, version: d.Version, traceURL: optional(d.TraceURL), gather: d.Gatherer, specTag: specTag(),
		security: d.Security, loadHistory: d.LoadHistory, lagHistory: d.LagHistory, queues: d.Queues, pushPolicy: d.PushPolicy, schemas: d.Schemas,
		authz: authz.New(d.Security, topicExists, anonymousKey, now), decoded: response.NewMemory(int(limits.MaxInFlightBytes / 2)),
		ledger: quota.NewLedger(d.Security), ext: extensionsOf(&d), checkStore: d.CheckStore, backupKeys: d.BackupKeys,
		backup: d.ContinuousBackup, mirrors: d.Mirrors, schedules: d.Schedules, webhooks: d.Webhooks, holders: d.Holders,
	}
	s.streams = s.newStreams(d.StreamPeers)
	return s
}

// newResponse returns a buffered writer with this node's write timeout.
func (s *Server) newResponse(w http.ResponseWriter, f response.Format) *response.Writer {
	return response.NewWriter(w, f, writeTimeout*s.limits.Heartbeat, s.now)
}

// writeTimeout is how long one write of a response may block before the connection is closed, in heartbeats.
const writeTimeout = 2
