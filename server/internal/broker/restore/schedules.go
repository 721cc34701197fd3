package restore

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/spaces"
	"github.com/chroniklog/chronik/server/internal/spec/timetable"
)

func isScheduleDefinition(e domain.Entry) bool { return e.Space == spaces.Schedules }

func isScheduleState(e domain.Entry) bool {
	return e.Space == spaces.ScheduleState && len(e.Key) == timetable.IDLength
}

// checkRestoredSchedules rejects schedules that a node could not decode.
func (*Restorer) checkRestoredSchedules(_ context.Context, entries []domain.Entry) (err error) {
	if !slices.ContainsFunc(entries, isScheduleDefinition) {
		return nil
	}
	for _, e := range entries {
		if isScheduleDefinition(e) {
			_, err = timetable.DecodeDefinition(e.Value)
		} else if isScheduleState(e) {
			_, err = timetable.DecodeState(e.Value)
		}
		if err != nil {
			return fmt.Errorf("%w: the backup's metadata entry %s %.300q is malformed: %v", meta.ErrInvalidCommand, e.Space, e.Key, err)
		}
	}
	return nil
}

// restoreSchedules also stores the time of the restore. The backup's logs may have runs that its
// metadata lacks, so the controller looks for earlier due times in the log before it writes them.
func (rs *Restorer) restoreSchedules(ctx context.Context, m BackupMetadata) error {
	var definitions, states []meta.EntryChange
	for _, e := range m.Entries {
		if isScheduleDefinition(e) {
			definitions = append(definitions, meta.EntryChange{Key: e.Key, Value: e.Value})
		} else if isScheduleState(e) {
			states = append(states, meta.EntryChange{Key: e.Key, Value: e.Value})
		}
	}
	if len(definitions) == 0 {
		return nil
	}
	states = append(states,
		meta.EntryChange{Key: spaces.ScheduleRestoredKey, Value: strconv.AppendInt(nil, rs.o.Now().UnixMilli(), 10)},
		meta.EntryChange{Key: timetable.GuardKey, Value: []byte{1}})
	if err := rs.meta.SetEntries(ctx, spaces.ScheduleState, states); err != nil {
		return err
	}
	return rs.meta.SetEntries(ctx, spaces.Schedules, definitions)
}
