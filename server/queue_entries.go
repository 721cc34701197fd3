package server

import (
	"context"
	"fmt"
	"sync"

	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/format"
)

// QueueSpace has one metadata entry for each queue. Package queue defines the values.
const QueueSpace = "queues"

// queueGuardSpace has one empty entry, whose version orders changes that involve several queues.
const queueGuardSpace = "queue-guard"

// QueueEntries gives package queue access to the entries of QueueSpace.
type QueueEntries struct {
	b *Broker

	mu      sync.Mutex
	started bool
	changed func(name string)
}

// QueueEntries may be called before Start.
func (b *Broker) QueueEntries() *QueueEntries { return &b.queues }

// Watch sets the function that is called after an entry has changed, with an empty name if any
// of them may have. Entries can be read after its first call. It must not block.
func (q *QueueEntries) Watch(changed func(name string)) {
	q.mu.Lock()
	q.changed = changed
	q.mu.Unlock()
	q.notify("")
}

func (q *QueueEntries) start() {
	q.mu.Lock()
	q.started = true
	q.mu.Unlock()
	q.notify("")
}

func (q *QueueEntries) notify(name string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.started && q.changed != nil {
		q.changed(name)
	}
}

func (q *QueueEntries) applied(events []meta.Event) {
	for _, event := range events {
		switch e := event.(type) {
		case meta.EntryChanged:
			if e.Space == QueueSpace {
				q.notify(e.Key)
			}
		case meta.ImageReplaced:
			q.notify("")
		}
	}
}

// Get returns the entry of a queue from this node's metadata.
func (q *QueueEntries) Get(name string) (e Entry, ok bool) {
	q.b.meta.View(func(img *meta.Image) { e, ok = img.Entry(QueueSpace, name) })
	return e, ok
}

// List returns all entries from this node's metadata.
func (q *QueueEntries) List() (list []Entry) {
	q.b.meta.View(func(img *meta.Image) { list = img.Entries(QueueSpace) })
	return list
}

// TopicName finds a topic in this node's metadata. Unlike Broker.TopicByID, it is up to date after Sync.
func (q *QueueEntries) TopicName(id TopicID) (name string, ok bool) {
	q.b.meta.View(func(img *meta.Image) {
		if t, found := img.TopicByID(id); found {
			name, ok = t.Name, true
		}
	})
	return name, ok
}

// Restoring reports whether this node knows of a restore in progress.
func (q *QueueEntries) Restoring() (yes bool) {
	q.b.meta.View(func(img *meta.Image) { _, yes = img.Entry(restoreSpace, restoreKey) })
	return yes
}

// Sync waits until this node has every change that was committed before the call.
func (q *QueueEntries) Sync(ctx context.Context) error { return q.b.awaitCommitted(ctx) }

// AwaitTopics waits until Broker.Topic and Broker.TopicByID show every change that this node has applied.
func (q *QueueEntries) AwaitTopics(ctx context.Context) error {
	q.b.pending.mu.Lock()
	index := q.b.pending.index
	q.b.pending.mu.Unlock()
	return q.b.cache.awaitIndex(ctx, index)
}

// Allowed reports whether every node supports queues. It waits briefly in a cluster that has just started.
func (q *QueueEntries) Allowed(ctx context.Context) bool {
	return q.b.allows(format.Queues) || q.b.awaitAllowed(ctx, format.Queues)
}

// AwaitedNodes names the nodes because of which Allowed is false.
func (q *QueueEntries) AwaitedNodes(ctx context.Context) string {
	return raft.AwaitedNodes(ctx, q.b.meta)
}

// Guard is Sync, and also invalidates all earlier guards. A change that carries the result
// therefore fails unless its proposer has seen every other guarded change.
func (q *QueueEntries) Guard(ctx context.Context) (guard uint64, err error) {
	// An upgraded single node is Allowed before its first heartbeat, but a guarded change needs the agreed version.
	if err := q.b.cache.await(ctx, func() bool { return q.b.agreedOn(format.Queues) }); err != nil {
		return 0, fmt.Errorf("%w: the cluster has not agreed on a version yet: %v", ErrUnavailable, err)
	}
	res, err := q.b.propose(IgnoreWrites(ctx), &meta.SetEntry{Space: queueGuardSpace, Key: queueGuardSpace})
	if err == nil {
		err = q.b.cache.awaitIndex(ctx, res.Index)
	}
	if err != nil {
		return 0, fmt.Errorf("%w: %v", ErrUnavailable, err) // no queue has changed, whatever became of the guard
	}
	return uint64(res.Value), nil
}

// Set replaces the entry of a queue, or deletes it if value is nil, and returns the change's
// index once this node has applied it. It fails with meta.ErrConflict unless the entry has the
// given version (0: absent), and with meta.ErrOvertaken if guard is neither 0 nor the latest.
func (q *QueueEntries) Set(ctx context.Context, name string, value []byte, version, guard uint64) (index uint64, err error) {
	cmd := &meta.SetEntry{Space: QueueSpace, Key: name, Value: value, Delete: value == nil, Check: true, IfVersion: version}
	if guard != 0 {
		cmd.While = []meta.EntryAt{{Space: queueGuardSpace, Key: queueGuardSpace, Version: guard}}
	}
	res, err := q.b.propose(ctx, cmd)
	if err != nil {
		return 0, err
	}
	if err := q.b.cache.awaitIndex(ctx, res.Index); err != nil {
		return 0, fmt.Errorf("%w: %w", ErrOutcomeUnknown, err)
	}
	return res.Index, nil
}

// AwaitVisible waits until every live node has applied the change with this index.
func (q *QueueEntries) AwaitVisible(ctx context.Context, index uint64) error {
	return q.b.awaitAllNodes(ctx, index)
}

// MetadataChanged returns a channel that is closed after the next change of the metadata, such
// as a new topic, partition or leader.
func (b *Broker) MetadataChanged() <-chan struct{} {
	b.cache.mu.RLock()
	defer b.cache.mu.RUnlock()
	return b.cache.changed
}
