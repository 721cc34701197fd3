package server

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/server/replication"
	"github.com/chroniklog/chronik/server/telemetry"
	"github.com/chroniklog/chronik/storage/plog"
)

// Metadata is the broker's view of the metadata log; *raft.Node implements it.
type Metadata interface {
	// Propose waits until the command is applied, here or at the controller.
	Propose(ctx context.Context, cmd meta.Command) (meta.Result, error)
	// Await waits until what was applied at index is applied here.
	Await(ctx context.Context, index uint64) error
	// View reads the image under its read lock.
	View(func(*meta.Image))
	Status() raft.Status
	// Quorum asks the controller how far the members have come.
	Quorum(ctx context.Context) (raft.Quorum, error)
	// Ready is closed once a leader is known and the image has caught up.
	Ready() <-chan struct{}
	Members
}

// Broker is one node's view of the cluster and its own partitions. Its methods
// may be called concurrently once Start has returned.
type Broker struct {
	o          Options
	meta       Metadata
	store      *plog.Store
	peers      Peers // nil: a single node
	local      *Local
	epoch      atomic.Uint64
	roles      partitionQueue
	isr        partitionQueue
	checks     partitionQueue // of logs that predate this process
	compared   atomic.Bool    // see LogsCompared
	cache      *metadataCache
	appends    *telemetry.Appends
	replicates *telemetry.Replicates
	counters   counters
	pids       pidBlock
	pending    pendingChanges
	scans      scanCache
	redirects  redirects
	queues     QueueEntries
	schemas    SchemaEntries

	sharedBytes atomic.Int64 // in all sharedReads

	previous atomic.Pointer[meta.ID]                      // the incarnation that this process's registration replaced
	waiting  atomic.Pointer[map[plog.ID]waitingPartition] // see WaitingFor

	// addresses of the nodes' APIs.
	addresses addressCache

	ctx      context.Context // ends with Close
	cancel   context.CancelFunc
	wg       sync.WaitGroup  // the background goroutines
	drained  context.Context // ends with Drain
	drain    context.CancelFunc
	draining <-chan struct{}
	removals removalQueue
	deleted  recentDeletions
	// nodeConfigs is nil until the metadata was read.
	nodeConfigs atomic.Pointer[nodeConfigs]
	replaced    chan struct{}          // this node's registration may be another process's
	rackDue     chan struct{}          // wakes rackLoop
	spreadDue   chan struct{}          // wakes spreadLoop
	originsDue  chan struct{}          // wakes originReviewer
	nodeChanges atomic.Uint64          // registrations, fencings and removals so far
	mixedAt     atomic.Pointer[uint64] // nodeChanges when awaitAllowed last timed out
	admission   admissionQueue
	orphans     orphanChecks
	builders    *replica.Builders
	recovering  atomic.Int64 // partitions that recoverPartitions has yet to open
}

// counters are the metrics of the append path, resolved once.
type counters struct {
	records, recordBytes, batchRecords, batchBytes prometheus.Counter
}

// New makes a broker that serves nothing yet.
func New(o Options) *Broker {
	ctx, cancel := context.WithCancel(context.Background())
	drained, drain := context.WithCancel(context.Background())
	if o.OrphanAge <= 0 {
		o.OrphanAge = 16 * time.Minute
	}
	if o.Tuning.OrphanInterval <= 0 {
		o.Tuning.OrphanInterval = orphanInterval
	}
	m := o.Metrics
	b := &Broker{
		o: o, cache: newMetadataCache(), appends: telemetry.NewAppends(o.Tracer, m.Traced),
		replicates: telemetry.NewReplicates(o.Tracer), ctx: ctx, cancel: cancel,
		counters: counters{
			records: m.Records.WithLabelValues("record"), recordBytes: m.Bytes.WithLabelValues("record"),
			batchRecords: m.Records.WithLabelValues("batch"), batchBytes: m.Bytes.WithLabelValues("batch"),
		},
		drained: drained, drain: drain, draining: drained.Done(),
		roles: newPartitionQueue(), isr: newPartitionQueue(), checks: newPartitionQueue(),
		pending: newPendingChanges(), removals: newRemovalQueue(),
		builders: new(replica.Builders), replaced: make(chan struct{}, 1), originsDue: make(chan struct{}, 1),
		deleted: recentDeletions{at: map[string]time.Time{}}, rackDue: make(chan struct{}, 1), spreadDue: make(chan struct{}, 1),
	}
	b.queues.b, b.schemas.b = b, b
	b.local = &Local{b: b, pace: replication.NewPace(o.Now)}
	return b
}

// Start waits until the metadata has caught up, registers this process (which
// gives every partition that the node led a new epoch, so that nothing of the
// last process's unsynced tail is continued), and begins to serve.
func (b *Broker) Start(ctx context.Context, m Metadata, store *plog.Store) error {
	b.meta, b.store = m, store
	select {
	case <-m.Ready():
	case <-ctx.Done():
		return fmt.Errorf("start broker: %w: %w", ErrUnavailable, context.Cause(ctx))
	}
	if err := b.register(ctx); err != nil {
		return fmt.Errorf("start broker: %w", err)
	}
	b.reconcileAll()
	if err := b.reconcileLogs(ctx); err != nil {
		return fmt.Errorf("start broker: %w", err)
	}
	b.trustCleanShutdown()
	b.recoverPartitions()
	b.queues.start()
	b.schemas.start()
	b.wg.Go(b.reconciler)
	b.wg.Go(b.roleLoop)
	b.wg.Go(b.isrLoop)
	b.compared.Store(b.checks.empty())
	b.wg.Go(b.checkLogs)
	b.wg.Go(b.resumeCleanup)
	b.wg.Go(b.removalLoop)
	b.wg.Go(b.orphanLoop)
	b.wg.Go(b.originReviewer)
	b.wg.Go(b.registrationLoop)
	b.wg.Go(b.rackLoop)
	b.wg.Go(b.recallLoop)
	b.wg.Go(b.spreadLoop)
	b.checkRegistration() // since the registration, too
	return nil
}

// Drain begins the shutdown: Draining is closed, waiting reads return, streams
// end. Requests are still served.
func (b *Broker) Drain() { b.drain() }

// Draining is closed when the node begins to shut down: streams must end with
// an "end" event so that their clients go elsewhere.
func (b *Broker) Draining() <-chan struct{} { return b.draining }

// Close ends the background work and closes every replica: what was accepted
// is synced, what can't be answered any more fails. The store and the metadata
// log stay open. When ctx ends first the rest is abandoned, which loses
// nothing that was acknowledged.
func (b *Broker) Close(ctx context.Context) error {
	b.Drain()
	b.cancel()
	b.wg.Wait()
	err := b.closeReplicas(ctx)
	b.recordShutdown()
	b.appends.Wait()
	b.replicates.Wait()
	return err
}

// signal sends on a buffered wake-up channel, unless a wake-up is already pending.
func signal(ch chan<- struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}
