package queue

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/queue/internal/delivery"
	"github.com/chroniklog/chronik/server/queue/internal/statelog"
	"github.com/chroniklog/chronik/server/shard"
	"github.com/chroniklog/chronik/storage/plog"
)

// Mutation disables safeguards of the state machine, to check that tests then fail.
type Mutation = delivery.Mutation

// Leader runs the queues of the partitions that this node leads. Its methods load a partition's
// state when they first need it. They fail with server.ErrNotLeader for another node's partition,
// and with shard.ErrUnavailable or shard.ErrLoading while the state cannot be reached.
type Leader struct {
	o       Options
	catalog *Catalog
	states  *statelog.Store
	logs    *server.LedLogs

	requestPermits permitSource

	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup

	cachedBytes    atomic.Int64  // of all batchCaches
	resultBytes    atomic.Int64  // of all pendingResults
	resultBuilders sync.Pool     // of *record.Builder
	latestDebt     atomic.Int64  // see skipSuperseded
	dispatched     atomic.Int64  // partitions with a MatchWatch
	unloaded       atomic.Bool   // loadAll may have work
	wakeAt         atomic.Int64  // no partition's wakeAt is earlier
	letterSlots    chan struct{} // limits the partitions that write dead letters at the same time
	scanSlots      chan struct{} // limits those that filter in the background
	scheduled      chan struct{} // signals that wakeAt is no longer delivery.Never
	watchers       watchers
	workers        workerTable
	memory         delayMemory

	ownerSearches ownerSearches // belongs to recoverOwners

	mu     sync.RWMutex // never acquired before a ledPartition's
	led    map[Partition]*ledPartition
	queues map[string]*ledQueue
	// handovers also pause the partitions that are loaded after HandOver.
	handovers map[plog.ID]handover
}

// permitSource asks for permits to deliver the records of a queue that has a rate limit.
type permitSource func(ctx context.Context, q *Queue, rank, want int) (permitResponse, error)

// ledQueue is what the partitions of a queue share on one node.
type ledQueue struct {
	totals queueTotals
	where  compiledWhere
	gates  sync.Map // by lane, a *permitGate
}

func newLeader(o Options, catalog *Catalog, states *statelog.Store, permits permitSource) *Leader {
	l := &Leader{
		o: o, catalog: catalog, states: states, logs: o.Cluster.LedLogs(),
		letterSlots: make(chan struct{}, maxLetterWriters), scheduled: make(chan struct{}, 1),
		led: map[Partition]*ledPartition{}, queues: map[string]*ledQueue{}, handovers: map[plog.ID]handover{},
		requestPermits: permits, scanSlots: make(chan struct{}, max(runtime.GOMAXPROCS(0)/2, 1)),
	}
	l.workers.byQueue = map[string]map[string]*seenWorker{}
	l.memory.bytes = cmp.Or(o.MemoryBytes, defaultMemoryBytes)
	l.ctx, l.cancel = context.WithCancel(context.Background())
	l.wg.Go(l.runClock)
	l.wg.Go(l.runSweeps)
	return l
}

func (l *Leader) close() {
	l.mu.Lock()
	l.cancel() // no partition is added from here on
	l.mu.Unlock()
	for _, p := range l.all() {
		p.stop(errLeaderClosed)
	}
	l.wg.Wait()
}

var errLeaderClosed = fmt.Errorf("%w: %w", server.ErrNotLeader, server.ErrShuttingDown)

// leadership is what a loaded state depends on. The state is dropped when any of it changes.
type leadership struct {
	queueID ID
	topic   string
	origin  Origin
	epoch   int32
}

// leadershipOf checks that this node leads a partition of a queue.
func (l *Leader) leadershipOf(id Partition) (*Queue, leadership, error) {
	if err := l.catalog.availability().readOnly; err != nil {
		return nil, leadership{}, err
	}
	q, ok := l.catalog.Lookup(id.Queue)
	if !ok {
		return nil, leadership{}, fmt.Errorf("%w: %q", ErrUnknownQueue, id.Queue)
	}
	topic, err := l.o.Cluster.TopicByID(id.TopicID)
	if err != nil {
		return nil, leadership{}, err
	}
	origin, ok := q.Origin(topic, id.Index)
	if !ok {
		return nil, leadership{}, fmt.Errorf("%w: add %q to the topics of queue %q", ErrNotSubscribed, topic.Name, q.Name)
	}
	leader, err := l.o.Cluster.Leader(topic.Name, id.Index)
	if err != nil {
		return nil, leadership{}, err
	}
	if !leader.Here {
		return nil, leadership{}, fmt.Errorf("%s/%d: %w", topic.Name, id.Index, server.ErrNotLeader)
	}
	return q, leadership{queueID: q.ID, topic: topic.Name, origin: origin, epoch: leader.Epoch}, nil
}

// enter returns a partition that is loaded, locked and at the current time. The caller calls leave.
func (l *Leader) enter(ctx context.Context, id Partition) (*ledPartition, error) {
	for {
		p, err := l.partition(ctx, id)
		if err != nil {
			return nil, err
		}
		select {
		case <-p.loaded:
		default:
			if !wake.Wait(ctx, p.loaded) {
				return nil, fmt.Errorf("%s: %w: %w", p, shard.ErrLoading, context.Cause(ctx))
			}
		}
		switch err := p.enter(); {
		case err == nil:
			return p, nil
		case err != errSuperseded || ctx.Err() != nil:
			return nil, err
		}
	}
}

// partition returns the runtime of a partition, which may still be loading.
func (l *Leader) partition(ctx context.Context, id Partition) (*ledPartition, error) {
	if _, err := l.catalog.Get(ctx, id.Queue); err != nil {
		return nil, err
	}
	_, current, err := l.leadershipOf(id)
	if errors.Is(err, server.ErrUnknownTopic) { // A node that is starting or lags may not know the topic yet.
		if _, err = l.catalog.Latest(ctx, id.Queue); err == nil {
			_, current, err = l.leadershipOf(id)
		}
	}
	if err != nil {
		return nil, err
	}
	if p := l.lookup(id); p != nil {
		if p.leadership == current {
			return p, nil
		}
		p.stopIfSuperseded()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ctx.Err() != nil {
		return nil, errLeaderClosed
	}
	if l.led[id] == nil {
		if l.queues[id.Queue] == nil {
			l.queues[id.Queue] = new(ledQueue)
		}
		p := newLedPartition(l, id, current, l.queues[id.Queue])
		if h, ok := l.handovers[p.logID()]; ok && h.epoch == p.epoch {
			p.pausedUntil.Store(&h.until)
		}
		l.led[id] = p
		l.memory.partitions.Add(1)
		l.wg.Go(p.load)
	}
	return l.led[id], nil
}

func (l *Leader) lookup(id Partition) *ledPartition {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.led[id]
}

func (l *Leader) all() []*ledPartition {
	return l.where(func(*ledPartition) bool { return true })
}

func (l *Leader) where(match func(*ledPartition) bool) (list []*ledPartition) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	for _, p := range l.led {
		if match(p) {
			list = append(list, p)
		}
	}
	return list
}

// Partitions returns the partitions of a queue that this node leads.
func (l *Leader) Partitions(q *Queue) (list []Partition) {
	if l.catalog.availability().readOnly != nil {
		return nil
	}
	for _, name := range q.Settings.Topics {
		topic, err := l.o.Cluster.Topic(name)
		if err != nil {
			continue // a queue may name a topic that does not exist
		}
		for i := range topic.Partitions {
			if leader, err := l.o.Cluster.Leader(name, i); err == nil && leader.Here {
				list = append(list, Partition{Queue: q.Name, TopicID: topic.ID, Index: i})
			}
		}
	}
	return list
}
