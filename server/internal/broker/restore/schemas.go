package restore

import (
	"context"
	"fmt"
	"slices"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
)

// requireEmptyRegistry rejects a backup with schemas if this cluster has its own, because their ids would collide.
// It returns the precondition for starting the restore: that the registry has not changed since.
func (rs *Restorer) requireEmptyRegistry(m BackupMetadata) (while []meta.EntryAt, err error) {
	if len(withRule(m, spaces.FillEmptyRegistry).Entries) == 0 {
		return nil, nil
	}
	rs.meta.View(func(img *meta.Image) {
		state, _ := img.Entry(spaces.Schemas, spaces.SchemaStateKey)
		while = []meta.EntryAt{{Space: spaces.Schemas, Key: spaces.SchemaStateKey, Version: state.Version}}
		if _, resumed := img.Entry(spaces.Restore, spaces.RestoreKey); !resumed && len(img.Entries(spaces.Schemas)) > 1 {
			err = fmt.Errorf("%w: its schema registry has subjects; restore into a new cluster", domain.ErrNotEmpty)
		}
	})
	return while, err
}

// restoreSchemas writes the registry's entries. The state goes first, so that even an abandoned
// restore cannot lead to an id being assigned twice.
func (rs *Restorer) restoreSchemas(ctx context.Context, m BackupMetadata) error {
	var changes []meta.EntryChange
	for _, e := range m.Entries {
		position := len(changes)
		if e.Key == spaces.SchemaStateKey {
			position = 0
		}
		changes = slices.Insert(changes, position, meta.EntryChange{Key: e.Key, Value: e.Value})
	}
	return rs.meta.SetEntries(ctx, spaces.Schemas, changes)
}
