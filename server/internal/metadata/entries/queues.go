package entries

import (
	"context"
	"fmt"
	"sync"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/base/outcome"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/metadata/metalog"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
)

// Queues gives package queue access to the entries of spaces.Queues.
type Queues struct {
	meta  *metalog.Log
	nodes Nodes

	mu      sync.Mutex
	started bool
	changed func(name string)
}

// Watch sets the function that is called after an entry has changed, with an empty name if any
// of them may have. Entries can be read after its first call. It must not block.
func (q *Queues) Watch(changed func(name string)) {
	q.mu.Lock()
	q.changed = changed
	q.mu.Unlock()
	q.notify("")
}

func (q *Queues) start() {
	q.mu.Lock()
	q.started = true
	q.mu.Unlock()
	q.notify("")
}

func (q *Queues) notify(name string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.started && q.changed != nil {
		q.changed(name)
	}
}

// Get returns the entry of a queue from this node's metadata.
func (q *Queues) Get(name string) (e domain.Entry, ok bool) {
	return q.meta.Entry(spaces.Queues, name)
}

// List returns all entries from this node's metadata.
func (q *Queues) List() []domain.Entry { return q.meta.Entries(spaces.Queues) }

// TopicName finds a topic in this node's metadata. Unlike the cache of topics, it is up to date after Sync.
func (q *Queues) TopicName(id domain.TopicID) (name string, ok bool) {
	q.meta.View(func(img *meta.Image) {
		if t, found := img.TopicByID(id); found {
			name, ok = t.Name, true
		}
	})
	return name, ok
}

// Restoring reports whether this node knows of a restore in progress.
func (q *Queues) Restoring() (yes bool) { return q.meta.RestoreInProgress() }

// ReadOnly returns why the cluster rejects changes, or nil. draining means that its queues must stop delivering.
func (q *Queues) ReadOnly() (draining bool, reason error) {
	s := q.meta.ReadOnly()
	return s.Fence.Stage != 0, s.Err()
}

// Sync waits until this node has every change that was committed before the call.
func (q *Queues) Sync(ctx context.Context) error { return q.meta.AwaitCommitted(ctx) }

// AwaitTopics waits until the cache of topics reflects every change that this node has applied.
func (q *Queues) AwaitTopics(ctx context.Context) error { return q.meta.AwaitLoaded(ctx) }

// Allowed reports whether every node supports queues. It waits briefly in a cluster that has just started.
func (q *Queues) Allowed(ctx context.Context) bool {
	return q.meta.AwaitAllowed(ctx, spaces.Of(spaces.Queues).Format)
}

// Allows reports whether every node supports a later feature of queues.
func (q *Queues) Allows(f format.Feature) bool { return q.meta.Allows(f) }

// AwaitAllowed is Allows, but waits briefly in a cluster that has just started.
func (q *Queues) AwaitAllowed(ctx context.Context, f format.Feature) bool {
	return q.meta.AwaitAllowed(ctx, f)
}

// AwaitedNodes names the nodes that keep Allowed false.
func (q *Queues) AwaitedNodes(ctx context.Context) string {
	return q.meta.AwaitedNodes(ctx)
}

// Guard is Sync, and also invalidates all earlier guards. A change that carries the result
// therefore fails unless its proposer has seen every other guarded change.
func (q *Queues) Guard(ctx context.Context) (guard uint64, err error) {
	if err := q.meta.RequireFormat(ctx, spaces.Of(spaces.QueueGuard).Format, domain.ErrUnavailable); err != nil {
		return 0, err
	}
	res, err := q.meta.Propose(outcome.Ignore(ctx), &meta.SetEntry{Space: spaces.QueueGuard, Key: spaces.QueueGuard})
	if err == nil {
		err = q.meta.AwaitIndex(ctx, res.Index)
	}
	if err != nil {
		return 0, fmt.Errorf("%w: %v", domain.ErrUnavailable, err) // no queue has changed, even if the guard was written
	}
	return uint64(res.Value), nil
}

// Set replaces the entry of a queue, or deletes it if value is nil, and returns the change's
// index once this node has applied it. It fails with meta.ErrConflict unless the entry has the
// given version (0: absent), and with meta.ErrOvertaken if guard is neither 0 nor the latest.
func (q *Queues) Set(ctx context.Context, name string, value []byte, version, guard uint64) (index uint64, err error) {
	cmd := &meta.SetEntry{Space: spaces.Queues, Key: name, Value: value, Delete: value == nil, Check: true, IfVersion: version}
	if guard != 0 {
		cmd.While = []meta.EntryAt{{Space: spaces.QueueGuard, Key: spaces.QueueGuard, Version: guard}}
	}
	return q.meta.Commit(ctx, cmd)
}

// AwaitVisible waits until every live node has applied the change with this index.
func (q *Queues) AwaitVisible(ctx context.Context, index uint64) error {
	return q.nodes.AwaitAllNodes(ctx, index)
}
