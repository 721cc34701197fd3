package read

import (
	"context"
	"errors"
	"slices"

	"github.com/chroniklog/chronik/server"
)

// indexedKey returns the key whose records are the only ones that fetches need. A cursor without offsets depends
// on all records, and streams that follow a partition share their fetches.
func (r *Reader) indexedKey() (key string, ok bool) {
	if !r.opts.Query.HasKey || r.timePos != nil && (r.wide == nil || !r.wide.exact) || r.follow != nil {
		return "", false
	}
	return string(r.opts.Query.Key), true
}

// searchKeyPartitionsFirst lets a key's history begin in the partitions that it had before the topic got more.
func (r *Reader) searchKeyPartitionsFirst(ctx context.Context, ts *topicState) (err error) {
	placed := server.KeyPlacement{Partitions: []int32{0}}
	if b := r.engine.Broker; ts.homes != nil {
		placed.Partitions = ts.homes
	} else if b.layouts != nil {
		placed, err = b.layouts.PlaceKey(ts.topic.Name, r.opts.Query.Key)
	} else {
		placed.Partitions[0], err = b.ChoosePartition(ctx, ts.topic, r.opts.Query.Key, "")
	}
	for _, p := range placed.Partitions {
		if i := slices.IndexFunc(r.parts, func(ps partitionState) bool { return ps.topicState == ts && ps.partition == p }); i >= 0 {
			r.search.first = append(r.search.first, i)
		}
	}
	return err
}

// admitKeyRead makes the read of a key a scan once it has examined many records, as it does without an index.
// It reports whether a round may run. Only a page without records is rejected; other reads try again.
func (r *Reader) admitKeyRead(ctx context.Context) (ok bool, err error) {
	s := r.search
	if s == nil || !s.undecided || s.Records <= smallSearch || r.follow != nil || r.Remaining() == 0 {
		return true, nil
	}
	err = s.begin(ctx)
	s.undecided = err != nil
	if (errors.Is(err, ErrTooManyScans) || errors.Is(err, ErrTooManyOpenScans)) && (!r.paged || r.hasDelivered()) {
		return false, nil
	}
	return err == nil, err
}
