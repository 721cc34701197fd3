package shard

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/storage/record"
)

// The conditions of this package.
var (
	// ErrNotCoordinator: another node coordinates what is asked for; look for it
	// anew. NOT_COORDINATOR.
	ErrNotCoordinator = errors.New("not the coordinator")
	// ErrLoading: this node has become the coordinator and still reads the log.
	// Retryable. COORDINATOR_LOAD_IN_PROGRESS.
	ErrLoading = errors.New("the coordinator is loading")
	// ErrUnavailable: there is no coordinator now. Retryable.
	// COORDINATOR_NOT_AVAILABLE.
	ErrUnavailable = errors.New("the coordinator is not available")
)

// Topics tells who leads a partition; *server.Broker does.
type Topics interface {
	PartitionState(topic string, p int32) (server.PartitionInfo, error)
}

// Logs are the logs that this node leads; *server.LedLogs are.
type Logs interface {
	BeginBatch(ctx context.Context, topic string, p int32, r partition.BatchAppend) (*replica.Pending, error)
	Read(ctx context.Context, req server.ReadRequest) (server.ReadResult, error)
	Offsets(topic string, p int32) (partition.Offsets, error)
	Subscribe(topic string, p int32, ch chan<- struct{}) (cancel func(), err error)
}

// State is what the log of a shard tells.
type State interface {
	// Replay is told everything that the log has, before anybody else sees the
	// state.
	Replay() Replay
	// Tick lets time pass, ten times a second.
	Tick()
	// Settle returns when whoever is in has begun what it begins; who comes later
	// sees that the shard is gone.
	Settle()
}

// Replay takes a log, batch after batch.
type Replay interface {
	Batch(b []byte, h *record.Header, r *record.Reader) error
	Finish()
}

// Options configure a Set. LoadWait, WriteWait and Sweep are optional.
type Options struct {
	Topic  string
	What   string // it keeps, for the log: "consumer groups"
	Topics Topics
	Logs   Logs
	Node   server.NodeID
	Clock  *Clock
	Logger *slog.Logger
	// LoadWait is how long a request waits for a shard that loads, and
	// WriteWait for a write. Defaults 5 s, 15 s.
	LoadWait, WriteWait time.Duration
	// Sweep is called every ten minutes while there are shards, one call at a time.
	Sweep func()
	// Pinned rejects a write if the partition has left the shard's leader epoch, even if this
	// node leads it again.
	Pinned bool
}

// Set is the shards of a topic that this node leads.
type Set[S State] struct {
	*host
	open func(*Log) S

	mu     sync.Mutex
	shards map[int32]opened[S]
	ticks  bool // the ticker runs
	closed bool
}

type opened[S State] struct {
	*Log
	state S
}

const (
	// tickEvery is how late a deadline may be noticed.
	tickEvery = 100 * time.Millisecond
	// sweepEvery is how often a Set is swept.
	sweepEvery = 10 * time.Minute
)

// New makes a set that has loaded nothing. open makes the state of a shard that
// is to be read.
func New[S State](o Options, open func(*Log) S) *Set[S] {
	o.LoadWait, o.WriteWait = cmp.Or(max(o.LoadWait, 0), 5*time.Second), cmp.Or(max(o.WriteWait, 0), 15*time.Second)
	h := &host{o: o}
	h.ctx, h.cancel = context.WithCancel(context.Background())
	return &Set[S]{host: h, open: open, shards: map[int32]opened[S]{}}
}

// Close drops every shard and waits for what runs. What was acknowledged is in
// the log.
func (s *Set[S]) Close() {
	s.mu.Lock()
	s.closed = true
	for _, o := range s.shards {
		o.Drop()
		o.state.Settle()
	}
	clear(s.shards)
	s.mu.Unlock()
	s.cancel()
	s.wg.Wait()
}

// Context ends with Close.
func (s *Set[S]) Context() context.Context { return s.ctx }

// Go runs f, for which Close waits; false after Close.
func (s *Set[S]) Go(f func()) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.closed {
		s.wg.Go(f)
	}
	return !s.closed
}

// Get finds the shard of a partition, opens it if this node is to, and waits for
// it to have loaded.
func (s *Set[S]) Get(ctx context.Context, p int32) (none S, err error) {
	o, err := s.current(p)
	if err != nil {
		return none, err
	}
	select {
	case <-o.loaded:
		if o.failed != nil {
			return none, o.failed
		}
		return o.state, nil
	case <-o.gone:
		return none, ErrNotCoordinator
	case <-time.After(s.o.LoadWait):
		return none, ErrLoading
	case <-ctx.Done():
		return none, fmt.Errorf("%w: %w", ErrLoading, context.Cause(ctx))
	}
}

// Look is Get without waiting: ErrLoading if the log has not been read yet.
func (s *Set[S]) Look(p int32) (none S, err error) {
	o, err := s.current(p)
	if err == nil && !o.isLoaded() {
		err = ErrLoading
	}
	if err != nil {
		return none, err
	}
	return o.state, nil
}

// current is the shard of a partition in its present epoch; older ones are
// dropped.
func (s *Set[S]) current(p int32) (opened[S], error) {
	info, err := s.o.Topics.PartitionState(s.o.Topic, p)
	if err != nil {
		return opened[S]{}, fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return opened[S]{}, ErrUnavailable
	}
	o, ok := s.shards[p]
	if ok && !s.holds(&o, &info) {
		o.Drop()
		delete(s.shards, p)
		ok = false
	}
	if info.Leader != s.o.Node {
		return o, fmt.Errorf("%w: the coordinator is node %d", ErrNotCoordinator, info.Leader)
	}
	if !ok {
		if !s.ticks {
			s.ticks = true
			s.wg.Go(s.ticker)
		}
		o.Log = newLog(s.host, p, info.LeaderEpoch)
		o.state = s.open(o.Log)
		s.shards[p] = o
		s.wg.Go(func() { o.load(o.state.Replay()) })
	}
	return o, nil
}

func (s *Set[S]) holds(o *opened[S], info *server.PartitionInfo) bool {
	return info.Leader == s.o.Node && info.LeaderEpoch == o.Epoch && !o.isGone()
}

// Lead opens the shards of all partitions that this node leads, of n: what their logs
// have begun goes on though nobody asks for it.
func (s *Set[S]) Lead(n int32) {
	for p := range n {
		if info, err := s.o.Topics.PartitionState(s.o.Topic, p); err == nil && info.Leader == s.o.Node {
			_, _ = s.current(p) // fails only after Close or a change of leaders
		}
	}
}

// Each calls visit with the shard of every partition below n that this node leads, and
// stops at the first error. Like Get, it waits for shards that are loading.
func (s *Set[S]) Each(ctx context.Context, n int32, visit func(S) error) error {
	for p := range n {
		state, err := s.Get(ctx, p)
		if errors.Is(err, ErrNotCoordinator) {
			continue
		}
		if err == nil {
			err = visit(state)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Bytes estimates the memory of all shards; see Log.AddBytes. It takes no lock.
func (s *Set[S]) Bytes() int64 { return s.bytes.Load() }

// Loaded are the shards whose logs have been read.
func (s *Set[S]) Loaded() (list []S) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, o := range s.shards {
		if o.isLoaded() {
			list = append(list, o.state)
		}
	}
	return list
}

// ticker lets time pass as long as there is a shard, and drops shards that moved
// away.
func (s *Set[S]) ticker() {
	t := time.NewTicker(tickEvery)
	defer t.Stop()
	sweep := time.NewTicker(sweepEvery)
	defer sweep.Stop()
	for {
		select {
		case <-t.C:
		case <-sweep.C:
			if s.o.Sweep != nil {
				s.wg.Go(s.o.Sweep)
			}
		case <-s.ctx.Done():
			return
		}
		s.mu.Lock()
		for p, o := range s.shards {
			info, err := s.o.Topics.PartitionState(s.o.Topic, p)
			if err != nil || !s.holds(&o, &info) {
				o.Drop()
				delete(s.shards, p)
			}
		}
		s.ticks = len(s.shards) > 0
		idle := !s.ticks
		s.mu.Unlock()
		if idle {
			return // the next shard starts it again
		}
		for _, state := range s.Loaded() {
			state.Tick()
		}
	}
}
