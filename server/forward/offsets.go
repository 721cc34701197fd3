package forward

import (
	"context"
	"fmt"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/plog"
)

// MaxOffsetsQuery limits the partitions of an OffsetsQuery.
const MaxOffsetsQuery = 4096

// OffsetsQuery requests the offsets of several partitions from their leader.
type OffsetsQuery struct {
	IDs []plog.ID
	// Confirm makes the leader confirm its leadership first, as Confirmed does.
	Confirm bool
}

// ListedOffsets is the result for one partition of an OffsetsQuery.
type ListedOffsets struct {
	// Known is false if the request failed for this partition. Offsets or Confirmed returns the error.
	Known   bool
	Offsets partition.Offsets
}

// OffsetsLister is a Local that serves an OffsetsQuery.
type OffsetsLister interface {
	// ListOffsets returns one element per ID.
	ListOffsets(ctx context.Context, q OffsetsQuery) []ListedOffsets
}

// ListOffsets sends an OffsetsQuery. A node of an older release responds with ErrMalformed.
func (c *Client) ListOffsets(ctx context.Context, q OffsetsQuery) ([]ListedOffsets, error) {
	list, err := listOffsets.There(ctx, c, plog.ID{}, q)
	if err == nil && len(list) != len(q.IDs) {
		return nil, fmt.Errorf("%w: %d results for %d partitions", ErrUnreachable, len(list), len(q.IDs))
	}
	return list, err
}

var listOffsets = Method[OffsetsQuery, []ListedOffsets]{
	39, ErrUnreachable,
	field[OffsetsQuery]{(*encoder).offsetsQuery, (*decoder).offsetsQuery},
	field[[]ListedOffsets]{(*encoder).listedOffsets, (*decoder).listedOffsets},
	onLocal(func(ctx context.Context, l OffsetsLister, _ plog.ID, q OffsetsQuery) ([]ListedOffsets, error) {
		return l.ListOffsets(ctx, q), nil
	}), false,
}

func (e *encoder) offsetsQuery(q OffsetsQuery) {
	e.ids(q.IDs)
	e.bool(q.Confirm)
}

func (d *decoder) offsetsQuery() OffsetsQuery {
	q := OffsetsQuery{IDs: d.ids(), Confirm: d.Bool()}
	if len(q.IDs) > MaxOffsetsQuery {
		d.Fail("too many partitions")
	}
	return q
}

func (e *encoder) listedOffsets(list []ListedOffsets) {
	e.i64(int64(len(list)))
	for i := range list {
		e.bool(list[i].Known)
		e.offsets(&list[i].Offsets)
	}
}

func (d *decoder) listedOffsets() []ListedOffsets {
	n := d.count()
	list := make([]ListedOffsets, 0, min(n, MaxOffsetsQuery))
	for ; n > 0 && !d.Failed(); n-- {
		list = append(list, ListedOffsets{Known: d.Bool(), Offsets: d.offsets()})
	}
	return list
}
