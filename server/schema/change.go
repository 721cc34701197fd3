package schema

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/schema/internal/catalog"
)

const (
	// changeTimeout limits a change, with its wait for a turn and its retries.
	changeTimeout = 25 * time.Second
	// electionWait is how long a change waits for a controller.
	electionWait = 5 * time.Second
)

// change commits what plan returns, and plans again after a concurrent change. Plan may call View
// several times: its result is committed only if the registry has not changed since before the first.
func (r *Registry) change(ctx context.Context, plan func() ([]catalog.Change, error)) error {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	if err := r.awaitSync(ctx); err != nil {
		return err
	}
	queued := !r.changing.TryAcquire(1)
	if queued && r.changing.Acquire(ctx, 1) != nil {
		return fmt.Errorf("%w: the registry is busy with other changes; retry", server.ErrUnavailable)
	}
	defer r.changing.Release(1)
	// This round trip lets the nodes that lost against the previous change go first.
	if queued {
		if err := r.awaitSync(ctx); err != nil {
			return err
		}
	}
	for conflicts := 0; ; conflicts++ {
		if conflicts < conflictsBeforeClaim {
			r.awaitTurn(ctx)
		} else if err := r.claimTurn(ctx); err != nil {
			return err
		}
		if err := r.attempt(ctx, plan); !errors.Is(err, meta.ErrOvertaken) {
			return err
		}
	}
}

// attempt plans and commits once. After meta.ErrOvertaken, the catalog is newer than the one that plan saw.
func (r *Registry) attempt(ctx context.Context, plan func() ([]catalog.Change, error)) error {
	revision := r.Revision()
	var version uint64
	if err := r.View(func(*Catalog) error { version = r.version; return nil }); err != nil {
		return err
	}
	planned, err := plan()
	if err != nil || len(planned) == 0 {
		return err
	}
	changes := make([]meta.EntryChange, len(planned))
	for i, change := range planned {
		changes[i] = meta.EntryChange(change)
	}
	if err := r.store.Commit(ctx, version, changes); !errors.Is(err, meta.ErrOvertaken) {
		return err
	}
	r.metrics.conflicts.Inc()
	if r.Revision() == revision || ctx.Err() != nil { // a needless round trip would lose the next conflict too
		if err := r.awaitSync(ctx); err != nil {
			return err
		}
	}
	return meta.ErrOvertaken
}

// awaitSync is Sync, and waits for the election of a controller.
func (r *Registry) awaitSync(ctx context.Context) error { return r.syncWithin(ctx, electionWait) }

// changeCatalog is change for a plan that needs only the catalog.
func (r *Registry) changeCatalog(ctx context.Context, plan func(*Catalog) ([]catalog.Change, error)) error {
	return r.change(ctx, func() (changes []catalog.Change, err error) {
		err = r.View(func(c *Catalog) error { changes, err = plan(c); return err })
		return changes, err
	})
}

// DeleteSubject deletes a subject with its settings, and returns the numbers of the deleted versions.
func (r *Registry) DeleteSubject(ctx context.Context, subject string, permanent bool) (numbers []int32, err error) {
	err = r.changeCatalog(ctx, func(c *Catalog) (changes []catalog.Change, err error) {
		numbers, changes, err = catalog.DeleteSubject(c, subject, permanent)
		return changes, err
	})
	return numbers, err
}

// DeleteVersion deletes a version, or Latest, and returns its number.
func (r *Registry) DeleteVersion(ctx context.Context, subject string, number int32, permanent bool) (deleted int32, err error) {
	err = r.changeCatalog(ctx, func(c *Catalog) (changes []catalog.Change, err error) {
		deleted, changes, err = catalog.DeleteVersion(c, subject, number, permanent)
		return changes, err
	})
	return deleted, err
}

// SetConfig sets the fields that config has, for a subject or Global.
func (r *Registry) SetConfig(ctx context.Context, subject string, config Config) error {
	return r.changeCatalog(ctx, func(c *Catalog) ([]catalog.Change, error) { return catalog.SetConfig(c, subject, config) })
}

// DeleteConfig removes the config of a subject or Global, and returns the one that applied.
func (r *Registry) DeleteConfig(ctx context.Context, subject string) (old Config, err error) {
	err = r.changeCatalog(ctx, func(c *Catalog) (changes []catalog.Change, err error) {
		old, changes, err = catalog.DeleteConfig(c, subject)
		return changes, err
	})
	return old, err
}

// SetMode sets the mode of a subject or Global. Force allows Import where schemas are registered.
func (r *Registry) SetMode(ctx context.Context, subject string, mode Mode, force bool) error {
	return r.changeCatalog(ctx, func(c *Catalog) ([]catalog.Change, error) { return catalog.SetMode(c, subject, mode, force) })
}

// DeleteMode removes the mode of a subject or Global, and returns it.
func (r *Registry) DeleteMode(ctx context.Context, subject string) (old Mode, err error) {
	err = r.changeCatalog(ctx, func(c *Catalog) (changes []catalog.Change, err error) {
		old, changes, err = catalog.DeleteMode(c, subject)
		return changes, err
	})
	return old, err
}
