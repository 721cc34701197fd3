package shard

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/storage/record"
)

// host is what the shards of a Set share.
type host struct {
	o      Options
	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	wg     sync.WaitGroup
	bytes  atomic.Int64 // sum over the shards that are not dropped
}

// Log is one partition in one leader epoch.
type Log struct {
	Partition, Epoch int32
	Opened           Reading // when it was read

	host   *host
	loaded chan struct{} // closed when the log has been read, or failed is set
	failed error
	gone   chan struct{} // closed when the shard is dropped

	mu      sync.Mutex
	bytes   int64
	dropped bool

	builder *record.Builder
}

func newLog(h *host, p, epoch int32) *Log {
	return &Log{
		Partition: p, Epoch: epoch, host: h, loaded: make(chan struct{}), gone: make(chan struct{}),
		builder: record.NewBuilder(record.CodecNone),
	}
}

// Drop ends the shard: who waits is told to look for the coordinator anew, and the
// next request reads the log again.
func (l *Log) Drop() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.dropped {
		l.dropped = true
		l.host.bytes.Add(-l.bytes)
		close(l.gone)
	}
}

// AddBytes adds n, which may be negative, to the estimate of the shard's memory.
func (l *Log) AddBytes(n int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.dropped && l.host != nil {
		l.bytes += n
		l.host.bytes.Add(n)
	}
}

// Gone is closed when the shard is dropped.
func (l *Log) Gone() <-chan struct{} { return l.gone }

// Wait returns true when event is closed, and false when timeout (which may be nil) fires.
// It fails if the shard is dropped or ctx is done first.
func (l *Log) Wait(ctx context.Context, event <-chan struct{}, timeout <-chan time.Time) (happened bool, err error) {
	select {
	case <-event:
		return true, nil
	case <-timeout:
		return false, nil
	case <-l.gone:
		return false, ErrNotCoordinator
	case <-ctx.Done():
		return false, fmt.Errorf("%w: %w", ErrUnavailable, context.Cause(ctx))
	}
}

func (l *Log) isGone() bool {
	return wake.Closed(l.gone)
}

func (l *Log) isLoaded() bool {
	select {
	case <-l.loaded:
		return l.failed == nil && !l.isGone()
	default:
		return false
	}
}

// Go runs f; Close of the Set waits for it.
func (l *Log) Go(f func()) { l.host.wg.Go(f) }

// load reads the log. It waits until the high watermark has reached the
// epoch's start: before that the end of what was acknowledged is not known.
func (l *Log) load(r Replay) {
	defer close(l.loaded)
	if err := l.replay(r); err != nil {
		o := &l.host.o
		l.failed = fmt.Errorf("%w: load %s/%d: %w", ErrUnavailable, o.Topic, l.Partition, err)
		if errors.Is(err, server.ErrNotLeader) || errors.Is(err, server.ErrNoLeader) {
			l.failed = fmt.Errorf("%w: %w", ErrNotCoordinator, err)
		} else {
			o.Logger.Warn(o.What+" were not loaded", "partition", l.Partition, "error", err)
		}
		l.Drop() // the next request tries again
	}
}

func (l *Log) replay(r Replay) error {
	o := &l.host.o
	l.Opened = o.Clock.Read()
	end, err := l.end()
	if err != nil {
		return err
	}
	offsets, err := o.Logs.Offsets(o.Topic, l.Partition)
	if err != nil {
		return err
	}
	for at := offsets.LogStart; at < end; {
		res, err := o.Logs.Read(l.host.ctx, server.ReadRequest{
			Topic: o.Topic, Partition: l.Partition, Offset: at, MaxBytes: 1 << 20,
		})
		if err != nil {
			return err
		}
		next, err := replayAll(r, res.Batches)
		if err != nil || next <= at {
			return errors.Join(err, fmt.Errorf("replay stopped at offset %d of %d", at, end))
		}
		at = next
	}
	r.Finish()
	return nil
}

// replayAll takes record batches and returns the offset after them.
func replayAll(r Replay, b []byte) (next int64, err error) {
	var reader record.Reader
	for len(b) > 0 {
		one, rest, err := record.Split(b)
		if err != nil {
			return next, err
		}
		h, err := reader.Reset(one, 0)
		if err != nil {
			return next, err
		}
		if err := r.Batch(one, &h, &reader); err != nil {
			return next, err
		}
		if err := reader.Err(); err != nil {
			return next, err
		}
		next, b = h.NextOffset(), rest
	}
	return next, nil
}

// end waits until what the log has is committed: an earlier shard of this epoch may
// have written some of it.
func (l *Log) end() (int64, error) {
	o := &l.host.o
	wake := make(chan struct{}, 1)
	cancel, err := o.Logs.Subscribe(o.Topic, l.Partition, wake)
	if err != nil {
		return 0, err
	}
	defer cancel()
	written := int64(-1)
	for {
		offsets, err := o.Logs.Offsets(o.Topic, l.Partition)
		if err == nil && written < 0 {
			written = offsets.LogEnd
		}
		if err == nil && offsets.HighWatermark >= written {
			return offsets.HighWatermark, nil
		}
		if err != nil && !errors.Is(err, partition.ErrOffsetNotAvailable) {
			return 0, err
		}
		select {
		case <-wake:
		case <-l.gone:
			return 0, ErrNotCoordinator
		case <-l.host.ctx.Done():
			return 0, context.Cause(l.host.ctx)
		}
	}
}

// Write appends records, in the order of the calls, of which there is one at a
// time. add is told the wall clock's time. Nothing is written if there is an
// error.
func (l *Log) Write(add func(b *record.Builder, now int64)) (*replica.Pending, error) {
	l.builder.Reset(0, 0)
	return l.write(nil, add)
}

// WriteIn is Write of what is part of a producer's transaction.
func (l *Log) WriteIn(t partition.Transaction, producer int64, epoch int16, add func(b *record.Builder, now int64),
) (*replica.Pending, error) {
	l.builder.Reset(0, 0)
	l.builder.SetProducer(producer, epoch, record.NoSequence)
	l.builder.SetTransactional()
	return l.write(&t, add)
}

func (l *Log) write(t *partition.Transaction, add func(b *record.Builder, now int64)) (*replica.Pending, error) {
	if l.isGone() {
		return nil, ErrNotCoordinator
	}
	o := &l.host.o
	add(l.builder, o.Clock.Wall())
	batch := l.builder.Build(nil)
	h, err := record.ParseHeader(batch)
	if err != nil {
		return nil, err
	}
	r := partition.BatchAppend{Batch: batch, Header: h, Acks: partition.AcksAll, Cond: partition.NoConditions, Transaction: t}
	if o.Pinned {
		r.Pin = partition.PinTo(l.Epoch)
	}
	p, err := o.Logs.BeginBatch(l.host.ctx, o.Topic, l.Partition, r)
	if err != nil {
		return nil, moved(err)
	}
	return p, nil
}

// leaderCheckInterval is how often a write that waits calls CheckLeader.
const leaderCheckInterval = time.Second

// leaderChecker is the optional method of Logs. Without it, CheckLeader never fails.
type leaderChecker interface {
	CheckLeader(ctx context.Context, topic string, p int32) error
}

var _ leaderChecker = (*server.LedLogs)(nil)

// CheckLeader returns ErrUnavailable if this node is cut off and may have been replaced without knowing it.
func (l *Log) CheckLeader(ctx context.Context) error {
	o := &l.host.o
	logs, ok := o.Logs.(leaderChecker)
	if !ok {
		return nil
	}
	if err := logs.CheckLeader(ctx, o.Topic, l.Partition); err != nil {
		return fmt.Errorf("%w: %v", ErrUnavailable, err)
	}
	return nil
}

// Await waits until a write is committed.
func (l *Log) Await(p *replica.Pending) (partition.Appended, error) {
	ctx, cancel := context.WithTimeout(l.host.ctx, l.host.o.WriteWait)
	defer cancel()
	check := time.NewTicker(leaderCheckInterval)
	defer check.Stop()
	for waiting := true; waiting; {
		select {
		case <-p.Done():
			waiting = false
		case <-ctx.Done():
			waiting = false
		case <-check.C:
			if err := l.CheckLeader(ctx); err != nil {
				return partition.Appended{}, fmt.Errorf("%w: %w", err, partition.ErrOutcomeUnknown)
			}
		}
	}
	done, err := p.Wait(ctx)
	if err != nil {
		return done, moved(err)
	}
	if l.isGone() {
		return done, fmt.Errorf("%w: %w", ErrNotCoordinator, partition.ErrOutcomeUnknown) // the next one finds it in the log
	}
	return done, nil
}

// moved names the error of a write to a partition that has another leader. That a
// transaction is not open is for its producer to know.
func moved(err error) error {
	if errors.Is(err, server.ErrNotAdmitted) {
		return err
	}
	if errors.Is(err, server.ErrNotLeader) || errors.Is(err, server.ErrNoLeader) {
		return fmt.Errorf("%w: %w", ErrNotCoordinator, err)
	}
	return fmt.Errorf("%w: %w", ErrUnavailable, err)
}
