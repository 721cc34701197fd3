package write

import (
	"context"
	"crypto/rand"
	"sync/atomic"
	"time"

	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

// The client of an endless upload, such as "tail -F | curl -T -", cannot send its lines again. So the node retries
// them through a failover, and reads no faster meanwhile. A retry after an unknown outcome must not store a line
// twice, so an upload without an Idempotency-Key gets a random key, and its batches get manifests (keyedupload.go).
// That key never returns in another request, so the lines are placed as they are without a key.

// holdPause is the time between the retries of a node that has lost contact with the cluster.
const holdPause = 100 * time.Millisecond

// endlessBody is the state of a body of unknown length. The Batcher and its queues share it.
type endlessBody struct {
	open     atomic.Bool // more lines may arrive
	stored   atomic.Bool // an append has succeeded
	failed   atomic.Bool // an append has failed temporarily, which ends the upload
	draining <-chan struct{}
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

// note takes the final result of an append.
func (e *endlessBody) note(err error) {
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
	if b.endless.open.Load() {
		return
	}
	b.endless.draining = draining
	b.endless.open.Store(true)
	if b.req.IdempotencyKey == "" && b.req.Producer == nil && b.req.Acks != partition.AcksNone {
		b.upload.ownKey = rand.Text()[:ownKeyLength]
	}
}

// ownKeyLength is the number of base32 digits in a random key, which has 80 bits.
const ownKeyLength = 16

// BodyEnded reports that no more lines will arrive.
func (b *Batcher) BodyEnded() { b.endless.open.Store(false) }

// addEndless is Add for an upload with a random key. It returns false if rec needs no manifest, or cannot have one.
func (b *Batcher) addEndless(rec *recordjson.Record, number int32, line int64) (res Result, ok bool) {
	u, p := &b.upload, b.partition(number)
	if !u.planned {
		b.planEndless()
	}
	limit := b.req.Limits.MaxMessageBytes
	fits := limit <= 0 || record.HeaderLen+sizeOf(rec)+u.storedSize(u.reserved) <= limit
	if ok = u.plan != nil && fits && p.mayFailOver; ok != (p.lines.Len() > 0) {
		b.send(p) // a manifest lists all lines of its batch
	}
	if !ok {
		return res, false
	}
	return b.addLine(p, rec, line, 0, true), true // a retry has the same lines, so it needs no digests
}

// planEndless runs once per chunk. There is no plan while some node cannot read manifests.
func (b *Batcher) planEndless() {
	u, planner := &b.upload, b.w.Broker.uploads
	u.planned = true
	if u.plan != nil || planner == nil {
		return
	}
	req := server.UploadRequest{Topic: b.req.Topic, Partition: b.req.Partition, Key: u.ownKey, User: b.req.User, NewKey: true}
	if plan, err := planner.PlanUpload(b.ctx, req); err == nil && plan != nil {
		u.plan, u.key = plan, partition.ScopedKey{Owner: plan.Owner, Key: u.ownKey}
		u.reserved = partition.ManifestSize(u.key)
	}
}

// mayFailOver reports whether an append to a partition can have an unknown outcome while this node runs.
func (b *Batcher) mayFailOver(number int32) bool {
	if b.req.Topic.ReplicationFactor > 1 {
		return true
	}
	leader, _ := b.w.Broker.Leader(b.req.Topic.Name, number) // if the topic is deleted, the append reports it
	return !leader.Here
}
