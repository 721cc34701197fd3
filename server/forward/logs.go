package forward

import (
	"context"
	"fmt"

	"github.com/chroniklog/chronik/server/internal/election"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/plog"
)

// LogQuery asks for the description of a replica's log, to compare it with a log that
// ends in LastEpoch.
type LogQuery struct {
	ID        plog.ID
	LastEpoch int32
}

// LogDescriber is a Local that describes its replicas, whether it leads them or not.
type LogDescriber interface {
	// DescribeLogs returns one element per query, nil where it can't tell yet.
	DescribeLogs(queries []LogQuery) []*election.Log
}

// DescribeLogs asks a node about its replicas. One of an older release responds with
// ErrMalformed.
func (c *Client) DescribeLogs(ctx context.Context, queries []LogQuery) ([]*election.Log, error) {
	logs, err := describeLogs.There(ctx, c, plog.ID{}, queries)
	if err == nil && len(logs) != len(queries) {
		return nil, fmt.Errorf("%w: %d logs for %d queries", ErrUnreachable, len(logs), len(queries))
	}
	return logs, err
}

var describeLogs = Method[[]LogQuery, []*election.Log]{
	37, ErrUnreachable,
	field[[]LogQuery]{(*encoder).logQueries, (*decoder).logQueries},
	field[[]*election.Log]{(*encoder).logs, (*decoder).logs},
	onLocal(func(_ context.Context, d LogDescriber, _ plog.ID, queries []LogQuery) ([]*election.Log, error) {
		return d.DescribeLogs(queries), nil
	}), false,
}

func (e *encoder) logQueries(queries []LogQuery) {
	e.i64(int64(len(queries)))
	for _, q := range queries {
		e.b = append(e.b, q.ID.Topic[:]...)
		e.i64(int64(q.ID.Partition))
		e.i64(int64(q.LastEpoch))
	}
}

func (d *decoder) logQueries() (queries []LogQuery) {
	for n := d.count(); n > 0 && !d.Failed(); n-- {
		var q LogQuery
		d.Fill(q.ID.Topic[:])
		q.ID.Partition, q.LastEpoch = int32(d.Varint()), int32(d.Varint())
		queries = append(queries, q)
	}
	return queries
}

func (e *encoder) logs(logs []*election.Log) {
	e.i64(int64(len(logs)))
	for _, l := range logs {
		if e.bool(l != nil); l == nil {
			continue
		}
		for _, v := range []int64{l.Start, l.End, l.Committed, int64(l.LastEpoch), int64(l.Common.Epoch), l.Common.End} {
			e.i64(v)
		}
	}
}

func (d *decoder) logs() (logs []*election.Log) {
	for n := d.count(); n > 0 && !d.Failed(); n-- {
		var l *election.Log
		if d.Bool() {
			l = &election.Log{
				Start: d.Varint(), End: d.Varint(), Committed: d.Varint(), LastEpoch: int32(d.Varint()),
				Common: partition.EpochEnd{Epoch: int32(d.Varint()), End: d.Varint()},
			}
		}
		logs = append(logs, l)
	}
	return logs
}
