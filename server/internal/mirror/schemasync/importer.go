// Package schemasync is a mirror's continuous import of schemas with their ids.
//
// From the first round until Release, the local registry is in IMPORT mode and takes new versions only from the
// Importer, so no local client can take an id that the source will assign. Nothing is permanently deleted or overwritten.
// The exception are the subjects that schema.Registry.OpenSubjects gives to local clients, whose ids are far higher.
package schemasync

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/server/internal/mirror/schemacopy"
	"github.com/chroniklog/chronik/server/schema"
)

const (
	// maxSkipped limits Result.Skipped, and maxNamed the items in an error.
	maxSkipped = 20
	maxNamed   = 3
)

var (
	// ErrConflict means that an id or version stands for another schema here than in the source.
	ErrConflict = errors.New("the source registry conflicts with this cluster's schemas")
	// ErrIncomplete means that some ids of the source do not resolve here.
	ErrIncomplete = errors.New("not every schema of the source registry was imported")
)

// Result is the state after a round.
type Result struct {
	// Versions is how many of the source's versions are here, including earlier rounds and soft-deleted versions.
	Versions int
	// Skipped describes what could not be copied, and why. A long list ends with the number of the remaining items.
	Skipped []string
	// Deferred is how many configs remain for SyncDeferred.
	Deferred int
}

// Importer copies one source into the local registry. It is not safe for concurrent use.
type Importer struct {
	// Moved, if set, returns a test for the subjects of the topics that clients write in this cluster, or nil if
	// subjects cannot be opened. It keeps an import from overwriting what an earlier mirror has left to a team.
	Moved func() func(subject string) bool

	local  *schema.Registry
	source *cache
	err    error // of an invalid Source

	deferred map[string]schema.Config // the local configs after SyncAll, by subject

	equal equalities
	// last is the outcome of the last plan, which holds while both revisions do.
	last          *outcome
	localRevision uint64
	cacheRevision uint64
}

// New returns an importer. It sends no request.
func New(local *schema.Registry, s Source) *Importer {
	conn, err := connect(s, attempts)
	return &Importer{local: local, source: newCache(conn), err: err, deferred: map[string]schema.Config{}}
}

// Continue is New, but keeps what an earlier importer, which may be nil, has read from the same registry as the same user.
func Continue(earlier *Importer, local *schema.Registry, s Source) *Importer {
	next := New(local, s)
	if earlier == nil || earlier.err != nil || next.err != nil {
		return next
	} else if was := earlier.source.conn.source; was.URL != s.URL || was.User != s.User {
		return next
	}
	earlier.source.conn = next.source.conn
	return earlier
}

// Sync copies what has changed. New ids and subjects arrive at once, and other changes when their subject has its turn.
// If ctx ends, the next call continues the work.
func (i *Importer) Sync(ctx context.Context) (Result, error) {
	err := i.round(ctx, true)
	return i.result(), err
}

// SyncNew is Sync for only the new ids and subjects, which takes a few requests.
func (i *Importer) SyncNew(ctx context.Context) (Result, error) {
	err := i.round(ctx, false)
	return i.result(), err
}

// SyncAll copies every change of a version, and with SyncDeferred the configs of the final subjects, which no round will follow.
// It fails unless each of the source's ids resolves here to the same schema.
func (i *Importer) SyncAll(ctx context.Context, final func(subject string) bool) (Result, error) {
	if i.err != nil {
		return i.result(), i.err
	}
	subjects := slices.DeleteFunc(slices.Sorted(maps.Keys(i.source.subjects)), func(name string) bool { return !final(name) || i.isLocal(name) })
	now := min(len(subjects), finalConfigs)
	err := i.source.readConfigs(ctx, subjects[:now])
	if err == nil {
		err = i.source.forgetChanged(ctx)
	}
	if errors.Is(err, errNoListing) {
		i.source, i.equal, i.last, now = newCache(i.source.conn), nil, nil, len(subjects)
	} else if err != nil {
		return i.result(), explain(err)
	}
	// The second round finds the ids that the source assigned during the first, and compares what that has stored.
	for range 2 {
		if err := i.round(ctx, false); err != nil {
			return i.result(), err
		}
	}
	if lost := slices.Concat(i.unread(), i.last.lost); len(lost) > 0 {
		return i.result(), fmt.Errorf("%w: %s; records with these ids cannot be decoded here: force the promotion to accept that",
			ErrIncomplete, strings.Join(truncated(lost, maxNamed), "; "))
	}
	for _, name := range subjects[now:] {
		i.deferred[name] = i.localConfig(name)
	}
	return i.result(), nil
}

// Release ends IMPORT mode, and skips skipIDs ids after the highest one that is known. No Sync may run during or after it.
func Release(ctx context.Context, local *schema.Registry, skipIDs int32) error {
	if err := local.EndMirroring(ctx, skipIDs); err != nil {
		return fmt.Errorf("end the schema registry's IMPORT mode: %w", err)
	}
	return nil
}

func (i *Importer) round(ctx context.Context, sweep bool) error {
	if err := i.local.StartMirroring(ctx, 0); err != nil {
		return fmt.Errorf("put the schema registry in IMPORT mode: %w", err)
	}
	if i.err != nil {
		return i.err
	}
	if err := i.source.refresh(ctx, sweep); err != nil {
		return explain(err)
	}
	// This comes first, so that it also covers the ids that are rejected, deleted or stopped by a conflict.
	if err := i.local.StartMirroring(ctx, i.source.ids.highest); err != nil {
		return fmt.Errorf("reserve the source's schema ids: %w", err)
	}
	// The revision is read before the plan, so that a round that has written is checked by the next one.
	if revision := i.local.Revision(); i.last == nil || revision != i.localRevision || i.source.revision != i.cacheRevision {
		if err := i.openMovedSubjects(ctx); err != nil {
			return fmt.Errorf("open the subjects of the promoted topics: %w", err)
		}
		next, err := i.apply(ctx, i.source.snapshot())
		if err != nil {
			return err
		}
		i.last, i.localRevision, i.cacheRevision = next, revision, i.source.revision
	}
	if len(i.last.conflicts) > 0 {
		return fmt.Errorf("%w: %s; save this cluster's versions and delete them with \"chronik schema delete --permanent\", "+
			"and the import continues", ErrConflict, strings.Join(truncated(i.last.conflicts, maxNamed), "; "))
	}
	return nil
}

func (i *Importer) result() Result {
	if i.last == nil {
		return Result{}
	}
	return Result{Versions: i.last.versions, Deferred: len(i.deferred), Skipped: truncated(slices.Concat(i.unread(), i.last.lost, i.last.skipped), maxSkipped)}
}

// unread describes the parts of the source whose ids are unknown.
func (i *Importer) unread() (items []string) {
	for _, name := range i.source.head.Contexts {
		items = append(items, fmt.Sprintf("context %s: Chronik does not support contexts", schemacopy.Printable(name)))
	}
	for _, name := range slices.Sorted(maps.Keys(i.source.unreadable)) {
		items = append(items, fmt.Sprintf("subject %s: the source lists it, but responds with HTTP status 404", schemacopy.Printable(name)))
	}
	return items
}

func truncated(items []string, limit int) (list []string) {
	for _, item := range items[:min(len(items), limit)] {
		list = append(list, shorten(item))
	}
	if len(items) > limit {
		list = append(list, fmt.Sprintf("and %d more", len(items)-limit))
	}
	return list
}
