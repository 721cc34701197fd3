package forward

import (
	"context"
	"fmt"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/plog"
)

// MaxTimeQueries limits the queries of one call. Each reads from the leader's log.
const MaxTimeQueries = 256

// TimeQuery selects a partition's first data record at or after both a time and an offset.
type TimeQuery struct {
	ID              plog.ID
	Timestamp, From int64
	Isolation       partition.Isolation
}

// ListedTime is the result of a TimeQuery.
type ListedTime struct {
	Known bool // false if the lookup failed
	AtTime
}

// TimeLister is a Local that serves several lookups by time in one call.
type TimeLister interface {
	// ListTimes returns one element per query.
	ListTimes(ctx context.Context, queries []TimeQuery) []ListedTime
}

// ListTimes sends queries to their leader. A node of an older release responds with ErrMalformed.
func (c *Client) ListTimes(ctx context.Context, queries []TimeQuery) ([]ListedTime, error) {
	list, err := listTimes.There(ctx, c, plog.ID{}, queries)
	if err == nil && len(list) != len(queries) {
		return nil, fmt.Errorf("%w: %d results for %d queries", ErrUnreachable, len(list), len(queries))
	}
	return list, err
}

var listTimes = Method[[]TimeQuery, []ListedTime]{
	40, ErrUnreachable,
	field[[]TimeQuery]{(*encoder).timeQueries, (*decoder).timeQueries},
	field[[]ListedTime]{(*encoder).listedTimes, (*decoder).listedTimes},
	onLocal(func(ctx context.Context, l TimeLister, _ plog.ID, queries []TimeQuery) ([]ListedTime, error) {
		return l.ListTimes(ctx, queries), nil
	}), false,
}

func (e *encoder) timeQueries(queries []TimeQuery) {
	e.i64(int64(len(queries)))
	for _, q := range queries {
		e.b = append(e.b, q.ID.Topic[:]...)
		for _, v := range []int64{int64(q.ID.Partition), q.Timestamp, q.From, int64(q.Isolation)} {
			e.i64(v)
		}
	}
}

func (d *decoder) timeQueries() (queries []TimeQuery) {
	for n := d.VarintIn(0, MaxTimeQueries); n > 0 && !d.Failed(); n-- {
		var q TimeQuery
		d.Fill(q.ID.Topic[:])
		q.ID.Partition, q.Timestamp, q.From, q.Isolation = int32(d.Varint()), d.Varint(), d.Varint(), partition.Isolation(d.Varint())
		queries = append(queries, q)
	}
	return queries
}

func (e *encoder) listedTimes(list []ListedTime) {
	e.i64(int64(len(list)))
	for _, l := range list {
		e.bool(l.Known)
		atTimeField.put(e, l.AtTime)
	}
}

func (d *decoder) listedTimes() (list []ListedTime) {
	for n := d.VarintIn(0, MaxTimeQueries); n > 0 && !d.Failed(); n-- {
		list = append(list, ListedTime{Known: d.Bool(), AtTime: atTimeField.get(d)})
	}
	return list
}
