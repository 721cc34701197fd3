package schemasync

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/server/internal/mirror/schemacopy"
	"github.com/chroniklog/chronik/server/schema"
)

// finalConfigs is how many configs SyncAll reads. The API has no list of them, and no record depends on one, so
// the others are read when the clients run again.
const finalConfigs = 100

// SyncDeferred copies the configs that SyncAll has left, unless a client has changed them here. It may run after Release.
func (i *Importer) SyncDeferred(ctx context.Context) error {
	for names := range slices.Chunk(slices.Sorted(maps.Keys(i.deferred)), finalConfigs) {
		if err := i.source.readConfigs(ctx, names); err != nil {
			return explain(err)
		}
		for _, name := range names {
			if s, exists := i.source.subjects[name]; exists && reflect.DeepEqual(i.localConfig(name), i.deferred[name]) {
				err := skipRejected(new([]string), "config of "+s.Scope(), i.copyConfig(ctx, s.Settings))
				if err != nil {
					return err
				}
			}
			delete(i.deferred, name)
		}
	}
	return nil
}

func (i *Importer) localConfig(subject string) (config schema.Config) {
	_ = i.local.View(func(c *schema.Catalog) error { config = c.OwnSettings(subject).Config; return nil }) // the change then fails too
	return config
}

// readConfigs reads the configs of cached subjects again.
func (c *cache) readConfigs(ctx context.Context, names []string) error {
	c.conn.received.Store(0)
	settings := make([]schemacopy.Settings, len(names))
	readers, ctx := errgroup.WithContext(ctx)
	readers.SetLimit(schemacopy.SubjectsAtOnce)
	for i, name := range names {
		readers.Go(func() (err error) {
			settings[i], err = c.conn.Settings(ctx, name)
			return err
		})
	}
	if err := readers.Wait(); err != nil {
		return fmt.Errorf("read the configs of the subjects: %w", err)
	}
	for i, name := range names {
		if s, cached := c.subjects[name]; cached && !reflect.DeepEqual(s.Settings, settings[i]) {
			stale := c.stale[name] // its versions have not been read
			s.Settings = settings[i]
			err := c.put(s)
			if err != nil {
				return err
			} else if stale {
				c.stale[name] = true
			}
		}
	}
	return nil
}
