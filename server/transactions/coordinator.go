package transactions

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/route"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
	shards "github.com/chroniklog/chronik/server/shard"
	"github.com/chroniklog/chronik/server/txn"
	"github.com/chroniklog/chronik/storage/record"
)

// Topic is the internal topic of transactions.
const Topic = "__transaction_state"

// The conditions of this package, beside those of package txn.
var (
	ErrNotCoordinator = shards.ErrNotCoordinator
	ErrLoading        = shards.ErrLoading
	ErrUnavailable    = shards.ErrUnavailable
	// ErrUnsupported: nodes of the cluster are of a release that knows no
	// transactions.
	ErrUnsupported = errors.New("transactions are unavailable until every node of the cluster is upgraded")
	// ErrOtherRequest: the id was used for a request with another body.
	ErrOtherRequest = errors.New("the id was already used for a different request")
	// ErrInProgress: a request with this id is still being worked on. Retryable.
	ErrInProgress = errors.New("a request with this id is in progress")
)

// Topics is what the coordinator asks of the cluster; *server.Broker is one.
type Topics interface {
	EnsureInternalTopic(ctx context.Context, spec server.TopicSpec) (server.Topic, error)
	Topic(name string) (server.Topic, error)
	PartitionState(topic string, p int32) (server.PartitionInfo, error)
	// Confirmed is of a leader that was one after it was asked.
	Confirmed(ctx context.Context, topic string, p int32) (partition.Offsets, error)
	// AllocateProducerID gives a producer id that nobody has had.
	AllocateProducerID(ctx context.Context) (id int64, epoch int16, err error)
}

// Marks writes markers to the partitions that this node leads.
type Marks interface {
	// Mark begins to write a marker. One whose number is not higher than that of
	// the producer's last one writes nothing, and is done when that one is
	// committed.
	Mark(ctx context.Context, topic string, p int32, m record.Marker) (*replica.Pending, error)
}

// Options make a Coordinator. Topics, Logs, Marks, Peer, Node and Now are
// required.
type Options struct {
	Topics Topics
	Logs   shards.Logs
	Marks  Marks
	Peer   func(node server.NodeID) Peer
	Node   server.NodeID
	Now    func() time.Time
	// Appender writes Request.Records. If it is nil, the node that received the request does.
	Appender Appender
	Tracer   trace.Tracer // optional
	// Monotonic is the time since some moment; it never jumps, as Now may. Nil:
	// by Now.
	Monotonic func() time.Duration
	Logger    *slog.Logger // nil: discards
	// Epoch is this node's as a broker: each process has another. Gone tells whether
	// the process with such an epoch has ended. Nil: that is not known.
	Epoch func() uint64
	Gone  func(epoch uint64) bool
	// Ready tells whether every node knows transactions; nil: they do.
	Ready func() bool
	// AwaitedNodes names the nodes because of which Ready is false; nil: they are not known.
	AwaitedNodes func(context.Context) string
	// Closed reports whether Kafka clients must wait with new transactions, because a standby takes over; nil: never.
	Closed func() bool
	// Owners reports whether every node can read the owners of requests; nil: they can.
	Owners func() bool
	// Delegates reports whether every node knows Request.Records; nil: they do.
	Delegates func() bool
	// Absent reports whether a partition does not exist or is being restored, so that it needs no marker. It must
	// use the cluster's latest metadata, or a marker could be lost. Nil: whether Topics does not know it.
	Absent func(ctx context.Context, topic string, p int32) bool
	// Ended is told of each marker in the offsets' topic that is committed here,
	// before its coordinator is: at is its offset. Nil: nobody wants to know.
	Ended func(p int32, producerID int64, commit bool, at int64)
	Rules txn.Rules
	// Partitions is how many the topic gets when it is created. Default 50.
	Partitions int32
	// MaxIDs bounds the transactional ids of one partition, and MaxRequests the
	// requests that it remembers: the oldest are forgotten first. One takes some 200
	// bytes. Defaults 100,000, 20,000.
	MaxIDs, MaxRequests int
	// MaxBytes is the memory of this node's transactional ids at which new ones are rejected. 0 means no limit.
	MaxBytes int64
	// IDRetention is how long a transactional id is kept without use, and
	// RequestRetention a request. Default 7 days, a day.
	IDRetention, RequestRetention time.Duration
	// Hold is how long a request waits for the markers of the last transaction.
	// Default 250 ms.
	Hold time.Duration
	// LoadWait is how long a request waits for a shard that loads, and
	// WriteWait for a write. Defaults 5 s, 15 s.
	LoadWait, WriteWait time.Duration
}

func (o *Options) setDefaults() {
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	if o.Epoch == nil {
		o.Epoch = func() uint64 { return 0 }
	}
	if o.Gone == nil {
		o.Gone = func(uint64) bool { return false }
	}
	if o.Ready == nil {
		o.Ready = func() bool { return true }
	}
	if o.Owners == nil {
		o.Owners = func() bool { return true }
	}
	if o.Delegates == nil {
		o.Delegates = func() bool { return true }
	}
	if topics := o.Topics; o.Absent == nil {
		o.Absent = func(_ context.Context, topic string, p int32) bool {
			_, err := topics.PartitionState(topic, p)
			return errors.Is(err, server.ErrUnknownTopic) || errors.Is(err, server.ErrUnknownPartition)
		}
	}
	if o.Ended == nil {
		o.Ended = func(int32, int64, bool, int64) {}
	}
	o.Partitions = cmp.Or(max(o.Partitions, 0), 50)
	o.MaxIDs = cmp.Or(max(o.MaxIDs, 0), 100_000)
	o.MaxRequests = cmp.Or(max(o.MaxRequests, 0), 20_000)
	o.IDRetention = cmp.Or(max(o.IDRetention, 0), 7*24*time.Hour)
	o.RequestRetention = cmp.Or(max(o.RequestRetention, 0), 24*time.Hour)
	o.Hold = cmp.Or(max(o.Hold, 0), 250*time.Millisecond)
}

// Coordinator is one node's coordinator of transactions. Its methods may be called
// concurrently. Errors are those of this package and of package txn.
type Coordinator struct {
	o       Options
	clock   *shards.Clock
	shards  *shards.Set[*shard]
	router  route.Router[call, reply] // NewFront adds the Cluster
	markers *batcher[markerQueue, queuedMarker, markResult]
	slow    slowPartitions
	stalls  stalls
	metrics *metrics
	began   int64 // by the steady clock
}

// Bytes estimates the memory of the transactional ids that this node coordinates.
func (c *Coordinator) Bytes() int64 { return c.shards.Bytes() }

// New makes a coordinator that has loaded nothing.
func New(o Options) *Coordinator {
	o.setDefaults()
	c := &Coordinator{o: o, clock: shards.NewClock(o.Now, o.Monotonic), metrics: newMetrics()}
	c.began = c.clock.Steady()
	c.shards = shards.New(shards.Options{
		Topic: Topic, What: "transactions", Topics: o.Topics, Logs: o.Logs, Node: o.Node, Clock: c.clock, Logger: o.Logger,
		LoadWait: o.LoadWait, WriteWait: o.WriteWait, Sweep: c.Expire,
	}, func(l *shards.Log) *shard { return newShard(c, l) })
	c.router = route.Router[call, reply]{
		Topic: route.Topic{Metadata: o.Topics, Spec: route.CompactedSpec(Topic, o.Partitions), PartitionOf: txn.PartitionOf},
		Node:  o.Node, Now: o.Now, Peers: peers(o.Peer), Find: c.findExisting, Handle: c.handle,
		ResponseErr: func(r reply) error { return r.Fault.err() }, AlsoRetryable: interrupted,
	}
	c.router.Topic.Spec.Configs["unclean.leader.election.enable"] = "false"
	c.markers = newBatcher(c.shards.Go, c.sendMarkers)
	c.shards.Go(c.takeOver)
	return c
}

// takeOverEvery is how late a coordinator goes on with the transactions of one that
// was lost.
const takeOverEvery = 200 * time.Millisecond

// takeOver opens the shards that this node comes to lead: markers may be due.
func (c *Coordinator) takeOver() {
	retry.Every(c.shards.Context(), takeOverEvery, func() {
		if n := c.router.Topic.Partitions(); n > 0 && c.o.Ready() {
			c.shards.Lead(n)
		}
	})
}

// Close drops every shard and waits for what runs. What was acknowledged is in
// the log, and the next coordinator goes on with it.
func (c *Coordinator) Close() { c.shards.Close() }

// agreeing is how long the nodes of a cluster that has just been started, or
// upgraded, may take to tell each other that all of them know transactions.
const agreeing = 10 * time.Second

// agreed waits for that, and is ErrUnsupported if it does not come.
func (c *Coordinator) agreed(ctx context.Context) error {
	for !c.o.Ready() {
		if c.clock.Steady()-c.began > agreeing.Milliseconds() {
			return c.unsupported(ctx)
		}
		if !retry.Sleep(ctx, 10*time.Millisecond) {
			return fmt.Errorf("%w: %w", ErrUnsupported, context.Cause(ctx))
		}
	}
	return nil
}

// unsupported is ErrUnsupported with the nodes that the cluster waits for.
func (c *Coordinator) unsupported(ctx context.Context) error {
	if c.o.AwaitedNodes == nil {
		return ErrUnsupported
	}
	return fmt.Errorf("%w; %s", ErrUnsupported, c.o.AwaitedNodes(ctx))
}

// Find returns the node that coordinates a transactional id. It creates Topic if necessary.
func (c *Coordinator) Find(ctx context.Context, id string) (server.NodeID, error) {
	if err := c.agreed(ctx); err != nil {
		return 0, err
	}
	return c.router.Topic.Find(ctx, id)
}

// findExisting is Find without waiting for the cluster or creating the topic.
func (c *Coordinator) findExisting(ctx context.Context, id string) (server.NodeID, error) {
	if !c.o.Ready() {
		return 0, c.unsupported(ctx)
	}
	p, err := c.router.Topic.Partition(id)
	if err != nil {
		return 0, fmt.Errorf("%w: there are no transactions yet", ErrUnavailable)
	}
	return c.router.Topic.Leader(p)
}

// shardOf returns the loaded shard of an id that this node coordinates.
func (c *Coordinator) shardOf(ctx context.Context, id string) (*shard, error) {
	p, err := c.partition(id)
	if err != nil {
		return nil, err
	}
	return c.shards.Get(ctx, p)
}

// partition validates an id and returns its partition of Topic.
func (c *Coordinator) partition(id string) (int32, error) {
	switch {
	case !c.o.Ready():
		return 0, ErrUnsupported
	case id == "" || len(id) > txn.MaxID:
		return 0, fmt.Errorf("%w: expected 1 to %d bytes, got %d", txn.ErrInvalidID, txn.MaxID, len(id))
	}
	return c.router.Topic.Partition(id)
}

// InitProducer gives a client a producer id and an epoch (InitProducerId). With
// txn.NoProducer it takes the transactional id over from whoever has it, and aborts
// what he has begun.
func (c *Coordinator) InitProducer(ctx context.Context, id string, e txn.Init) (txn.Producer, error) {
	return c.ask(ctx, id, e)
}

// AddPartitions has partitions join a transaction, which begins with the first of
// them (AddPartitionsToTxn; AddOffsetsToTxn with the partition of the group).
func (c *Coordinator) AddPartitions(ctx context.Context, id string, e txn.Add) error {
	if err := c.known(e.Partitions); err != nil {
		return err
	}
	_, err := c.ask(ctx, id, e)
	return err
}

// known requires that this node knows the partitions: later it takes one that it
// does not know for deleted.
func (c *Coordinator) known(list []txn.Partition) error {
	for _, p := range list {
		t, err := c.o.Topics.Topic(p.Topic)
		if err != nil {
			return err
		}
		if p.Partition < 0 || p.Partition >= t.Partitions {
			return fmt.Errorf("%w: %s/%d", server.ErrUnknownPartition, p.Topic, p.Partition)
		}
	}
	return nil
}

// End commits or aborts a transaction (EndTxn). It returns when that is decided
// for good, and who the client is from now on: a v2 client has another epoch.
func (c *Coordinator) End(ctx context.Context, id string, e txn.End) (txn.Producer, error) {
	return c.ask(ctx, id, e)
}

// ask puts what a client asks for to its transactional id, and returns who the client
// is from then on.
func (c *Coordinator) ask(ctx context.Context, id string, e txn.Event) (txn.Producer, error) {
	if own(id) {
		return txn.NoProducer, fmt.Errorf("%w: %q is reserved", txn.ErrInvalidID, id)
	}
	s, err := c.shardOf(ctx, id)
	if err != nil {
		return txn.NoProducer, err
	}
	d, err := s.tell(ctx, id, e)
	if err != nil {
		return txn.NoProducer, err
	}
	return d.Producer, nil
}

// Abort aborts the transaction that is open, and returns when the markers are
// written. Its producer can't commit what is left of it. The id may be a request's, if
// it is no producer's.
func (c *Coordinator) Abort(ctx context.Context, id string) error {
	return c.abort(ctx, Lookup{ID: id})
}

func (c *Coordinator) abort(ctx context.Context, l Lookup) error {
	id := l.ID
	s, err := c.shardOf(ctx, id)
	if err != nil {
		return err
	}
	s.mu.Lock()
	e, q := s.find(l)
	s.mu.Unlock()
	var d decision
	switch {
	case e != nil:
		d, err = s.tell(ctx, id, txn.Abort{})
	case q != nil:
		d, err = s.finish(ctx, &Ending{ID: id, Owner: q.Owner, Producer: q.Producer, operator: true})
	default:
		err = fmt.Errorf("%w: %q", txn.ErrUnknownID, id)
	}
	if err != nil {
		return err
	}
	switch {
	case s.marked(ctx, d.t):
		return nil
	case d.t.State.Commits():
		return fmt.Errorf("%w: %q is already committed, but not all partitions have its commit marker yet", ErrUnavailable, id)
	}
	return fmt.Errorf("%w: %q is aborted, but not all partitions have its abort marker yet", ErrUnavailable, id)
}

// ownPrefix begins the transactional ids of requests that the server carries out.
const ownPrefix = "http."

// own tells whether a transactional id is one of the server's.
func own(id string) bool {
	number, ok := strings.CutPrefix(id, ownPrefix)
	return ok && number != "" && strings.Trim(number, "0123456789") == ""
}
