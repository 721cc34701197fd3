package restore

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/internal/metadata/metalog"
	"github.com/chroniklog/chronik/server/internal/schedule/timetable"
)

// scheduleCommandBytes is the size at which a command with the entries of schedules is proposed.
const scheduleCommandBytes = 128 << 10

func isScheduleEntry(e domain.Entry) bool {
	return e.Space == metalog.ScheduleSpace || e.Space == metalog.ScheduleStateSpace
}

func isScheduleDefinition(e domain.Entry) bool { return e.Space == metalog.ScheduleSpace }

func isScheduleState(e domain.Entry) bool {
	return e.Space == metalog.ScheduleStateSpace && len(e.Key) == timetable.IDLength
}

// checkRestoredSchedules rejects schedules that some node would not run, or could not decode.
func (rs *Restorer) checkRestoredSchedules(ctx context.Context, entries []domain.Entry) (err error) {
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
	if err := rs.checkRestoreAllowed(ctx, format.Schedules, "schedules"); err != nil {
		return err
	}
	// An upgraded single node allows a feature before its first heartbeat, but the command needs the agreed version.
	return rs.meta.AwaitCondition(ctx, func() bool { return rs.meta.AgreedOn(format.Schedules) })
}

// restoreSchedules also stores the time of the restore. The backup's logs may have runs that its
// metadata lacks, so the controller looks for earlier due times in the log before it writes them.
func (rs *Restorer) restoreSchedules(ctx context.Context, entries []domain.Entry) error {
	var definitions, states []meta.EntryChange
	for _, e := range entries {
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
		meta.EntryChange{Key: timetable.RestoredKey, Value: strconv.AppendInt(nil, rs.o.Now().UnixMilli(), 10)},
		meta.EntryChange{Key: timetable.GuardKey, Value: []byte{1}})
	if err := rs.setEntries(ctx, metalog.ScheduleStateSpace, states); err != nil {
		return err
	}
	return rs.setEntries(ctx, metalog.ScheduleSpace, definitions)
}

func (rs *Restorer) setEntries(ctx context.Context, space string, changes []meta.EntryChange) error {
	for len(changes) > 0 {
		n := 0
		for size := 0; n < len(changes) && size < scheduleCommandBytes; n++ {
			size += len(changes[n].Key) + len(changes[n].Value) + metalog.EntryOverhead
		}
		if _, err := rs.meta.Propose(ctx, &meta.SetEntries{Space: space, Changes: changes[:n]}); err != nil {
			return err
		}
		changes = changes[n:]
	}
	return nil
}
