package replica

import (
	"context"
	"fmt"
	"slices"
	"sort"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server/partition"
)

// Pending is the future result of an accepted append. It uses no goroutine and may be abandoned. It is
// safe for concurrent use.
type Pending struct {
	res      partition.Appended
	err      error      // if not nil, the result instead of res
	gate     *gate      // nil if the result was known immediately
	ack      *leaderAck // set for acks=leader
	atCommit bool       // done waits for the commit, and not only for the local sync
	appended bool       // the request appended records; false for a duplicate or a rejection
	// relayed means that another node provides the result: res and err are unset until done is closed.
	relayed    bool
	resolvedAt time.Time // of a relayed result
	done       <-chan struct{}
}

// Decision previews the result of Wait without blocking. Wait can still fail, so do not send the preview to a
// client. The preview is zero for an append that was forwarded to another node (NewRelayed).
func (p *Pending) Decision() (partition.Appended, error) {
	if p.relayed {
		return partition.Appended{}, nil
	}
	return p.res, p.err
}

// Offset returns the offset of the first record. The append is neither durable nor final before Wait
// returns nil.
func (p *Pending) Offset() int64 { return p.res.Offset }

// LeaderEpoch returns the epoch in which the append was accepted.
func (p *Pending) LeaderEpoch() int32 { return p.res.LeaderEpoch }

// Done returns a channel that is closed when Wait no longer blocks.
func (p *Pending) Done() <-chan struct{} { return p.done }

// Wait returns the result: immediately for acks=none, after the local sync for acks=leader, and when the high
// watermark passes the append for acks=all. Earlier records can cause a duplicate or a rejection (a conflict,
// fence or sequence gap). Such a result is returned once those records are committed.
//
// If ctx is done first, or this node loses leadership or its disk, the error is partition.ErrOutcomeUnknown. A
// request that was going to be rejected has appended nothing, so it gets ErrNotLeader in the last two cases.
func (p *Pending) Wait(ctx context.Context) (partition.Appended, error) {
	select {
	case <-p.done:
		return p.result()
	default:
	}
	select {
	case <-p.done:
		return p.result()
	case <-ctx.Done():
		return partition.Appended{}, fmt.Errorf("%w: %v", partition.ErrOutcomeUnknown, context.Cause(ctx))
	}
}

func (p *Pending) result() (partition.Appended, error) {
	if p.gate != nil {
		if failed := p.failure(); failed != nil {
			if p.err != nil {
				return partition.Appended{}, fmt.Errorf("%w: %v", partition.ErrNotLeader, failed)
			}
			return partition.Appended{}, fmt.Errorf("%w: %v", partition.ErrOutcomeUnknown, failed)
		}
	}
	if p.err != nil {
		return partition.Appended{}, p.err
	}
	return p.res, nil
}

func (p *Pending) failure() error {
	switch {
	case p.ack != nil:
		return p.ack.err
	case p.atCommit:
		return p.gate.commitErr
	}
	return p.gate.flushErr
}

// Cycle returns the commit cycle (the store's group commit) that synced the append on this node. It
// returns nil for acks=none, or if nothing was appended. Call it after Done is closed.
func (p *Pending) Cycle() *partition.Cycle {
	if p.gate == nil || !p.appended {
		return nil
	}
	return p.gate.cycle
}

// DoneAt returns when Done was closed, or zero if it was closed from the start or the Pending is from NewRelayed.
// Call it after Done is closed.
func (p *Pending) DoneAt() time.Time {
	switch {
	case p.gate == nil:
		return p.resolvedAt
	case p.ack != nil:
		return p.ack.at
	case p.atCommit:
		return p.gate.committedAt
	}
	return p.gate.flushedAt
}

// NewRelayed returns a Pending for an append that was forwarded to another node. The first call of resolve
// sets its result. Offset and LeaderEpoch are unknown until then.
func NewRelayed() (p *Pending, resolve func(partition.Appended, error)) {
	return NewTimedRelayed(func() time.Time { return time.Time{} })
}

// NewTimedRelayed is NewRelayed with a clock for DoneAt.
func NewTimedRelayed(now func() time.Time) (p *Pending, resolve func(partition.Appended, error)) {
	done := make(chan struct{})
	p = &Pending{done: done, relayed: true}
	var once sync.Once
	return p, func(a partition.Appended, err error) {
		once.Do(func() {
			p.res, p.err, p.resolvedAt = a, err, now()
			close(done)
		})
	}
}

// closedChan is the done channel of results that need no waiting.
var closedChan = func() chan struct{} {
	ch := make(chan struct{})
	close(ch)
	return ch
}()

// gate blocks requests until an offset is synced on this node or committed. The replica's lock guards its
// fields, but a waiter may read its result without the lock once its channel is closed.
type gate struct {
	end   int64 // the requests wait for all offsets below end
	bytes int64 // the size of the gate's batch, if it has one

	flushed, committed     chan struct{} // created for the first waiter
	flushedAt, committedAt time.Time     // when these were closed
	flushErr, commitErr    error
	cycle                  *partition.Cycle // the commit cycle that synced end
	isFlushed              bool
	ack                    *leaderAck // nil unless a request has acks=leader
}

func (g *gate) flushedCh() chan struct{} {
	if g.isFlushed {
		return closedChan
	}
	if g.flushed == nil {
		g.flushed = make(chan struct{})
	}
	return g.flushed
}

func (g *gate) committedCh() chan struct{} {
	if g.committed == nil {
		g.committed = make(chan struct{})
	}
	return g.committed
}

// wakeups are channels to close after the replica's lock is released. Closing them earlier would wake
// goroutines that immediately contend for the lock.
type wakeups []chan struct{}

func (w wakeups) wake() {
	for _, ch := range w {
		close(ch)
	}
}

func (w *wakeups) add(ch chan struct{}) {
	if ch != nil {
		*w = append(*w, ch)
	}
}

// gates is a queue of gates, ordered by offset. Each appended batch adds one, and so does a request that waits
// for an offset beyond the last gate. The gates in q[:synced] are synced, and wait only for the high watermark.
type gates struct {
	q      []*gate
	synced int
	// unacknowledged is set if requests with acks=leader may wait at the synced gates.
	unacknowledged bool
}

// push adds the gate of a batch that was appended at the log's end.
func (x *gates) push(g *gate) { x.q = append(x.q, g) }

// at returns the first gate at or after offset, and creates one if there is none.
func (x *gates) at(offset int64) *gate {
	i := sort.Search(len(x.q), func(i int) bool { return x.q[i].end >= offset })
	if i < len(x.q) {
		return x.q[i]
	}
	g := &gate{end: offset}
	x.q = append(x.q, g)
	return g
}

// flush marks the gates up to end as synced, and removes those at which no request waits for
// more than that. It returns the size of the synced batches and the waiters to wake.
func (x *gates) flush(end int64, cycle *partition.Cycle, now time.Time) (bytes int64, woken wakeups) {
	i, kept := x.synced, x.synced
	for ; i < len(x.q) && x.q[i].end <= end; i++ {
		g := x.q[i]
		g.cycle, g.isFlushed, g.flushedAt = cycle, true, now
		bytes += g.bytes
		woken.add(g.flushed)
		x.unacknowledged = x.unacknowledged || g.awaitsAck()
		if g.committed != nil || g.awaitsAck() {
			x.q[kept] = g
			kept++
		}
	}
	x.q = slices.Delete(x.q, kept, i)
	x.synced = kept
	return bytes, woken
}

// commit removes the gates up to the high watermark hw, and returns their waiters.
func (x *gates) commit(hw int64, now time.Time) (woken wakeups) {
	n := 0
	for ; n < len(x.q) && x.q[n].end <= hw; n++ {
		x.q[n].committedAt = now
		woken.add(x.q[n].committed)
		woken.add(x.q[n].settleAck(nil, now))
	}
	x.q = slices.Delete(x.q, 0, n)
	x.synced = max(0, x.synced-n)
	return woken
}

// fail removes all gates, sets their error, and returns their waiters.
func (x *gates) fail(err error, now time.Time) (woken wakeups) {
	for _, g := range x.q {
		woken = append(woken, g.fail(err, now)...)
	}
	x.q, x.synced = nil, 0
	return woken
}

func (g *gate) fail(err error, now time.Time) (woken wakeups) {
	if !g.isFlushed {
		g.flushErr, g.flushedAt = err, now
		woken.add(g.flushed)
	}
	g.commitErr, g.committedAt = err, now
	woken.add(g.committed)
	woken.add(g.settleAck(err, now))
	return woken
}
