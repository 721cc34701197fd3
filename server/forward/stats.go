package forward

import (
	"context"
	"fmt"

	"github.com/chroniklog/chronik/storage/plog"
)

// LogStats is the size of a partition on its leader.
type LogStats struct {
	// Known is false if the node does not lead the partition or cannot use its log.
	Known bool
	// Records is the number of offsets from the log start to the high watermark.
	Records int64
	Bytes   int64
}

// LogMeasurer is a Local that reports the size of the partitions that it leads.
type LogMeasurer interface {
	// LogStats returns one element per ID.
	LogStats(ids []plog.ID) []LogStats
}

// LogStats requests the size of partitions from their leader. A node of an older release
// responds with ErrMalformed.
func (c *Client) LogStats(ctx context.Context, ids []plog.ID) ([]LogStats, error) {
	stats, err := logStats.There(ctx, c, plog.ID{}, ids)
	if err == nil && len(stats) != len(ids) {
		return nil, fmt.Errorf("%w: %d sizes for %d partitions", ErrUnreachable, len(stats), len(ids))
	}
	return stats, err
}

var logStats = Method[[]plog.ID, []LogStats]{
	38, ErrUnreachable, idsField,
	field[[]LogStats]{(*encoder).logStats, (*decoder).logStats},
	onLocal(func(_ context.Context, m LogMeasurer, _ plog.ID, ids []plog.ID) ([]LogStats, error) {
		return m.LogStats(ids), nil
	}), false,
}

func (e *encoder) logStats(stats []LogStats) {
	e.i64(int64(len(stats)))
	for _, s := range stats {
		e.bool(s.Known)
		e.i64(s.Records)
		e.i64(s.Bytes)
	}
}

func (d *decoder) logStats() (stats []LogStats) {
	for n := d.count(); n > 0 && !d.Failed(); n-- {
		stats = append(stats, LogStats{Known: d.Bool(), Records: d.Varint(), Bytes: d.Varint()})
	}
	return stats
}
