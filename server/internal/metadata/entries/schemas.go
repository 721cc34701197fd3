package entries

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/metadata/metalog"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
)

// Schemas gives package schema access to the entries of spaces.Schemas.
type Schemas struct {
	meta     *metalog.Log
	nodes    Nodes
	revision atomic.Uint64

	mu      sync.Mutex
	started bool
	changed map[string]domain.Entry // since the last call of Changes; nil if any entry may have changed
	listed  uint64                  // the newest version in the last full list, whose events may still arrive
}

func (s *Schemas) start() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.started = true
	s.revision.Add(1)
}

func (s *Schemas) applied(events []meta.Event) {
	for _, event := range events {
		switch e := event.(type) {
		case meta.EntriesChanged:
			if e.Space == spaces.Schemas {
				s.record(e)
			}
		case meta.EntryChanged:
			if e.Space == spaces.Schemas { // a node of an older release restores a backup
				s.invalidate()
			}
		case meta.ImageReplaced:
			s.invalidate()
		}
	}
}

func (s *Schemas) record(e meta.EntriesChanged) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.changed) > meta.MaxEntryChanges { // no request has used the registry on this node
		s.changed = nil
	}
	if s.changed != nil && e.Version > s.listed {
		for _, c := range e.Changes {
			s.changed[c.Key] = domain.Entry{Space: spaces.Schemas, Key: c.Key, Value: c.Value, Version: e.Version}
		}
	}
	s.revision.Add(1)
}

func (s *Schemas) invalidate() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.changed = nil
	s.revision.Add(1)
}

// Revision increases whenever Changes has something new.
func (s *Schemas) Revision() uint64 { return s.revision.Load() }

// Changes returns the entries that have changed since the last call, deleted ones without
// a value. If all is set, they are the only entries that exist.
func (s *Schemas) Changes() (entries []domain.Entry, all bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.started {
		return nil, false
	}
	if all = s.changed == nil; all {
		entries = s.meta.Entries(spaces.Schemas)
		for _, e := range entries {
			s.listed = max(s.listed, e.Version)
		}
	} else {
		entries = slices.Collect(maps.Values(s.changed))
	}
	s.changed = map[string]domain.Entry{}
	return entries, all
}

// Upgraded reports whether the registry may store schemas that release 0.3.0 would misread.
func (s *Schemas) Upgraded() bool {
	return s.Revision() > 0 && s.meta.Allows(format.SchemaSpellings)
}

// Sync waits until this node has every change that was committed before the call.
func (s *Schemas) Sync(ctx context.Context) error { return s.meta.AwaitCommitted(ctx) }

// Commit applies changes, and returns once every live node has them. It fails with
// meta.ErrOvertaken unless the registry's state entry has the given version.
func (s *Schemas) Commit(ctx context.Context, version uint64, changes []meta.EntryChange) error {
	if err := s.meta.AwaitSchemasAgreed(ctx); err != nil {
		return err
	}
	if s.meta.RestoreInProgress() {
		return fmt.Errorf("%w: a backup is being restored; retry when the restore has finished", domain.ErrUnavailable)
	}
	index, err := s.meta.Commit(ctx, &meta.SetEntries{Space: spaces.Schemas, Changes: changes, While: []meta.EntryAt{
		{Space: spaces.Schemas, Key: spaces.SchemaStateKey, Version: version}, {Space: spaces.Restore, Key: spaces.RestoreKey},
	}})
	if err != nil {
		return err
	}
	return s.nodes.AwaitAllNodes(ctx, index)
}
