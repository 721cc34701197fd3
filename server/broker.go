package server

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"golang.org/x/sync/singleflight"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/internal/broker/clusteradmin"
	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/broker/nodes"
	"github.com/chroniklog/chronik/server/internal/broker/producerids"
	"github.com/chroniklog/chronik/server/internal/broker/repair"
	"github.com/chroniklog/chronik/server/internal/broker/restore"
	"github.com/chroniklog/chronik/server/internal/broker/spreader"
	"github.com/chroniklog/chronik/server/internal/broker/topicadmin"
	"github.com/chroniklog/chronik/server/internal/broker/topicmeta"
	"github.com/chroniklog/chronik/server/internal/metadata/entries"
	"github.com/chroniklog/chronik/server/internal/metadata/metalog"
	"github.com/chroniklog/chronik/server/telemetry"
	"github.com/chroniklog/chronik/storage/plog"
)

// Broker is one node's view of the cluster and its own partitions. It implements the data path,
// and delegates the rest (admin.go). Its methods may be called concurrently once Start has returned.
type Broker struct {
	o     Options
	store *plog.Store
	local *Local

	meta      *metalog.Log
	nodes     *nodes.Set
	topicMeta *topicmeta.Store
	replicas  *hosted.Replicas
	cache     *hosted.Cache
	producers *producerids.Allocator
	topics    *topicadmin.Admin
	cluster   *clusteradmin.Admin
	spreader  *spreader.Spreader
	restorer  *restore.Restorer
	repairs   *repair.Service
	entries   *entries.Set

	awaitedByMirror func(topic string) (mirror string) // set before Start; see MirrorAdmin

	appends     *telemetry.Appends
	counters    counters
	admission   admissionQueue
	orphans     orphanChecks
	keyUses     singleflight.Group // see storeKeyUse
	sharedBytes atomic.Int64       // in the shared reads of all watches
	isolated    wake.Broadcast     // see wakeIsolatedWatches
	exclusions  exclusions

	ctx      context.Context // canceled by Close
	cancel   context.CancelFunc
	wg       sync.WaitGroup  // the background goroutines
	drained  context.Context // canceled by Drain
	drain    context.CancelFunc
	draining <-chan struct{}
	canceled context.Context // for reads that must not wait
}

// counters are the metrics of the append path, resolved once.
type counters struct {
	records, recordBytes, batchRecords, batchBytes prometheus.Counter
}

// New creates a broker that serves nothing yet.
func New(o Options) *Broker {
	ctx, cancel := context.WithCancel(context.Background())
	drained, drain := context.WithCancel(context.Background())
	canceled, stop := context.WithCancel(context.Background())
	stop()
	if o.OrphanAge <= 0 {
		o.OrphanAge = 16 * time.Minute
	}
	if o.Tuning.OrphanInterval <= 0 {
		o.Tuning.OrphanInterval = orphanInterval
	}
	if o.ClusterTime == nil {
		o.ClusterTime = o.Now
	}
	m := o.Metrics
	b := &Broker{
		o: o, appends: telemetry.NewAppends(o.Tracer, m.Traced), ctx: ctx, cancel: cancel,
		counters: counters{
			records: m.Records.WithLabelValues("record"), recordBytes: m.Bytes.WithLabelValues("record"),
			batchRecords: m.Records.WithLabelValues("batch"), batchBytes: m.Bytes.WithLabelValues("batch"),
		},
		drained: drained, drain: drain, draining: drained.Done(), canceled: canceled,
		awaitedByMirror: func(string) string { return "" },
	}
	b.exclusions.renew()
	b.local = &Local{b: b}
	b.meta = metalog.New(&b.o)
	b.nodes = nodes.New(drained, &b.o, b.meta)
	b.topicMeta = topicmeta.New(&b.o, b.meta)
	b.replicas = hosted.New(ctx, &b.o, b.meta, b.nodes, b.topicMeta, b.local)
	b.cache = b.replicas.Cache()
	b.producers = producerids.New(&b.o, b.meta, b.replicas)
	b.topics = topicadmin.New(&b.o, b.meta, b.cache, b.topicMeta, b.nodes, b.replicas)
	b.cluster = clusteradmin.New(&b.o, b.meta, b.cache, b.nodes, b.replicas)
	b.spreader = spreader.New(&b.o, b.meta, b.nodes, b.replicas, b.cluster)
	b.restorer = restore.New(&b.o, b.meta, b.cache, b.nodes, b.topicMeta, b.topics, b.replicas)
	b.repairs = repair.New(ctx, &b.o, b.meta, b.nodes, b.topicMeta, b.replicas)
	b.entries = entries.New(b.meta, b.nodes)
	return b
}

// Applied receives the events of each applied entry of the metadata log, in order. It does not block.
func (b *Broker) Applied(index uint64, events []meta.Event) {
	b.meta.Applied(index, events)
	b.nodes.Applied(events)
	b.producers.Applied(events)
	b.entries.Applied(events)
	b.replicas.Applied(index, events)
}

// Attach gives the broker its metadata and its logs, and returns Local. Other nodes send requests to a node that
// is still starting, so a node that serves them before Start must get its handler here.
func (b *Broker) Attach(m Metadata, store *plog.Store) *Local {
	b.meta.Open(m)
	b.store = store
	b.replicas.UseStore(store)
	return b.local
}

// Start waits until the metadata has caught up, registers this process, and begins to serve. The
// registration gives every partition that the node led a new epoch, so that no append continues
// the unsynced tail of the previous process.
func (b *Broker) Start(ctx context.Context, m Metadata, store *plog.Store) error {
	if b.store == nil {
		b.Attach(m, store)
	}
	select {
	case <-m.Ready():
	case <-ctx.Done():
		return fmt.Errorf("start broker: %w: %w", ErrUnavailable, context.Cause(ctx))
	}
	if err := b.nodes.Register(ctx); err != nil {
		return fmt.Errorf("start broker: %w", err)
	}
	if err := b.replicas.Start(ctx); err != nil {
		return fmt.Errorf("start broker: %w", err)
	}
	b.entries.Start()
	b.repairs.Start(store)
	b.wg.Go(b.repairs.Run)
	b.wg.Go(func() { retry.Every(b.ctx, b.o.Tuning.OrphanInterval, func() { b.AbortOrphans(b.ctx) }) })
	b.wg.Go(func() { retry.Every(b.ctx, watchInterval, b.wakeIsolatedWatches) })
	b.wg.Go(func() { retry.Every(b.ctx, exclusionInterval, b.checkExclusion) })
	b.wg.Go(b.nodes.KeepRegistered)
	b.wg.Go(b.nodes.KeepRackPublished)
	b.wg.Go(func() { b.topicMeta.RunOriginReview(b.ctx, b.cache.DescribeAll) })
	b.wg.Go(func() { b.spreader.Run(b.drained) })
	return nil
}

// Drain begins the shutdown: Draining is closed, waiting reads return, streams
// end. Requests are still served.
func (b *Broker) Drain() { b.drain() }

// Draining is closed when the node begins to shut down: streams must end with
// an "end" event so that their clients go elsewhere.
func (b *Broker) Draining() <-chan struct{} { return b.draining }

// Close stops the background work and closes every replica. Accepted appends are synced, and
// those that can no longer be committed fail. The store and the metadata log stay open. If ctx
// is done first, the rest is abandoned, which loses no acknowledged record.
func (b *Broker) Close(ctx context.Context) error {
	b.Drain()
	b.cancel()
	b.wg.Wait()
	err := b.replicas.Close(ctx)
	b.appends.Wait()
	return err
}
