package write

import (
	"context"
	"sync/atomic"
	"time"
)

// The client of an endless upload, such as "tail -F | curl -T -", cannot send its lines again. So the node retries
// them through a failover, and reads no faster meanwhile. See also ownproducers.go.

// holdPause is the time between the retries of a node that has lost contact with the cluster.
const holdPause = 100 * time.Millisecond

// endlessBody is the state of a body of unknown length.
type endlessBody struct {
	// The Batcher's queues share these fields.
	open     atomic.Bool // more lines may arrive
	stored   atomic.Bool // an append has succeeded
	failed   atomic.Bool // an append has failed temporarily, which ends the upload
	draining <-chan struct{}

	ids borrowedIDs
}

// holds reports whether a failed append is retried for a whole Writer.Timeout. An upload that has not stored
// anything or has been read completely fails promptly instead, so that its client can use another node.
func (e *endlessBody) holds() bool {
	if e == nil || !e.open.Load() || !e.stored.Load() || e.failed.Load() {
		return false
	}
	select {
	case <-e.draining:
		return false
	default:
		return true
	}
}

// settle takes the final error of an append.
func (e *endlessBody) settle(err error) {
	switch {
	case e == nil:
	case err == nil:
		e.stored.Store(true)
	case temporary(err):
		e.failed.Store(true)
	}
}

// awaitRetry is Broker.AwaitLeader, except that it outlasts a cut of this node while the upload is held.
func (q *sendQueue) awaitRetry(ctx context.Context) bool {
	if q.w.Broker.AwaitLeader(ctx) {
		return true
	}
	if !q.endless.holds() {
		return false
	}
	pause(ctx, holdPause)
	return ctx.Err() == nil
}

// BodyContinues reports that a body of unknown length has not ended with the next chunk. draining is
// closed when the node shuts down.
func (b *Batcher) BodyContinues(draining <-chan struct{}) {
	if !b.endless.open.Load() {
		b.endless.draining = draining
		b.endless.open.Store(true)
	}
}

// BodyEnded reports that no more lines will arrive.
func (b *Batcher) BodyEnded() { b.endless.open.Store(false) }

// Close follows the last result of a stream.
func (b *Batcher) Close() {
	if release := b.endless.ids.release; release != nil {
		release()
	}
}
