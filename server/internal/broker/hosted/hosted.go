// Package hosted keeps a node's cache of topics in step with the metadata log, and runs the
// replicas that the node hosts: it opens them, gives them their roles, proposes their ISR
// changes, compares their logs after a restart, and removes them.
//
// The raft loop changes the metadata image and must never block. It only reports which
// topics changed (Applied). One goroutine, the reconciler, reads those topics from the image
// and updates the Cache that serves requests. A change made through this node returns once the
// cache reflects it.
//
// An unused partition costs about 200 bytes: the first request that needs its log and replica
// opens them. Metadata changes reach an open replica immediately. Deleting a topic closes its
// replicas and removes their logs, once the backup does not need them (retired.go).
package hosted

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/broker/nodes"
	"github.com/chroniklog/chronik/server/internal/broker/topicmeta"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/keyindex"
	"github.com/chroniklog/chronik/server/internal/metadata/metalog"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/server/replication"
	"github.com/chroniklog/chronik/server/telemetry"
	"github.com/chroniklog/chronik/storage/plog"
)

// Replicas are the replicas on a node. Only Cache, Applied and Corrupt work before Start.
type Replicas struct {
	o          *domain.Options
	meta       *metalog.Log
	nodes      *nodes.Set
	topicMeta  *topicmeta.Store
	leadership forward.Leadership // this node's handler for requests from other nodes
	store      *plog.Store
	remote     replica.RemoteReader // nil without an object store
	cache      *Cache
	readOnly   atomic.Bool
	takeovers  atomic.Pointer[domain.Takeovers]
	rewound    atomic.Int64 // see LatestRewind

	keys       *keyindex.Set
	builders   *replica.Builders
	arrivals   replica.Arrivals
	replicates *telemetry.Replicates
	pace       *replication.Pace // shared by all replication to the targets of reassignments

	ctx context.Context // stops the background goroutines
	wg  sync.WaitGroup

	// olderTopics are those that existed when this process learned that all nodes write manifests, or nil before.
	// Only the reconciler uses it.
	olderTopics map[domain.TopicID]struct{}

	pending   pendingChanges
	roles     partitionQueue
	isr       partitionQueue
	checks    partitionQueue // of logs that predate this process
	removals  removalQueue
	retired   sync.Map // the ids of deleted topics whose replicas are closed, and whose logs are kept
	keyed     sync.Map // the ids of the topics that keyLoop must look at
	redirects redirects
	scans     scanCache
	tiered    tieredSet
	// remoteMu ensures that a replica that serves requests gets each range, and before its log does.
	remoteMu sync.Mutex

	compared   atomic.Bool                                  // see LogsCompared
	recovering atomic.Int64                                 // partitions that recoverPartitions has yet to open
	previous   atomic.Pointer[meta.ID]                      // the incarnation that this process's registration replaced
	waiting    atomic.Pointer[map[plog.ID]waitingPartition] // see WaitingFor
	evictions  atomic.Pointer[partition.Evictions]          // nil: none so far
}

// New returns Replicas with an empty cache. Their background work stops when ctx is canceled.
func New(ctx context.Context, o *domain.Options, log *metalog.Log, ns *nodes.Set, m *topicmeta.Store, local forward.Leadership) *Replicas {
	return &Replicas{
		o: o, meta: log, nodes: ns, topicMeta: m, leadership: local, cache: newCache(), ctx: ctx,
		builders: new(replica.Builders), replicates: telemetry.NewReplicates(o.Tracer), pace: replication.NewPace(o.Now),
		keys:    cmp.Or(o.Keys, keyindex.NewSet(keyindex.Options{})),
		pending: newPendingChanges(), removals: removalQueue{wake: make(chan struct{}, 1)},
		roles: newPartitionQueue(), isr: newPartitionQueue(), checks: newPartitionQueue(),
		tiered: tieredSet{parts: map[*PartitionEntry]domain.TopicID{}, wake: make(chan struct{}, 1)},
	}
}

// Cache returns the node's cache of topics.
func (h *Replicas) Cache() *Cache { return h.cache }

// ReadOnly reports whether the cluster rejects changes. It takes no lock.
func (h *Replicas) ReadOnly() bool { return h.readOnly.Load() }

// Takeovers returns the promotions of the cluster, without their ends. It must follow Start.
func (h *Replicas) Takeovers() domain.Takeovers { return *h.takeovers.Load() }

// UseStore sets the store of the logs. It must precede Start and the node's registration.
func (h *Replicas) UseStore(store *plog.Store) { h.store = store }

// Start fills the cache, matches the logs on disk with it, and starts the background work. The
// metadata must have caught up, and include this process's registration.
func (h *Replicas) Start(ctx context.Context) error {
	h.keys.RemoveOthers(h.store.IDs())
	h.reconcileAll()
	if err := h.reconcileLogs(ctx); err != nil {
		return err
	}
	h.trustCleanShutdown()
	h.recoverPartitions()
	h.wg.Go(h.reconciler)
	h.wg.Go(h.roleLoop)
	h.wg.Go(h.isrLoop)
	h.wg.Go(h.watchEvictions)
	h.compared.Store(h.checks.empty())
	h.wg.Go(h.checkLogs)
	h.wg.Go(h.resumeCleanup)
	if b := h.o.Idempotency; b != nil {
		h.wg.Go(func() { b.Run(h.ctx) })
	}
	h.wg.Go(func() { h.keys.Run(h.ctx) })
	h.wg.Go(h.keyLoop)
	h.wg.Go(h.removalLoop)
	h.wg.Go(h.recallLoop)
	h.wg.Go(h.publishLoop)
	return nil
}

// Close waits for the background work and closes every replica. The context that was passed
// to New must have been canceled.
func (h *Replicas) Close(ctx context.Context) error {
	h.wg.Wait()
	err := h.closeReplicas(ctx)
	h.recordShutdown()
	h.replicates.Wait()
	return err
}
