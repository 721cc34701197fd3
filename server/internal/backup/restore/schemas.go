package restore

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/metadata/metalog"
)

// Limits of one command that restores entries of the schema registry. A larger entry gets its own.
const (
	schemaBytesPerCommand   = 512 << 10
	schemaEntriesPerCommand = 4000
)

func isSchemaEntry(e domain.Entry) bool { return e.Space == metalog.SchemaSpace }

// isNumberedSchema reports whether an entry is a schema in format 2 or later; see server/schema/FORMAT.md.
func isNumberedSchema(e domain.Entry) bool {
	return isSchemaEntry(e) && strings.HasPrefix(e.Key, "id/") && len(e.Value) > 0 && e.Value[0] >= 2
}

// checkRestoredSchemas rejects a backup with schemas if this cluster has its own, because their ids would collide.
// It returns the precondition for starting the restore: that the registry has not changed since.
func (rs *Restorer) checkRestoredSchemas(ctx context.Context, entries []domain.Entry) (while []meta.EntryAt, err error) {
	if !slices.ContainsFunc(entries, isSchemaEntry) {
		return nil, nil
	}
	if err := rs.checkRestoreAllowed(ctx, format.Schemas, "schemas"); err != nil {
		return nil, err
	}
	if slices.ContainsFunc(entries, isNumberedSchema) {
		if err := rs.checkRestoreAllowed(ctx, format.SchemaSpellings, "Protobuf schemas that are numbered by their text"); err != nil {
			return nil, err
		}
	}
	if err := rs.meta.AwaitSchemasAgreed(ctx); err != nil {
		return nil, err
	}
	if err := rs.meta.AwaitCommitted(ctx); err != nil {
		return nil, err
	}
	rs.meta.View(func(img *meta.Image) {
		state, _ := img.Entry(metalog.SchemaSpace, metalog.SchemaStateKey)
		while = []meta.EntryAt{{Space: metalog.SchemaSpace, Key: metalog.SchemaStateKey, Version: state.Version}}
		if _, resumed := img.Entry(metalog.RestoreSpace, metalog.RestoreKey); !resumed && len(img.Entries(metalog.SchemaSpace)) > 1 {
			err = fmt.Errorf("%w: its schema registry has subjects; restore into a new cluster", domain.ErrNotEmpty)
		}
	})
	return while, err
}

// restoreSchemas writes the registry's entries. The state goes first, so that even an abandoned
// restore cannot lead to an id being assigned twice.
func (rs *Restorer) restoreSchemas(ctx context.Context, entries []domain.Entry) error {
	var changes []meta.EntryChange
	for _, e := range entries {
		switch change := (meta.EntryChange{Key: e.Key, Value: e.Value}); {
		case !isSchemaEntry(e):
		case e.Key == metalog.SchemaStateKey:
			changes = slices.Insert(changes, 0, change)
		default:
			changes = append(changes, change)
		}
	}
	for len(changes) > 0 {
		n := 0
		for size := 0; n < min(len(changes), schemaEntriesPerCommand); n++ {
			if size += len(changes[n].Key) + len(changes[n].Value); n > 0 && size > schemaBytesPerCommand {
				break
			}
		}
		if _, err := rs.meta.Propose(ctx, &meta.SetEntries{Space: metalog.SchemaSpace, Changes: changes[:n]}); err != nil {
			return err
		}
		changes = changes[n:]
	}
	return nil
}
