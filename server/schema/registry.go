// Package schema runs the schema registry, and encodes, decodes and validates records with its schemas.
//
// Every node has the whole registry in memory, as a Catalog that follows the metadata log. The node
// that receives a change parses and checks it, and proposes the resulting entries on the condition
// that the registry has not changed meanwhile. Nothing is parsed while the log is applied, so
// releases with different parsers still agree on the state.
package schema

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/schema/internal/catalog"
)

// Store holds the registry's entries. See server.SchemaEntries.
type Store interface {
	Revision() uint64
	Changes() (entries []meta.Entry, all bool)
	Sync(ctx context.Context) error
	Commit(ctx context.Context, version uint64, changes []meta.EntryChange) error
}

// upgradeReporter is the optional method of Store. Without it, every node counts as upgraded.
type upgradeReporter interface{ Upgraded() bool }

var _ upgradeReporter = (*server.SchemaEntries)(nil)

// upgraded reports whether every node can read what codec.Source.Legacy rules out.
func (r *Registry) upgraded() bool {
	store, ok := r.store.(upgradeReporter)
	return !ok || store.Upgraded()
}

// syncTimeout limits how long a read waits for the controller.
const syncTimeout = 2 * time.Second

// syncBackoff is how long TrySync does nothing after a failure.
const syncBackoff = 2 * time.Second

// Registry is a node's access to the cluster's schemas. It is safe for concurrent use.
type Registry struct {
	store    Store
	metrics  metrics
	bodies   *bodies
	parser   *parser
	changing *semaphore.Weighted // this node's changes take turns, because all but one would conflict

	expiredClaim uint64 // guarded by changing

	prefixes     prefixFilters
	syncFailed   atomic.Pointer[time.Time] // when TrySync last failed
	syncOverride atomic.Int64              // see SetSyncTimeout

	revision atomic.Uint64 // of the store, when the catalog was updated
	mu       sync.RWMutex
	catalog  *Catalog
	version  uint64 // of the state entry
	claim    uint64 // the version at which a node last claimed a turn
	corrupt  error
}

// New returns a registry. It starts no goroutine.
func New(store Store) *Registry {
	bodies := newBodies()
	return &Registry{
		store: store, metrics: newMetrics(), bodies: bodies, parser: newParser(bodies),
		changing: semaphore.NewWeighted(1), catalog: catalog.New(),
	}
}

// Revision changes whenever the catalog does. What a later View returns can be cached until then.
func (r *Registry) Revision() uint64 { return r.store.Revision() }

// View calls read with this node's catalog, under a lock: read must not block or call the registry.
func (r *Registry) View(read func(*Catalog) error) error {
	if r.store.Revision() != r.revision.Load() {
		r.update()
	}
	r.mu.RLock()
	defer r.mu.RUnlock()
	if r.corrupt != nil {
		return r.corrupt
	}
	return read(r.catalog)
}

func (r *Registry) update() {
	r.mu.Lock()
	defer r.mu.Unlock()
	revision := r.store.Revision()
	entries, all := r.store.Changes()
	if all {
		r.catalog, r.version, r.corrupt = catalog.New(), 0, nil
	}
	for _, e := range entries {
		if err := catalog.Apply(r.catalog, catalog.Change{Key: e.Key, Value: e.Value}); err != nil {
			r.corrupt = err
		}
		switch e.Key {
		case catalog.StateKey:
			r.version = e.Version
		case catalog.TurnKey:
			r.claim = e.Version
		}
	}
	r.revision.Store(revision)
}

// Sync waits until this node has every change that was committed before the call.
// Its errors match server.ErrUnavailable.
func (r *Registry) Sync(ctx context.Context) error { return r.syncWithin(ctx, syncTimeout) }

// SetSyncTimeout replaces every limit on the wait for the controller, so that tests do not depend on load.
func (r *Registry) SetSyncTimeout(timeout time.Duration) { r.syncOverride.Store(int64(timeout)) }

func (r *Registry) syncWithin(ctx context.Context, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(time.Duration(r.syncOverride.Load()), timeout))
	defer cancel()
	if err := r.store.Sync(ctx); err != nil {
		return fmt.Errorf("%w: this node cannot confirm that it has the latest schemas: %v", server.ErrUnavailable, err)
	}
	return nil
}

// TrySync is Sync for a read that can be outdated, but must also work without a controller.
// After a failure, it returns at once for a while, so that an outage does not delay every read.
func (r *Registry) TrySync(ctx context.Context) {
	if failed := r.syncFailed.Load(); failed != nil && time.Since(*failed) < syncBackoff {
		return
	}
	if r.Sync(ctx) != nil && ctx.Err() == nil {
		r.syncFailed.Store(new(time.Now()))
	}
}

// Find is View, but reports that something does not exist only after Sync, because this node may lag.
func (r *Registry) Find(ctx context.Context, read func(*Catalog) error) error {
	if err := r.View(read); !IsNotFound(err) {
		return err
	}
	if err := r.Sync(ctx); err != nil {
		return err
	}
	return r.View(read)
}

// Definition returns a schema's text, references, metadata and rules.
func (r *Registry) Definition(s *Schema) (Definition, error) { return r.bodies.definition(s) }
