// Package continuous keeps a backup of the cluster in its object store.
//
// Every node uploads the partitions that it leads (package uploader). The controller also creates
// restore points (scheduler.go), deletes what no point needs (sweep.go) and merges small objects (merge.go). It does all in one
// goroutine, and has leaders list their objects again after any deletion. So a new point does not
// refer to a deleted object. If a store executes a deletion late, a later sweep or the verification finds the gap.
//
// The controller also reads the backup back (verification.go). The nodes agree on the settings (settings.go), and prove
// that they share the store and that no copy of the cluster uses it (claims.go).
//
// A point also has the last records of deleted topics (retired.go), and a stopping cluster waits for one (stop.go).
//
// Between sweeps, the controller has erased records removed from the objects (erasure.go), and records the progress (erased.go).
//
// The package also connects tiered storage to the store: its reader, and the objects that a sweep keeps (tiering.go).
// A restored cluster can take over the objects of its predecessor (attach.go).
package continuous

import (
	"cmp"
	"context"
	"io"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/backup/remoteread"
	"github.com/chroniklog/chronik/server/internal/backup/storecheck"
	"github.com/chroniklog/chronik/server/internal/backup/topicrestore"
	"github.com/chroniklog/chronik/server/internal/backup/uploader"
	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/broker/restore"
	"github.com/chroniklog/chronik/server/internal/metadata/metalog"
	"github.com/chroniklog/chronik/server/internal/objects/logstore"
	"github.com/chroniklog/chronik/server/internal/objects/objstore"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
	"github.com/chroniklog/chronik/server/internal/route"
	"github.com/chroniklog/chronik/server/queue"
	"github.com/chroniklog/chronik/server/secret"
	"github.com/chroniklog/chronik/storage/plog"
)

// Options are required unless noted.
type Options struct {
	Node      server.NodeID
	ClusterID string
	Release   string
	Broker    *server.Broker
	Logs      *plog.Store
	Peers     route.Peers
	Checker   *storecheck.Checker
	Keys      func(backupID string) []secret.BackupKey
	Groups    topicrestore.Groups
	Queues    func() []*queue.Queue
	Logger    *slog.Logger
	Registry  prometheus.Registerer

	Store   *objstore.Store // nil if the node has none
	Staging string          // a local directory for the point that is being created
	// RestoreBytes is the memory for restores of topics, and ReadBytes that for reads of tiered storage.
	RestoreBytes, ReadBytes int64
	// SnapshotsThatFit returns how many partitions' snapshots may be in memory at once, up to most. Nil means most.
	SnapshotsThatFit func(most int) int

	ObjectBytes, Bandwidth, VerifyBandwidth int64
	UploadInterval, DefaultRetention        time.Duration
	Policy                                  Policy
	// StaleAfter is how long a point waits for an unavailable partition. Zero selects the default.
	StaleAfter time.Duration
	// SweepsPerMerge is 0 except in tests.
	SweepsPerMerge int
	// SweepIgnoresChains keeps only the last object of each log, to check that the model test notices.
	SweepIgnoresChains bool
	// MergeSkipsSource is merger.Merger.SkipsSource.
	MergeSkipsSource bool
	// RestoreSkipsPartitions is topicrestore.Options.SkipsPartitions.
	RestoreSkipsPartitions bool
	// VerifySkipsObjects is verifier.Verifier.SkipsObjects.
	VerifySkipsObjects bool
	// SkipsDeletedRecords uploads nothing of a deleted topic, to check that the model test notices.
	SkipsDeletedRecords bool
}

// Service runs on every node, also without a store, because any node serves any request.
type Service struct {
	o        Options
	meta     *metalog.Log
	replicas *hosted.Replicas
	restorer *restore.Restorer
	root     *objstore.Store // Options.Store with metrics
	indexes  *logstore.Indexes
	metrics  *metrics
	uploader *uploader.Uploader
	reader   *remoteread.Reader
	restores *topicrestore.Service
	created  time.Time

	settings     entry[settings]
	ownership    entry[ownership]
	verification entry[verification]
	neededClaim  atomic.Int64 // see requestClaim
	// awaitingRetired counts the stopping nodes whose last point lacks only deleted topics.
	awaitingRetired atomic.Int32

	ctx     context.Context
	cancel  context.CancelFunc
	wg      sync.WaitGroup
	started chan struct{}
	// closeReader is nil until Start.
	closeReader func()

	mu            sync.Mutex
	scheduler     *scheduler          // nil unless this node is the controller; see currentScheduler
	nextScheduler chan struct{}       // closed and replaced when a scheduler starts
	uploads       map[plog.ID]*upload // that a controller has requested
	probeErr      error
	ownedSince    time.Time // when this node first saw a new claim of its cluster in the store

	stopping        map[server.NodeID]stoppingNode
	offloads        map[*plog.Log]*offload
	offloadFailedAt time.Time
}

// New returns a Service whose requests wait for Start. It must precede the start of the broker.
func New(o Options) *Service {
	s := &Service{o: o, created: time.Now(), started: make(chan struct{}), nextScheduler: make(chan struct{}), uploads: map[plog.ID]*upload{}}
	restores := topicrestore.Options{
		Points: s, Groups: o.Groups, Queues: o.Queues, Logger: o.Logger, Now: s.now,
		Memory: o.RestoreBytes, Bandwidth: o.Bandwidth, SkipsPartitions: o.RestoreSkipsPartitions,
	}
	s.meta, s.replicas, s.restorer = o.Broker.Internals()
	s.stopping, s.offloads = map[server.NodeID]stoppingNode{}, map[*plog.Log]*offload{}
	o.Broker.RetireTopics(s)
	s.settings = entry[settings]{s.meta, "settings"}
	s.ownership = entry[ownership]{s.meta, "ownership"}
	s.verification = entry[verification]{s.meta, "verification"}
	restores.Meta, restores.Restorer = s.meta, s.restorer
	s.restores = topicrestore.New(restores)
	s.ctx, s.cancel = context.WithCancel(context.Background())
	if o.Store != nil {
		s.metrics, s.indexes = newMetrics(), logstore.NewIndexes()
		s.root = o.Store.Metered(s.metrics.observe, o.Bandwidth)
		s.reader = remoteread.New(remoteread.Options{
			Store: readerStore{s.directory}, Indexes: s.indexes, Memory: o.ReadBytes, Logger: o.Logger, Failed: s.metrics.readFailed, Erased: s.erasedTo,
			Check: func(ctx context.Context) error {
				return cmp.Or(s.checkStore(), restorepoint.CheckFormat(ctx, s.directory().Store))
			},
		})
		s.replicas.UseRemote(s.reader)
		s.restorer.Tierer = s
		o.Broker.RepairFrom(s)
	}
	return s
}

// readerStore follows the cluster to a directory that it takes over.
type readerStore struct{ directory func() restorepoint.Directory }

func (r readerStore) String() string { return r.directory().String() }

func (r readerStore) List(ctx context.Context, prefix, after string, limit int) ([]objstore.Object, error) {
	return r.directory().List(ctx, prefix, after, limit)
}

func (r readerStore) GetRange(ctx context.Context, key string, offset, length int64) (io.ReadCloser, error) {
	return r.directory().GetRange(ctx, key, offset, length)
}

// Start needs a started broker. It does not wait for the store.
func (s *Service) Start() {
	defer close(s.started)
	s.o.Registry.MustRegister(newProblemCollector(s))
	s.wg.Go(s.publishFlags)
	s.wg.Go(s.limitRetired)
	if s.o.Store == nil {
		return
	}
	s.uploader = uploader.New(uploader.Options{
		Directory: s.directory, Replicas: s.replicas, Logs: s.o.Logs, Logger: s.o.Logger, ObjectBytes: s.o.ObjectBytes, Interval: s.o.UploadInterval,
		Check: s.check, Indexes: s.indexes, MayPack: s.mayPack, Erased: s.erasedTo, OnlyTiered: func() bool { return s.policy().PointInterval == 0 },
	})
	s.metrics.register(s)
	s.wg.Go(func() { s.uploader.Run(s.ctx, s.bound) })
	ctx, cancel := context.WithCancel(context.Background())
	var reads sync.WaitGroup
	reads.Go(func() { s.reader.Run(ctx) })
	s.closeReader = func() { cancel(); awaitStopped(&reads) }
	s.wg.Go(func() {
		_ = os.RemoveAll(s.o.Staging) // left by a crash; the next point reports a failure
		s.meta.RunAsController(s.ctx, s.control, nil)
	})
	s.wg.Go(s.probe)
	s.wg.Go(func() { retry.Every(s.ctx, time.Minute, s.forgetOffloads) })
}

// closeTimeout ends the wait for a file system that hangs.
const closeTimeout = 3 * time.Second

// Close abandons the running uploads and restore point.
func (s *Service) Close() {
	s.locked(s.cancel)
	awaitStopped(&s.wg)
}

func awaitStopped(wg *sync.WaitGroup) {
	stopped := make(chan struct{})
	go func() { wg.Wait(); close(stopped) }()
	select {
	case <-stopped:
	case <-time.After(closeTimeout):
	}
}

// CloseReader ends the reads of tiered records. They outlast Close, because a stopping node still serves clients.
func (s *Service) CloseReader() {
	if s != nil && s.closeReader != nil {
		s.closeReader()
	}
}

// now is for stamping events: it does not follow a wall clock that is set back.
func (s *Service) now() time.Time {
	_, latest := s.o.Logs.Times()
	return time.UnixMilli(latest).UTC()
}
