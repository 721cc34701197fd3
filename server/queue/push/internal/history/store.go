// Package history stores the attempts of webhooks in a compacted internal topic.
//
// The id of a queue selects a partition of the topic, whose leader keeps an attempts.Table in memory (shard.go).
// Each node collects its attempts in a table for each partition, and sends them to that leader in batches
// (outbox.go). Recording an attempt never waits and never fails: a full outbox forgets older attempts.
package history

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/base/wireerr"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/route"
	"github.com/chroniklog/chronik/server/queue/push/internal/attempts"
	"github.com/chroniklog/chronik/server/shard"
)

const (
	// partitions is part of the stored format.
	partitions = 4
	// callTimeout limits one request to a partition's leader, and the last flush.
	callTimeout = 2 * time.Second
)

// errNameTaken means that a client created the topic before its name was reserved.
var errNameTaken = fmt.Errorf("%w: webhook history and test requests need the name of a client's topic; "+
	"copy its records if you need them, then run: chronik topic delete %s", domain.ErrTopicExists, domain.WebhookHistoryTopic)

// Cluster is what a Store needs from the broker.
type Cluster interface {
	route.Metadata
	route.Cluster
}

// Options configure a Store.
type Options struct {
	Cluster Cluster
	Logs    shard.Logs
	Node    server.NodeID
	Now     func() time.Time
	Logger  *slog.Logger
	Peers   route.Peers
	// Allowed reports whether every node supports the topic. Until then, attempts stay in the outboxes.
	Allowed func() bool
	// Changed returns a channel that is closed when a queue may have been deleted.
	Changed func() <-chan struct{}
	// Deleted returns those of the ids whose queues no longer exist.
	Deleted func(ctx context.Context, ids [][16]byte) ([][16]byte, error)
}

// Store records this node's attempts, lists those of any queue, and keeps those whose partition this node leads.
type Store struct {
	o      Options
	router route.Router[request, response]
	shards *shard.Set[*tableShard]
	serial atomic.Uint64

	outboxes [partitions]outbox
	stop     context.CancelFunc // of the senders
	senders  sync.WaitGroup
}

// request is sent to the leader of a partition. It has one of Add, List and Erase.
type request struct {
	Partition int32
	Add       []byte            `json:",omitempty"` // encoded attempts
	List      *attempts.Query   `json:",omitempty"`
	Erase     *attempts.Erasure `json:",omitempty"`
}

type response struct {
	Attempts []byte  `json:",omitempty"`
	Offsets  []int64 `json:",omitempty"`
}

// Start returns a Store. The first attempt creates the topic.
func Start(o Options) *Store {
	s := &Store{o: o}
	s.serial.Store(rand.Uint64() >> 1)
	spec := route.CompactedSpec(domain.WebhookHistoryTopic, partitions)
	spec.Configs["segment.bytes"] = "8388608" // a new leader replays all that compaction has not reached
	spec.Configs["delete.retention.ms"] = "3600000"
	topic := route.Topic{Metadata: o.Cluster, Spec: spec, PartitionOf: func(id string, _ int32) int32 { return partitionOf([16]byte([]byte(id))) }}
	s.router = route.Router[request, response]{
		Topic: topic, Node: o.Node, Now: o.Now, Peers: o.Peers, Cluster: o.Cluster, Find: topic.Find, Handle: s.handle,
		Errors: wireerr.Table{1: shard.ErrNotCoordinator, 2: shard.ErrLoading, 3: shard.ErrUnavailable},
	}
	s.shards = shard.New(shard.Options{
		Topic: spec.Name, What: "webhook attempts", Topics: o.Cluster, Logs: o.Logs, Node: o.Node, Logger: o.Logger,
		Clock: shard.NewClock(o.Now, nil), Pinned: true,
	}, newTableShard)
	s.shards.Go(s.sweepAfterChanges)
	var running context.Context
	running, s.stop = context.WithCancel(context.Background())
	for p := range s.outboxes {
		b := &s.outboxes[p]
		b.partition, b.filled, b.table.MaxBytes = int32(p), make(chan struct{}, 1), maxOutboxBytes
		s.senders.Go(func() { s.runSender(running, b) })
	}
	return s
}

// partitionOf needs no hash, because ids are random.
func partitionOf(queue [16]byte) int32 { return int32(queue[0] % partitions) }

// Close stores the attempts that are waiting, unless ctx ends or callTimeout passes first.
func (s *Store) Close(ctx context.Context) {
	s.stop()
	s.senders.Wait()
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	var flushes sync.WaitGroup
	for p := range s.outboxes {
		flushes.Go(func() { s.drain(ctx, &s.outboxes[p]) })
	}
	flushes.Wait()
	s.shards.Close()
}

// exists reports whether the internal topic has been created.
func (s *Store) exists() bool {
	t, err := s.o.Cluster.Topic(domain.WebhookHistoryTopic)
	return err == nil && t.Internal
}

// CheckName returns an error while a client's topic has the name of the internal one.
func (s *Store) CheckName() error {
	if t, err := s.o.Cluster.Topic(domain.WebhookHistoryTopic); err == nil && !t.Internal {
		return errNameTaken
	}
	return nil
}

// List returns the stored attempts that a query selects, newest first.
func (s *Store) List(ctx context.Context, q attempts.Query) ([]attempts.Attempt, error) {
	if !s.exists() {
		return nil, nil
	}
	res, err := s.router.Do(ctx, route.Call[request]{
		Key: string(q.Queue[:]), Request: &request{Partition: partitionOf(q.Queue), List: &q}, Timeout: callTimeout,
	})
	if err != nil {
		return nil, fmt.Errorf("list webhook attempts: %w", err)
	}
	return attempts.Decode(res.Response.Attempts)
}

// Erase is attempts.Table.Erase.
func (s *Store) Erase(ctx context.Context, e attempts.Erasure) ([]int64, error) {
	if !s.exists() {
		return nil, nil
	}
	res, err := s.router.Do(ctx, route.Call[request]{
		Key: string(e.Queue[:]), Request: &request{Partition: partitionOf(e.Queue), Erase: &e}, Timeout: callTimeout,
	})
	if err != nil {
		return nil, fmt.Errorf("erase webhook attempts: %w", err)
	}
	return res.Response.Offsets, nil
}

// send makes one request to store a batch. It creates the topic if necessary.
func (s *Store) send(ctx context.Context, p int32, batch []byte) error {
	creation, cancel := context.WithTimeout(ctx, server.FailoverTime)
	defer cancel()
	switch t, err := s.o.Cluster.EnsureInternalTopic(creation, s.router.Topic.Spec); {
	case err != nil:
		return err
	case !t.Internal:
		return errNameTaken
	}
	node, err := s.router.Topic.Leader(p)
	if err == nil {
		_, err = s.router.Send(ctx, node, &request{Partition: p, Add: batch}, callTimeout)
	}
	return err
}

// Serve executes an encoded request from another node.
func (s *Store) Serve(ctx context.Context, request []byte) ([]byte, error) {
	return s.router.Serve(ctx, request)
}

func (s *Store) handle(ctx context.Context, q *request) (response, error) {
	if !s.exists() {
		return response{}, fmt.Errorf("%w: this node does not know %s yet", shard.ErrUnavailable, domain.WebhookHistoryTopic)
	}
	sh, err := s.shards.Get(ctx, q.Partition)
	if err != nil {
		return response{}, err
	}
	if q.List != nil {
		return response{Attempts: sh.list(q.List)}, sh.log.CheckLeader(ctx)
	}
	if q.Erase != nil {
		var res response
		err := sh.change(ctx, func(t *attempts.Table) { res.Offsets = t.Erase(q.Erase) })
		return res, err
	}
	batch, err := attempts.Decode(q.Add)
	if err != nil {
		return response{}, fmt.Errorf("%w: %w", forward.ErrMalformed, err)
	}
	return response{}, sh.change(ctx, func(t *attempts.Table) { t.Merge(batch) })
}
