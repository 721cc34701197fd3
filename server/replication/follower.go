package replication

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/peer"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/storage/plog"
)

// These control a follower's retries.
const (
	// The delay before redialing starts at firstRedial and doubles up to lastRedial, plus jitter. The low
	// maximum finds a restarted leader quickly.
	firstRedial = 10 * time.Millisecond
	lastRedial  = 500 * time.Millisecond
	// refusedRetry is the delay before a rejected position is resent. Rejections are usually brief,
	// because metadata reaches the leader and the follower at different times.
	refusedRetry = 50 * time.Millisecond
	// diskProbeRounds is the number of retry rounds (refusedRetry apart) between two probes of a full disk. While
	// the disk is full, partitions stop requesting batches. A probe resumes one of them, to find out whether there
	// is space again and whether the leader has trimmed its log.
	diskProbeRounds = 4
	// maxRepairs limits how many repairs (log truncations, log resets, snapshot installs) run concurrently.
	maxRepairs = 16
	// bulkBytes is the message size from which a follower requests more batches before it has synced these, if the
	// leader has not kept the request open. After a smaller message, the request travels with the report of the sync.
	bulkBytes = 64 << 10
)

// Followed is a partition that this node follows, as its Fetcher uses it. If epoch is no longer the
// partition's leader epoch, the methods do nothing and return partition.ErrStaleLeaderEpoch.
type Followed interface {
	// Position returns where the log ends. ok is false if there is nothing to fetch, because this node is
	// the leader or the log must not be written.
	Position() (p Position, ok bool)
	// Follow appends batches, which it may retain, and adopts the leader's high watermark and log start.
	// It may block until earlier batches are synced. After partition.ErrDiskFull, the Fetcher pauses the
	// partition.
	Follow(ctx context.Context, epoch int32, a partition.FetchAnswer, batches []byte) error
	// Diverged truncates the log. d is the last epoch that both logs may share, with its end offset on the leader.
	Diverged(ctx context.Context, epoch int32, d partition.EpochEnd) error
	// Reset empties the log and restarts it at offset start.
	Reset(ctx context.Context, epoch int32, start int64) error
	// TakeState installs the leader's snapshot of the producers, idempotency keys and fence, and makes it durable.
	TakeState(ctx context.Context, epoch int32, state []byte) error
	// Watch calls fn, which must not block, whenever the position changes.
	Watch(fn func()) (cancel func())
}

// syncTimer is implemented by a Followed that knows the node's other writes, which a catch-up should not delay.
type syncTimer interface {
	LiveSyncTime() time.Duration
}

var _ syncTimer = (*replica.Replica)(nil) // the broker's and the simulator's Followed types embed a Replica

// Dial opens a replication connection to a leader.
type Dial func(ctx context.Context, leader int32) (peer.Conn, error)

// Fetcher replicates the partitions that one other node leads. Run dials and receives, and starts a second
// goroutine that sends.
type Fetcher struct {
	leader int32
	dial   Dial
	epoch  func() uint64 // returns this node's broker epoch
	logger *slog.Logger
	wake   chan struct{}
	sem    chan struct{}
	sleep  func(context.Context, time.Duration) bool

	mu       sync.Mutex
	parts    map[plog.ID]*fetchedPartition
	changed  []*fetchedPartition // partitions whose position must be sent, each at most once
	dropped  []plog.ID           // partitions to remove from the session
	rejected []*fetchedPartition // partitions whose position is resent after refusedRetry
	paused   []*fetchedPartition // partitions that request no batches because the disk is full, oldest first
	rounds   int                 // number of calls of Fetcher.retry so far
	received int                 // fragments that need a receipt
	liveSync time.Duration       // for the next receipt
	// partial belongs to the receiving goroutine.
	partial reassembly
	// disconnect closes the connection. It is set before the connection's goroutines start.
	disconnect func()
	broken     bool // disconnect was called; only Take reads it, when a simulator drives the Fetcher
}

// fetchedPartition is the state of one partition in a Fetcher. Fetcher.mu guards it.
type fetchedPartition struct {
	id        plog.ID
	followed  Followed
	cancel    func()
	queued    bool
	repairing bool // the log is being truncated or reset, or a snapshot installed; responses are ignored
	// repairs counts the starts and ends of repairs. A position that was read before the last one may be outdated.
	repairs  atomic.Uint64
	rejected bool // in Fetcher.rejected
	paused   bool // in Fetcher.paused
	// requested means that a request for batches is outstanding. Unrequested batches are dropped, because
	// the log may have changed since the leader sent them.
	requested bool
	// streaming means that the leader has kept the request open, and that the log has all batches sent for it so far.
	streaming bool
	// withdraw means that the leader may still be sending batches that are dropped here.
	withdraw bool
	// appending is true while followed.Follow runs. That call may change the position several times. Each change
	// only sets resend, so that the position is sent once, after the call.
	appending, resend bool
	// lastSent is the last position sent on this connection, or zero.
	lastSent Position
	removed  bool
}

// endRequest makes the partition drop batches until it has sent a new request.
func (c *fetchedPartition) endRequest() { c.requested, c.streaming = false, false }

// NewFetcher returns a Fetcher for the partitions of leader. epoch returns this node's current broker
// epoch.
func NewFetcher(leader int32, dial Dial, epoch func() uint64, logger *slog.Logger) *Fetcher {
	return &Fetcher{
		leader: leader, dial: dial, epoch: epoch, logger: logger,
		wake: make(chan struct{}, 1), sem: make(chan struct{}, maxRepairs), sleep: retry.Sleep,
		parts: make(map[plog.ID]*fetchedPartition),
	}
}

// Add starts replicating a partition, and replaces any earlier entry for it.
func (f *Fetcher) Add(id plog.ID, followed Followed) {
	f.Remove(id)
	c := &fetchedPartition{id: id, followed: followed}
	f.mu.Lock()
	f.parts[id] = c
	f.mu.Unlock()
	cancel := followed.Watch(func() { f.enqueue(c) })
	f.mu.Lock()
	c.cancel = cancel
	f.mu.Unlock()
	f.enqueue(c)
}

// Remove stops replicating a partition. Responses in flight are dropped, either by the Fetcher or by the
// partition's leader epoch check.
func (f *Fetcher) Remove(id plog.ID) {
	f.mu.Lock()
	c := f.parts[id]
	delete(f.parts, id)
	var cancel func()
	if c != nil {
		c.removed, cancel = true, c.cancel
		f.dropped = append(f.dropped, id)
	}
	f.mu.Unlock()
	if cancel != nil {
		cancel()
	}
	f.signal()
}

// Len returns the number of partitions being replicated.
func (f *Fetcher) Len() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.parts)
}

// Run replicates until ctx is done, and redials whenever the connection fails. It does not dial while it
// has no partitions, because the leader may have left the cluster.
func (f *Fetcher) Run(ctx context.Context) {
	wait := firstRedial
	for f.awaitPartitions(ctx) {
		began := time.Now()
		err := f.runConnection(ctx)
		if ctx.Err() != nil {
			return
		}
		f.logger.Debug("replication connection ended", "leader", f.leader, "error", err)
		if time.Since(began) > lastRedial {
			wait = firstRedial
		}
		retry.Sleep(ctx, wait+rand.N(wait))
		wait = min(2*wait, lastRedial)
	}
}

// awaitPartitions waits until there is a partition to replicate. It returns false if ctx is done first.
func (f *Fetcher) awaitPartitions(ctx context.Context) bool {
	for ctx.Err() == nil {
		if f.Len() > 0 {
			return true
		}
		select {
		case <-f.wake: // consuming the signal is safe: a new connection sends all positions
		case <-ctx.Done():
		}
	}
	return false
}

// runConnection dials the leader and replicates until the connection fails.
func (f *Fetcher) runConnection(ctx context.Context) error {
	conn, err := f.dial(ctx, f.leader)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer stop()
	f.disconnect = cancel
	f.restart()
	var wg sync.WaitGroup
	sent := make(chan error, 1)
	wg.Go(func() {
		sent <- f.send(ctx, conn)
		_ = conn.Close()
	})
	received := f.receive(ctx, conn, &wg)
	cancel()
	_ = conn.Close()
	wg.Wait()
	return errors.Join(received, <-sent)
}

// restart resets the session state, so that a new connection sends every position.
func (f *Fetcher) restart() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.dropped, f.received, f.partial = f.dropped[:0], 0, reassembly{}
	f.changed, f.rejected, f.paused = f.changed[:0], nil, nil
	for _, c := range f.parts {
		c.endRequest()
		c.paused, c.rejected, c.withdraw, c.appending, c.lastSent = false, false, false, false, Position{}
		c.queued = true
		f.changed = append(f.changed, c)
	}
}

func (f *Fetcher) enqueue(c *fetchedPartition) {
	f.mu.Lock()
	if c.appending {
		c.resend = true
		f.mu.Unlock()
		return
	}
	if !c.queued && !c.removed && !c.repairing {
		c.queued = true
		f.changed = append(f.changed, c)
	}
	f.mu.Unlock()
	f.signal()
}

func (f *Fetcher) signal() {
	wake.Signal(f.wake)
}

// send sends positions as they change.
func (f *Fetcher) send(ctx context.Context, conn peer.Conn) error {
	var msg []byte
	var m Fetch
	retry := time.NewTimer(refusedRetry)
	retry.Stop()
	defer retry.Stop()
	var due <-chan time.Time // nil while no retry is scheduled
	for {
		if msg = f.next(msg[:0], &m); len(msg) > 0 && ctx.Err() == nil { // no request may follow a disconnect
			if err := conn.Send(msg); err != nil {
				return err
			}
			continue
		}
		if due == nil && f.needsRetry() {
			retry.Reset(refusedRetry)
			due = retry.C
		}
		select {
		case <-f.wake:
		case <-due:
			due = nil
			f.retry()
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// next appends the next message to dst, if there is one: a receipt, or else the changed positions. m is scratch space.
func (f *Fetcher) next(dst []byte, m *Fetch) []byte {
	f.mu.Lock()
	received, liveSync := f.received, f.liveSync
	f.received = 0
	f.mu.Unlock()
	if received > 0 {
		return appendReceipt(dst, received, liveSync)
	}
	m.BrokerEpoch = f.epoch()
	if m.Positions = f.positions(m.Positions[:0]); len(m.Positions) == 0 {
		return dst
	}
	return AppendFetch(dst, m)
}

// retryLater schedules the partition's position, which the leader rejected, to be resent after refusedRetry.
func (f *Fetcher) retryLater(c *fetchedPartition) {
	f.mu.Lock()
	if !c.rejected && !c.removed {
		c.rejected = true
		f.rejected = append(f.rejected, c)
	}
	f.mu.Unlock()
	f.signal()
}

func (f *Fetcher) needsRetry() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.rejected)+len(f.paused) > 0
}

// retry queues the rejected positions again. Every diskProbeRounds calls, it also resumes one paused partition.
func (f *Fetcher) retry() {
	f.mu.Lock()
	rejected := f.rejected
	f.rejected = nil
	for _, c := range rejected {
		c.rejected = false
	}
	f.rounds++
	probe := f.rounds%diskProbeRounds == 0
	f.mu.Unlock()
	for _, c := range rejected {
		f.enqueue(c)
	}
	if probe {
		f.resume(1)
	}
}

// resume lets up to n of the partitions that were paused because the disk was full request batches again.
func (f *Fetcher) resume(n int) {
	f.mu.Lock()
	n = min(n, len(f.paused))
	resumed := f.paused[:n]
	f.paused = f.paused[n:]
	for _, c := range resumed {
		c.paused = false
	}
	f.mu.Unlock()
	for _, c := range resumed {
		f.enqueue(c)
	}
}

// positions dequeues the changes for one message, at most MaxPartitions, and appends them to dst.
func (f *Fetcher) positions(dst []Position) []Position {
	f.mu.Lock()
	n := min(len(f.dropped), MaxPartitions)
	for _, id := range f.dropped[:n] {
		dst = append(dst, Position{ID: id, Gone: true})
	}
	f.dropped = append(f.dropped[:0], f.dropped[n:]...)
	n = min(len(f.changed), MaxPartitions-n)
	take := append([]*fetchedPartition(nil), f.changed[:n]...)
	f.changed = append(f.changed[:0], f.changed[n:]...)
	for _, c := range take {
		c.queued = false
	}
	f.mu.Unlock()
	for _, c := range take {
		repairs := c.repairs.Load()
		p, ok := c.followed.Position()
		if !ok {
			continue
		}
		f.mu.Lock()
		// A position after a removal would add the partition to the session again. The end of a repair queues a new one.
		if c.removed || c.repairs.Load() != repairs {
			f.mu.Unlock()
			continue
		}
		p.ID = c.id
		changed := p != c.lastSent
		c.lastSent = p
		p.Wants = !c.requested && !c.repairing && !c.paused
		p.Withdraws = c.withdraw && !p.Wants
		c.requested, c.withdraw = c.requested || p.Wants, false
		f.mu.Unlock()
		if changed || p.Wants || p.Withdraws {
			dst = append(dst, p)
		}
	}
	return dst
}

// runner runs repairs (such as log truncations) in the background; *sync.WaitGroup implements it.
type runner interface{ Go(func()) }

// receive handles the leader's responses until the connection fails. Log repairs, such as truncations, run on wg.
func (f *Fetcher) receive(ctx context.Context, conn peer.Conn, wg runner) error {
	for {
		msg, err := conn.Receive()
		if err != nil {
			return err
		}
		if err := f.handleMessage(ctx, msg, wg); err != nil {
			return err
		}
	}
}

// handleMessage handles each response in a message. The partitions may retain parts of msg.
func (f *Fetcher) handleMessage(ctx context.Context, msg []byte, wg runner) error {
	if isMarked(msg) {
		var err error
		if msg, err = f.partial.add(msg); err != nil {
			return err
		}
		f.mu.Lock()
		f.received++
		f.mu.Unlock()
		f.signal()
	}
	var d Data
	for bulk := len(msg) >= bulkBytes; len(msg) > 0; {
		var err error
		if msg, err = DecodeData(msg, &d); err != nil {
			return err
		}
		if err := f.handleData(ctx, &d, bulk, wg); err != nil {
			return err
		}
	}
	return nil
}

// handleData handles the response for one partition.
func (f *Fetcher) handleData(ctx context.Context, d *Data, bulk bool, wg runner) error {
	f.mu.Lock()
	c := f.parts[d.ID]
	skip := c == nil || c.repairing || len(d.Batches) > 0 && !c.requested || d.Continued && !c.streaming
	f.mu.Unlock()
	if skip && c != nil && d.Code == CodeState { // the leader would take the next request as its confirmation
		f.disconnect()
		return errDisconnected
	} else if skip {
		return nil
	}
	switch d.Code {
	case CodeOK:
		return f.follow(ctx, c, d, bulk)
	case CodeDiverging:
		// Copy the values, because d is reused while the repair runs.
		epoch, end := d.LeaderEpoch, partition.EpochEnd{Epoch: d.DivergingEpoch, End: d.DivergingEnd}
		f.repair(ctx, c, wg, func() error { return c.followed.Diverged(ctx, epoch, end) })
	case CodeBelowStart:
		epoch, start := d.LeaderEpoch, d.LogStart
		f.repair(ctx, c, wg, func() error { return c.followed.Reset(ctx, epoch, start) })
	case CodeState:
		epoch, state := d.LeaderEpoch, bytes.Clone(d.Batches)
		f.repair(ctx, c, wg, func() error {
			err := c.followed.TakeState(ctx, epoch, state)
			if err != nil && !errors.Is(err, partition.ErrStaleLeaderEpoch) {
				if ctx.Err() == nil {
					f.warnRepair(c, err)
				}
				f.disconnect() // the leader sends the state only once per session
			}
			return err
		})
	default:
		f.mu.Lock()
		c.endRequest()
		f.mu.Unlock()
		f.retryLater(c)
	}
	return nil
}

// follow appends a response's batches. It queues the partition's position, unless that can wait for their sync.
func (f *Fetcher) follow(ctx context.Context, c *fetchedPartition, d *Data, bulk bool) error {
	f.mu.Lock()
	c.appending, c.resend = true, len(d.Batches) > 0
	f.mu.Unlock()
	answer := partition.FetchAnswer{HighWatermark: d.HighWatermark, LogStart: d.LogStart, Traced: d.Traced}
	err := c.followed.Follow(ctx, d.LeaderEpoch, answer, d.Batches)
	full := errors.Is(err, partition.ErrDiskFull)
	f.mu.Lock()
	if timer, ok := c.followed.(syncTimer); ok {
		f.liveSync = timer.LiveSyncTime()
	}
	if full && !c.paused {
		c.paused, f.paused = true, append(f.paused, c)
	}
	hasSpace := err == nil && len(d.Batches) > 0 && len(f.paused) > 0
	c.appending = false
	if len(d.Batches) > 0 && d.Open && err == nil {
		c.streaming = c.requested
	} else if len(d.Batches) > 0 {
		c.endRequest()
		c.withdraw = d.Open
	}
	resend, reported := c.resend, c.lastSent
	f.mu.Unlock()
	if (d.Open || !bulk) && err == nil && len(d.Batches) > 0 {
		// Read the position only after appending is cleared, so that a sync that ends later is not missed.
		p, ok := c.followed.Position()
		if d.Open {
			resend = !ok || p.Flushed != reported.Flushed || p.LeaderEpoch != reported.LeaderEpoch
		} else {
			resend = !ok || p.Flushed == p.Offset || p.Offset <= d.HighWatermark // synced already, or catching up
		}
	}
	if resend {
		f.enqueue(c)
	}
	if hasSpace {
		f.resume(math.MaxInt)
	}
	if err != nil && !full && !errors.Is(err, partition.ErrStaleLeaderEpoch) {
		return fmt.Errorf("follow: %w", err)
	}
	return nil
}

// repair runs fn (a log truncation, log reset or snapshot install) on wg, then queues the partition's new position.
func (f *Fetcher) repair(ctx context.Context, c *fetchedPartition, wg runner, fn func() error) {
	f.mu.Lock()
	c.repairing = true
	c.repairs.Add(1)
	c.endRequest()
	f.mu.Unlock()
	wg.Go(func() {
		select {
		case f.sem <- struct{}{}:
			if err := fn(); err != nil && ctx.Err() == nil {
				f.warnRepair(c, err)
				f.sleep(ctx, refusedRetry)
			}
			<-f.sem
		case <-ctx.Done():
		}
		f.mu.Lock()
		c.repairing = false
		c.repairs.Add(1)
		if c.paused { // the leader ignores its reports until it requests batches
			c.paused, f.paused = false, slices.DeleteFunc(f.paused, func(p *fetchedPartition) bool { return p == c })
		}
		f.mu.Unlock()
		f.enqueue(c)
	})
}

func (f *Fetcher) warnRepair(c *fetchedPartition, err error) {
	f.logger.Warn("follower repair failed", "topic_id", fmt.Sprintf("%x", c.id.Topic),
		"partition", c.id.Partition, "leader", f.leader, "error", err)
}
