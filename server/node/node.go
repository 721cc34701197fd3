// Package node assembles one process: data directory, logs, metadata, broker and
// listeners.
//
// # Startup
//
// The node locks and identifies the data directory (datadir.go), and opens the
// partition logs and the metadata log concurrently. The broker then registers the
// process and takes over its partitions. Until then, the HTTP listeners serve only
// health checks (api.Starting) and make other requests wait, and Kafka connections
// wait in the kernel's accept queue. The log line "ready" lists the addresses.
//
// # Shutdown
//
// Shutdown turns readiness off and closes streams. The listeners finish their
// requests and close, replicas and logs are synced, and then the metadata log and the
// directory are closed. A second signal, or an error that leaves the state of the
// disk or the metadata unknown (Fatal), exits the process immediately. No
// acknowledged record is lost in either case.
package node

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chroniklog/chronik/api"
	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/cluster"
	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/controller"
	"github.com/chroniklog/chronik/server/coordinator"
	"github.com/chroniklog/chronik/server/internal/clustertime"
	"github.com/chroniklog/chronik/server/internal/mirror"
	"github.com/chroniklog/chronik/server/internal/schedule"
	"github.com/chroniklog/chronik/server/node/internal/laghistory"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/server/schema"
	"github.com/chroniklog/chronik/server/telemetry"
	"github.com/chroniklog/chronik/server/transactions"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/vfs"
)

// Options are what a command or a test gives a node beside its configuration.
// Zero fields take what is right for a process.
type Options struct {
	Version string
	Logger  *slog.Logger
	Now     func() time.Time
	// FS is under the data directory, but for the metadata log, which is always
	// on the machine's.
	FS vfs.FS
	// MetadataFS is raft.Options.FS. It must wrap the machine's file system. For tests
	// of disk faults.
	MetadataFS vfs.FS
	// Fatal is called, once, when the node can't go on: its disk or its
	// metadata can't be trusted any more. It must end the process without
	// answering anything; a test may drop the node instead.
	Fatal func(error)
	// DialPeer connects to other nodes; nil: TCP. For tests of broken networks.
	DialPeer func(ctx context.Context, addr string) (net.Conn, error)
	// CompactEvery and CompactKeep are raft.Options'; 0: its defaults. For tests
	// of nodes that were away for longer than the metadata log reaches back.
	CompactEvery, CompactKeep uint64
	// NoSync turns syncing off, and Mutation other safeguards, for tests of the
	// tests.
	NoSync   bool
	Mutation server.Mutation
	// Tuning lowers internal limits and timers. For tests.
	Tuning Tuning
	// PeerTLS tells whether nodes dial each other by TLS, and whether they accept
	// nothing else; nil: what the cluster's state says. For tests.
	PeerTLS func() (prefer, demand bool)
	// FoundOpen has a new cluster with a secret file begin open, as one that gets the
	// file later is. For tests.
	FoundOpen bool
	// StallTime is how long one turn of a loop may take before the loop counts
	// as stuck; 0: a minute. For tests.
	StallTime time.Duration
	// API makes the handler of the HTTP address; nil: api.New. For tests that watch what
	// it asks for.
	API func(api.Deps) http.Handler
	// Reload has the secret file and certificates read again at once; nil: only time
	// does.
	Reload <-chan os.Signal
	// Ready is called by Run once the node serves; nil: not.
	Ready func(*Node)
}

// Tuning lowers internal limits and timers so that a short test exceeds them. Zero
// fields keep their defaults.
type Tuning struct {
	Broker server.Tuning
	// Controller changes the controller's default rules.
	Controller func(*controller.Rules)
	// Monotonic is that of plog.Options. Logs distrust a wall clock that jumps alone.
	Monotonic func() time.Duration
	// AbortMarkers is that of plog.Options.
	AbortMarkers int
	// DirectBytes is that of plog.Options.
	DirectBytes int64
	// IdempotencyBytes replaces the setting, and may be below its minimum.
	IdempotencyBytes int64
	// TransactionRequests is MaxRequests of transactions.Options.
	TransactionRequests int
	// AdminRequests is how many administrative requests with an Idempotency-Key are remembered.
	AdminRequests int
	// Tokens is MaxTokens of security.Options.
	Tokens int
	// MemTable is that of raft.Options.
	MemTable int64
	// QueueMutation disables safeguards of queues, to check that tests then fail.
	QueueMutation queue.Mutation
	// QueueMemoryBytes is MemoryBytes of queue.Options.
	QueueMemoryBytes int64
	// KeyIndexBytes is the memory of all key indexes.
	KeyIndexBytes int64
	// StaleAfter is how long a restore point waits for an unavailable partition.
	StaleAfter time.Duration
	// SweepsPerMerge is how often the cleanup of the object store merges objects. Zero selects the default.
	SweepsPerMerge int
	// SweepIgnoresChains deletes objects that restore points need, to check that tests then fail.
	SweepIgnoresChains bool
	// MergeSkipsSource loses records when objects are merged, to check that tests then fail.
	MergeSkipsSource bool
	// RestoreSkipsPartitions restores only a topic's first partition, for the same purpose.
	RestoreSkipsPartitions bool
	// VerifySkipsObjects makes the verification of the backup only list the log objects, for the same purpose.
	VerifySkipsObjects bool
	// SkipsDeletedRecords uploads nothing of a deleted topic, for the same purpose.
	SkipsDeletedRecords bool
	// GroupsSkipAddedPartitions applies a group's start to partitions that are newer than it, for the same purpose.
	GroupsSkipAddedPartitions bool
	// GroupUpgradeForgetsOwners is group.Config.UpgradeForgetsOwners, for the same purpose.
	GroupUpgradeForgetsOwners bool
	// MirrorInterval is the time between a mirror's synchronizations of metadata.
	MirrorInterval time.Duration
	// FenceLease is how long the fence of a lost standby lasts.
	FenceLease time.Duration
	// MirrorMutation disables safeguards of mirrors, to check that tests then fail.
	MirrorMutation mirror.Mutation
	// DialMirror connects to an allowed address of a mirror's source; nil: TCP.
	DialMirror func(context.Context, netip.AddrPort) (net.Conn, error)
	// ScheduleMutation disables safeguards of schedules, to check that tests then fail.
	ScheduleMutation schedule.Mutation
	// ScheduleClock is a clock for schedules alone; nil: that of the node.
	ScheduleClock func() time.Time
	// ClockMoved returns a channel that is closed when the test next moves the clock, which wakes the scheduler.
	ClockMoved func() <-chan struct{}
	// ScheduleStep is called at the steps "due", "intended" and "appended" of a scheduled run. It may block until ctx is done.
	ScheduleStep func(ctx context.Context, step string)
}

// Node is a running node.
type Node struct {
	cfg       config.Config
	o         Options
	log       *slog.Logger
	started   time.Time
	dir       *dataDir
	expected  string // cluster id, from --cluster-id
	tracing   *telemetry.Tracing
	registry  *prometheus.Registry
	metrics   *telemetry.Metrics
	store     *plog.Store
	dedup     *replica.Budget
	staging   sync.RWMutex // of plog.Options: the HTTP listeners, and what serves peers, hold it for reading
	raft      *raft.Node
	broker    *server.Broker
	peers     *peers
	clock     *clustertime.Clock
	secured   *secured
	accounts  atomic.Pointer[accounts]
	auditor   *auditor // nil without a secret file
	joined    atomic.Pointer[cluster.Cluster]
	metadata  atomic.Pointer[raft.Node] // raft, from when it is open
	entering  atomic.Pointer[raft.Node] // raft, from when the node looks for its cluster
	web, ops  *webServer
	kafka     *kafkaServer
	groups    *coordinator.Coordinator
	txns      *transactions.Coordinator
	front     *transactions.Front // of the transactions of all nodes
	queues    *queue.Service
	schemas   *schema.Registry
	push      pushDelivery
	objects   objectStorage
	mirrors   *mirror.Service
	schedules *schedule.Service
	services  []service
	progress  *progress
	history   *loadHistory
	lags      *laghistory.History
	ready     atomic.Bool
	fatal     atomic.Bool
	leaving   atomic.Bool // it serves, but not for long
	caughtUp  atomic.Bool // its replicas have been in sync since the start
}

// service is a feature with work on the controller. It starts after the broker, and closes before the node hands
// over its leadership. After a failed start of the node, Close is called without Start.
type service interface {
	Start()
	Close()
}

// Start opens everything and returns when the node is ready. ctx bounds the
// start only. When it fails, what was opened is closed again.
func Start(ctx context.Context, cfg config.Config, o Options) (*Node, error) {
	o.setDefaults()
	registry := telemetry.NewRegistry(o.Version)
	n := &Node{
		cfg: cfg.Fit(config.Unlimited), o: o, log: telemetry.WithCounts(o.Logger, registry), started: time.Now(),
		registry: registry, clock: clustertime.New(cfg.NodeID, o.Now),
	}
	if err := n.start(ctx); err != nil {
		ctx, cancel := context.WithTimeout(context.Background(), n.cfg.ShutdownTimeout)
		defer cancel()
		return nil, errors.Join(explainDataDir(err, cfg.DataDir), n.Abort(ctx))
	}
	return n, nil
}

func (o *Options) setDefaults() {
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	if o.Now == nil {
		o.Now = time.Now
	}
	o.FS = cmp.Or(o.FS, vfs.OS())
	if o.Fatal == nil {
		o.Fatal = func(error) {}
	}
}

func (n *Node) start(ctx context.Context) error {
	var err error
	if n.dir, err = openDataDir(n.o.FS, filepath.ToSlash(n.cfg.DataDir), n.cfg.NodeID, n.secretNames()...); err != nil {
		return err
	}
	if err := n.checkExpectedCluster(); err != nil {
		return err
	}
	n.metrics = telemetry.NewMetrics(n.registry)
	n.tracing, err = telemetry.NewTracing(ctx, telemetry.TracingOptions{
		Node: n.cfg.NodeID, Version: n.o.Version, Logger: n.log, Metrics: n.metrics,
	})
	if err != nil {
		return err
	}
	if err := n.openObjectStore(); err != nil {
		return err
	}
	if err := n.openSecret(); err != nil {
		return err
	}
	// The listeners are bound first, so that a taken port is known before
	// anything is written.
	if err := n.bind(); err != nil {
		return err
	}
	if err := n.open(ctx); err != nil {
		return err
	}
	if err := n.openPush(); err != nil {
		return err
	}
	n.registry.MustRegister(telemetry.NewStateCollector(n.state))
	n.warnOfFounding()
	n.warnOfInsecure()
	n.watchProgress()
	n.history = startLoadHistory(n.broker.Counters)
	n.lags = laghistory.Start(n.groupFront(), n.broker)
	n.ready.Store(true)
	n.serve()
	n.log.Info("ready", "http", n.loggedURL(), "kafka", n.KafkaAddr(), "node_id", n.cfg.NodeID, "cluster_id", n.dir.id.ClusterID,
		"data_dir", n.cfg.DataDir, "took", time.Since(n.started).Round(time.Millisecond).String())
	return nil
}

// open opens logs and metadata side by side, then starts the broker.
func (n *Node) open(ctx context.Context) error {
	incarnation, directory, err := n.incarnations()
	if err != nil {
		return err
	}
	n.dedup, err = n.openIdempotency()
	if err != nil {
		return err
	}
	n.broker = server.New(server.Options{
		Node: n.cfg.NodeID, Incarnation: incarnation, Directory: directory, Rack: n.cfg.RackName(),
		HTTP: n.web.entrances[0].told, Kafka: n.kafka.entrances[0].told, Peer: n.peerAddr(),
		Listeners: server.Listeners{
			HTTP: byName(n.web.entrances), Kafka: byName(n.kafka.entrances), TLS: n.tlsMode(), Bound: n.boundListeners(),
		},
		Now: n.o.Now, ClusterTime: n.clock.Now, Logger: n.log, Metrics: n.metrics, Tracer: n.tracing.Tracer(),
		Idempotency: n.dedup, Keys: n.newKeyIndexes(),
		AutoCreate: n.cfg.AutoCreateTopics, Partitions: n.cfg.DefaultPartitions,
		Replication: n.cfg.DefaultReplicationFactor, MinInsync: n.cfg.MinInsyncReplicas,
		MaxPartitions: n.cfg.MaxPartitions, MaxBatchRecords: n.cfg.MaxBatchRecords, MaxProducerBytes: int64(n.cfg.ClientStateBytes),
		MaxDecompressed: maxDecompressed, Mutation: n.o.Mutation, Audited: n.secured != nil, BeforeHandover: n.handOverQueues,
		OrphanAge: n.cfg.TransactionMaxTimeout + time.Minute, Tuning: n.o.Tuning.Broker, HasObjectStore: n.objects.store != nil,
	})
	stored := make(chan error, 1)
	go func() {
		defer n.took("logs", time.Now())
		stored <- n.openStore(ctx)
	}()
	begin := time.Now()
	err = n.openRaft(ctx)
	n.took("metadata", begin)
	if err := errors.Join(err, <-stored); err != nil {
		return err
	}
	defer n.took("broker", time.Now())
	n.entering.Store(n.raft)
	select {
	case <-n.raft.Ready():
	case err := <-n.raft.Refused():
		return err
	case <-ctx.Done():
		return errors.Join(fmt.Errorf("no controller was found in time: %w", context.Cause(ctx)), n.raft.Waiting())
	}
	// Before this process is announced: the directory may be another cluster's.
	if err := n.enterCluster(ctx); err != nil {
		return err
	}
	if err := n.openAccounts(); err != nil {
		return err
	}
	if err := n.join(); err != nil {
		return err
	}
	n.groups = n.newCoordinator()
	n.registry.MustRegister(coordinator.NewCollector(n.groups, n.broker))
	n.openTransactions()
	n.registerClientState()
	n.openSchemas()
	n.openQueues()
	n.openSchedules()
	n.openContinuousBackup()
	if err := n.openMirrors(); err != nil {
		return err
	}
	n.services = []service{n.objects.backup, n.mirrors, n.schedules}
	n.clock.Learn(ctx, n.clockPeers(), n.log) // before the node leads or serves anything
	n.keepClusterTime(n.peers.run(n.broker.Attach(n.raft, n.store), n.peerServices()))
	if err := n.broker.Start(ctx, n.raft, n.store); err != nil {
		return err
	}
	if n.auditor != nil {
		n.auditor.run()
	}
	for _, s := range n.services {
		s.Start()
	}
	return nil
}

// took logs how long a part of the start lasted.
func (n *Node) took(part string, begin time.Time) {
	n.log.Debug("opened", "part", part, "took", time.Since(begin).String())
}

// incarnations are the random ids of this process and of its data directory.
func (n *Node) incarnations() (process, directory [16]byte, err error) {
	raw, err := hex.DecodeString(n.dir.id.Incarnation)
	if err != nil || len(raw) != len(directory) {
		return process, directory, fmt.Errorf("%w: %s has incarnation %q", ErrDataDir, metaName, n.dir.id.Incarnation)
	}
	_, _ = rand.Read(process[:]) // never fails (crypto/rand since Go 1.24)
	return process, [16]byte(raw), nil
}

// Broker is the node's broker.
func (n *Node) Broker() *server.Broker { return n.broker }

// Maintain runs retention and compaction once, without waiting for their interval. For tests.
func (n *Node) Maintain(ctx context.Context) error { return n.store.Maintain(ctx) }

// MetadataStatus is this node's view of the metadata log.
func (n *Node) MetadataStatus() raft.Status { return n.raft.Status() }

// Transactions takes requests about any transaction of the cluster.
func (n *Node) Transactions() *transactions.Front { return n.front }

// ServedTransactions are those that its Kafka clients ask this node for.
func (n *Node) ServedTransactions() transactions.Served {
	return transactions.Served{Coordinator: n.txns, Front: n.front, Partitions: n.broker.LedLogs()}
}

// URL is the base of the HTTP API as it was bound.
func (n *Node) URL() string { return "http://" + n.web.addr() }

// OpsURL is the base of health and metrics: URL unless --ops moved them.
func (n *Node) OpsURL() string {
	if n.ops == nil {
		return n.URL()
	}
	return "http://" + n.ops.addr()
}

// Registry holds the node's metrics.
func (n *Node) Registry() *prometheus.Registry { return n.registry }

// advertised is what others are told: what was configured, else the address
// that is listened on, which Validate has kept to loopback or explicit hosts.
func advertised(configured, bound string) string {
	if configured != "" {
		return configured
	}
	if everyAddress(bound) {
		_, port, _ := net.SplitHostPort(bound)
		return net.JoinHostPort("127.0.0.1", port)
	}
	return bound
}

// everyAddress tells whether a listener's address is all of the machine's.
func everyAddress(bound string) bool {
	host, _, err := net.SplitHostPort(bound)
	ip := net.ParseIP(host)
	return err == nil && (host == "" || ip != nil && ip.IsUnspecified())
}
