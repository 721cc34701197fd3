package restore

import (
	"context"
	"errors"
	"slices"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
)

// rules binds each spaces.Rule to its code. The functions are called only if the backup has entries with that rule, and
// receive only those. Every check runs before the first write. Writes must be idempotent.
var rules = []struct {
	rule  spaces.Rule
	check func(*Restorer, context.Context, []domain.Entry) error // optional
	write func(*Restorer, context.Context, BackupMetadata) error
}{
	{spaces.KeepAccounts, (*Restorer).checkPeersSecured, (*Restorer).addMissing},
	{spaces.KeepRewinds, nil, (*Restorer).addMissing},
	{spaces.ConvertOrigins, nil, (*Restorer).restoreOrigins},
	{spaces.PauseMirrors, (*Restorer).checkRestoredMirrors, (*Restorer).restoreMirrors},
	{spaces.Overwrite, nil, (*Restorer).overwrite},
	{spaces.FillEmptyRegistry, nil, (*Restorer).restoreSchemas}, // markRestore requires the empty registry atomically
	{spaces.ContinueSchedules, (*Restorer).checkRestoredSchedules, (*Restorer).restoreSchedules},
}

// withRule returns m with a copy of the entries that have this rule.
func withRule(m BackupMetadata, rule spaces.Rule) BackupMetadata {
	m.Entries = slices.DeleteFunc(slices.Clone(m.Entries), func(e domain.Entry) bool { return spaces.Of(e.Space).Restore != rule })
	return m
}

// checkEntries rejects entries that violate their rule, or that some node would ignore or misinterpret.
func (rs *Restorer) checkEntries(ctx context.Context, m BackupMetadata) error {
	for _, r := range rules {
		if part := withRule(m, r.rule); len(part.Entries) > 0 && r.check != nil {
			if err := r.check(rs, ctx, part.Entries); err != nil {
				return err
			}
		}
	}
	for _, need := range spaces.Needs(m.Entries) {
		if err := rs.checkRestoreAllowed(ctx, need.Format, need.Contents); err != nil {
			return err
		}
	}
	return nil
}

// overwrite uses a command for each entry, because the cluster's version may not have meta.SetEntries.
func (rs *Restorer) overwrite(ctx context.Context, m BackupMetadata) error {
	for _, e := range m.Entries {
		if _, err := rs.meta.Propose(ctx, &meta.SetEntry{Space: e.Space, Key: e.Key, Value: e.Value}); err != nil {
			return err
		}
	}
	return nil
}

func (rs *Restorer) addMissing(ctx context.Context, m BackupMetadata) error {
	for _, e := range m.Entries {
		_, err := rs.meta.Propose(ctx, &meta.SetEntry{Space: e.Space, Key: e.Key, Value: e.Value, Check: true, While: m.While})
		if err != nil && !errors.Is(err, meta.ErrConflict) {
			return err
		}
	}
	return nil
}

func (rs *Restorer) restoreOrigins(ctx context.Context, m BackupMetadata) error {
	for i, e := range m.Entries {
		if format.IsBackedUp(e.Value) {
			m.Entries[i].Value = rs.topicMeta.OriginValue(format.Current)
		}
	}
	return rs.overwrite(ctx, m)
}
