// Package metalog is the broker's access to the metadata log. It proposes commands, translates their
// errors, waits until the node's cache of topics reflects them, and reports which stored formats
// the cluster's agreed version allows. A feature changes its entries with RequireFormat and Update,
// and follows them with Watch.
package metalog

import (
	"context"
	"slices"
	"sync/atomic"

	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
)

// Log wraps the metadata log of a node. Only Applied, Advance, Changed and Watch work before Open.
type Log struct {
	Metadata
	o        *domain.Options
	progress progress
	watches  *watches

	applied     atomic.Uint64          // the index of the last entry that was passed to Applied
	nodeChanges atomic.Uint64          // registrations, fencings and removals so far
	mixedAt     atomic.Pointer[uint64] // nodeChanges when AwaitAllowed last timed out
}

// history is not part of Metadata, which is released and cannot grow.
type history interface {
	History(ctx context.Context, visit func(meta.Request, meta.Command)) error
}

var _ history = (*raft.Node)(nil)

// New returns a Log without metadata.
func New(o *domain.Options) *Log {
	return &Log{o: o, progress: progress{changed: make(chan struct{})}, watches: &watches{bySpace: map[string]func(string){}}}
}

// Open connects the Log to the metadata.
func (l *Log) Open(m Metadata) { l.Metadata = m }

// History visits the commands that this node's log still has, oldest first.
func (l *Log) History(ctx context.Context, visit func(meta.Request, meta.Command)) error {
	if h, ok := l.Metadata.(history); ok {
		return h.History(ctx, visit)
	}
	return nil
}

// Metadata is the broker's view of the metadata log; *raft.Node implements it.
type Metadata interface {
	// Propose waits until the command is applied, here or at the controller.
	Propose(ctx context.Context, cmd meta.Command) (meta.Result, error)
	// Await waits until what was applied at index is applied here.
	Await(ctx context.Context, index uint64) error
	// View reads the image under its read lock.
	View(func(*meta.Image))
	Status() raft.Status
	// Quorum returns the controller's view of each member's progress.
	Quorum(ctx context.Context) (raft.Quorum, error)
	// Ready is closed once a leader is known and the image has caught up.
	Ready() <-chan struct{}
	Members
}

// Entry finds an entry in this node's metadata.
func (l *Log) Entry(space, key string) (e meta.Entry, ok bool) {
	l.View(func(img *meta.Image) { e, ok = img.Entry(space, key) })
	return e, ok
}

// Counts returns the number of topics and partitions in the cluster.
func (l *Log) Counts() (topics, partitions int) {
	l.View(func(img *meta.Image) { topics, partitions = img.Counts() })
	return topics, partitions
}

// Secret returns the key that signs the values that nodes give to clients and accept back. The
// caller must not modify it.
func (l *Log) Secret() (secret []byte) {
	l.View(func(img *meta.Image) {
		secret = img.ClusterInfo().Secret
		if e, copied := img.Entry(spaces.SourceSecret, spaces.SourceSecret); copied {
			secret = e.Value
		}
	})
	return secret
}

// Members changes the membership of the metadata group; *raft.Node implements it. Both methods
// work on any node and are safe to retry.
type Members interface {
	// RemoveNode removes a node from the group.
	RemoveNode(ctx context.Context, node domain.NodeID) error
	// TransferController makes a voter the controller and waits until it is.
	TransferController(ctx context.Context, node domain.NodeID) error
}

// Fenced reports whether the cluster considers a node down.
func (l *Log) Fenced(id domain.NodeID) (fenced bool) {
	l.View(func(img *meta.Image) {
		n, ok := img.Broker(id)
		fenced = !ok || n.Fenced
	})
	return fenced
}

// HasController reports whether a controller is known. Without one, this node would not learn of ISR changes.
func (l *Log) HasController() bool { return l.Status().Leader != 0 }

// MemberIDs are the nodes of the metadata group, registered as brokers or not.
func (l *Log) MemberIDs() (ids []domain.NodeID) {
	l.View(func(img *meta.Image) {
		for _, m := range img.Members() {
			if !slices.Contains(ids, m.Node) {
				ids = append(ids, m.Node)
			}
		}
	})
	return ids
}

// Registered lists the registered nodes.
func (l *Log) Registered() (ids []domain.NodeID) {
	l.View(func(img *meta.Image) {
		for _, n := range img.Brokers() {
			ids = append(ids, n.ID)
		}
	})
	return ids
}
