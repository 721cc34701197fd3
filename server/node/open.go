package node

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"path"
	"sync"
	"time"

	"github.com/google/uuid"

	"github.com/chroniklog/chronik/api"
	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/metadata/requestlog"
	"github.com/chroniklog/chronik/server/telemetry"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/web"
)

// maxDecompressed bounds one batch after decompression, whatever its codec
// promises.
const maxDecompressed = 256 << 20

// The disk's space that stays free of records: a share of it, but enough for
// the metadata log to go on in, which needs some for deletions to make room.
const (
	reserveShare = 20 // a 20th, 5 %
	leastReserve = 96 << 20
	mostReserve  = 1 << 30
)

// openStore opens the logs.
func (n *Node) openStore(ctx context.Context) error {
	_, total, err := n.o.FS.Free(n.dir.path)
	if err != nil {
		return fmt.Errorf("read the free disk space: %w", err)
	}
	reserve := min(max(total/reserveShare, leastReserve), mostReserve) // appends are rejected below this much free space
	n.store, err = plog.Open(ctx, plog.Options{
		FS: n.o.FS, Dir: path.Join(n.dir.path, logsDir), Logger: n.log.With("part", "store"), Now: n.o.Now,
		CommitDepth: n.cfg.CommitDepth, JournalFileBytes: int64(n.cfg.JournalBytes), MaxUnwritten: int64(n.cfg.MaxUnwrittenBytes),
		TailBytes: int64(n.cfg.TailCacheBytes), MaxOpenFiles: n.cfg.MaxOpenFiles, ReserveBytes: reserve,
		CompactionMemory: int64(n.cfg.CompactionBytes), MaintenanceInterval: n.cfg.RetentionCheckInterval,
		OnCorrupt: n.broker.Damaged,
		Fatal:     n.fail, Metrics: n.metrics.Store(), NoSync: n.o.NoSync, Staging: &n.staging,
		Monotonic: n.o.Tuning.Monotonic, AbortMarkers: n.o.Tuning.AbortMarkers, DirectBytes: n.o.Tuning.DirectBytes,
	})
	if err != nil {
		return fmt.Errorf("open logs: %w", err)
	}
	return nil
}

// enterCluster gives a new cluster its identity and binds the data directory
// to it.
func (n *Node) enterCluster(ctx context.Context) error {
	if n.expected != "" {
		if err := n.confirmExpectedCluster(ctx); err != nil {
			return err
		}
	}
	id := n.clusterID()
	if id == "" {
		if err := n.foundSecured(ctx); err != nil {
			return err
		}
		var secret [32]byte
		_, _ = rand.Read(secret[:]) // never fails (crypto/rand since Go 1.24)
		cmd := &meta.SetClusterInfo{ID: uuid.NewString(), Secret: secret[:]}
		res, err := n.raft.Propose(ctx, cmd)
		if err == nil {
			err = res.Err()
		}
		// A conflict means that another node was faster.
		if err == nil || errors.Is(err, meta.ErrConflict) {
			err = n.raft.Await(ctx, res.Index)
		}
		if err != nil {
			return fmt.Errorf("name the cluster: %w", err)
		}
		id = n.clusterID()
	}
	return n.dir.enter(id)
}

func (n *Node) clusterID() (id string) {
	n.raft.View(func(img *meta.Image) { id = img.ClusterID() })
	return id
}

// bind takes the addresses of the listeners.
func (n *Node) bind() error {
	conns := newConnCounter(n.cfg.MaxConnections, n.registry)
	list, err := n.cfg.HTTPListeners()
	if err != nil {
		return err
	}
	if n.web, err = bindWebs("http", list, conns, n.secured, n.log); err != nil {
		return err
	}
	if err := n.bindSchemaRegistry(conns); err != nil {
		return err
	}
	n.web.staging = n.staging.RLocker()
	if n.secured != nil {
		n.web.plain = n.plain
	}
	if err := n.bindKafka(conns); err != nil {
		return err
	}
	if err := n.bindPeers(); err != nil {
		return err
	}
	if n.cfg.Ops != "" {
		if n.ops, err = bindWeb("ops", n.cfg.Ops, newOpsConnCounter(), n.secured, n.log); err != nil {
			return err
		}
		n.ops.serve(n.waitsFor)
	}
	n.web.serve(n.waitsFor)
	n.web.local = &localAPI{n: n, clusterID: n.dir.id.ClusterID}
	n.web.starting.ServeLocal(n.web.local.handler)
	n.watchSecret()
	return nil
}

// waitsFor is why the node is not ready yet.
func (n *Node) waitsFor() error {
	if r := n.entering.Load(); r != nil {
		if err := r.Waiting(); err != nil {
			return fmt.Errorf("no controller was found yet: %w", err)
		}
		return errNoController
	}
	return errOpening
}

// console is shared by the nodes of a test process, because web.New hashes every file.
var console = sync.OnceValue(web.New)

// serve hands requests to the API.
func (n *Node) serve() {
	var accounts api.Security // nil without a secret file: there can be no users
	if n.secured != nil {
		accounts = n.Security()
		if n.cfg.Insecure {
			accounts = insecureSecurity{n.Security()}
		}
	}
	metadata, replicas, _ := n.broker.Internals()
	deps := api.Deps{
		Broker: n.broker, Groups: n.groupFront(), Transactions: n.front, Logger: n.log, Registry: n.registry, Gatherer: n.registry,
		Security: accounts, Tracer: n.tracing.Tracer(), Now: n.o.Now, AllowedHosts: n.allowedHosts(),
		AllowedOrigins: n.cfg.AllowedOrigins, Ready: n.checks, Replaced: n.peers.cluster.KnownFenced, LoadHistory: n.history.list,
		Version: n.o.Version, SplitOps: n.ops != nil, TraceURL: n.cfg.TraceURL, TracePolling: n.cfg.TracePolling, Console: console(),
		Queues: n.queues, PushPolicy: n.push.policy, Schemas: n.schemas, CheckStore: n.checkObjectStore, BackupKeys: n.backupKeys,
		ContinuousBackup: n.objects.backup, Mirrors: n.mirrors, Schedules: n.schedules, Webhooks: n.push.service.Load(),
		Requests: requestlog.New(metadata, n.o.Now, n.log, n.o.Tuning.AdminRequests), ReadOnly: replicas.ReadOnly, Takeovers: replicas.Takeovers,
		LatestRewind: replicas.LatestRewind, ClusterTime: n.clock.Now, ClockOffsets: n.clock.Differences,
		Holders: []api.ErasureHolders{n.queues, n.mirrors, n.objects.backup}, LagHistory: n.lags.Totals, StreamPeers: &n.peers.streams,
		AwaitMetadata: func(ctx context.Context) error {
			return cmp.Or(metadata.AwaitCommitted(ctx), metadata.AwaitApplied(ctx))
		},
		CheckSuccessStatus: func(ctx context.Context) error {
			return metadata.RequireFormat(ctx, format.SuccessStatus, errors.New("nodes of an older release would reject the URL"))
		},
		Limits: api.Limits{
			MaxRecordBytes: int64(n.cfg.MaxRecordBytes), MaxBatchBytes: int64(n.cfg.MaxBatchBytes),
			MaxBatchRecords: n.cfg.MaxBatchRecords, MaxInFlightBytes: int64(n.cfg.MaxInFlightBytes),
			BodyTimeout: n.cfg.BodyTimeout, LinesTimeout: n.cfg.LinesTimeout,
		},
	}
	handler := api.New
	if n.o.API != nil {
		handler = n.o.API
	}
	n.web.store.Store(n.store)
	n.web.starting.Ready(handler(deps))
	n.web.local.close()
	n.serveKafka()
	if n.ops != nil {
		n.ops.starting.Ready(api.NewOps(deps))
	}
}

// allowedHosts are the names in Host headers that mean this node: those that
// were configured and those it listens on or is advertised under.
func (n *Node) allowedHosts() []string {
	hosts := append([]string(nil), n.cfg.AllowedHosts...)
	listeners, _ := n.cfg.HTTPListeners() // bind has judged them
	addresses := []string{n.cfg.Ops, n.cfg.SchemaRegistry}
	for _, l := range listeners {
		addresses = append(addresses, l.Listen, l.Advertise)
	}
	for _, addr := range addresses {
		if host, _, err := net.SplitHostPort(addr); err == nil && host != "" {
			hosts = append(hosts, host)
		}
	}
	return hosts
}

var (
	errNotServing    = errors.New("the node is still starting")
	errLeaving       = errors.New("the node is shutting down")
	errOpening       = errors.New("logs and metadata are being opened")
	errNoController  = errors.New("no controller is known")
	errDiskFull      = errors.New("the disk is full: writes are rejected, reads still work")
	errStuck         = errors.New("a loop is stuck")
	errUnrecoverable = errors.New("the node has failed and is stopping")
)

// metadataStallLimit leaves time for one command on disks whose syncs take seconds.
const metadataStallLimit = 20 * time.Second

// checks are the node's readiness, by name.
func (n *Node) checks() []api.Check {
	list := []api.Check{{Name: "started"}, {Name: "metadata"}, {Name: "disk"}, {Name: "progress"}, {Name: "replicas"}, {Name: "peers"}}
	if !n.ready.Load() {
		list[0].Err = errNotServing
	}
	if n.leaving.Load() {
		list[0].Err = errLeaving
	}
	if n.fatal.Load() {
		list[0].Err = errUnrecoverable
	}
	if n.raft.Status().Leader == 0 {
		list[1].Err = errNoController
		if err := n.raft.Waiting(); err != nil {
			list[1].Err = fmt.Errorf("%w: %w", errNoController, err)
		}
	} else if stalled := n.raft.StalledFor(); stalled >= metadataStallLimit {
		list[1].Err = fmt.Errorf("the metadata log has made no progress for %v: check the disks of the voters", stalled.Round(time.Second))
	}
	if n.store.DiskFull() {
		list[2].Err = errDiskFull
	}
	list[3].Err = n.progress.err()
	list[4].Err = n.catchUp()
	list[5].Err = n.peers.cluster.Disconnected()
	return list
}

// state is what a scrape reads.
func (n *Node) state() telemetry.State {
	s := n.broker.State()
	s.Ready, s.Uptime = n.ready.Load() && !n.fatal.Load(), time.Since(n.started)
	s.RaftStalled = n.raft.StalledFor()
	s.PeerConnections = n.peers.endpoint.Accepted()
	return s
}
