package read

import (
	"context"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
)

// listOffsets returns one element per partition. It requests those that want accepts, or all if
// want is nil. An element that is not Known needs a call of its own, which retries and returns
// the error.
func (r *Reader) listOffsets(ctx context.Context, confirm bool, want func(*partitionState) bool) []server.PartitionOffsets {
	list := make([]server.PartitionOffsets, len(r.parts))
	if !r.listsOffsets() {
		return list
	}
	wanted := false
	for i := range r.parts {
		if ps := &r.parts[i]; want == nil || want(ps) {
			list[i].Topic, list[i].Partition, wanted = ps.topic.Name, ps.partition, true
		}
	}
	if wanted {
		r.engine.Broker.offsets.ListOffsets(ctx, list, confirm)
		r.ahead.listedAt = r.engine.Now()
	}
	return list
}

// listsOffsets is false if listOffsets leaves every partition to a call of its own.
func (r *Reader) listsOffsets() bool { return r.engine.Broker.offsets != nil && len(r.parts) != 1 }

// refreshAll is refresh for all partitions, with one call per leader.
func (r *Reader) refreshAll(ctx context.Context) error { return r.refreshWhere(ctx, nil, nil) }

// refreshWhere is refreshAll for the partitions that want accepts. It continues after the errors
// that tolerate accepts. Both functions may be nil.
func (r *Reader) refreshWhere(ctx context.Context, want func(*partitionState) bool, tolerate func(*partitionState, error) bool) error {
	for i, listed := range r.listOffsets(ctx, false, want) {
		switch ps := &r.parts[i]; {
		case listed.Known:
			ps.setOffsets(listed.Offsets)
		case !ps.skipped && (want == nil || want(ps)):
			if err := r.refresh(ctx, ps); err != nil && (tolerate == nil || !tolerate(ps, err)) {
				return err
			}
		}
	}
	return nil
}

// tryRefresh is refreshWhere without the partitions that would need a call of their own.
func (r *Reader) tryRefresh(ctx context.Context, want func(*partitionState) bool) {
	for i, listed := range r.listOffsets(ctx, false, want) {
		if listed.Known {
			r.parts[i].setOffsets(listed.Offsets)
		}
	}
}

// confirmAll sets the high watermark that a linearizable read must see in each partition.
func (r *Reader) confirmAll(ctx context.Context) (err error) {
	if !r.opts.Linearizable {
		return nil
	}
	for i, listed := range r.listOffsets(ctx, true, nil) {
		ps := &r.parts[i]
		ps.minWatermark = listed.Offsets.HighWatermark
		if listed.Known || ps.skipped {
			continue
		}
		if ps.minWatermark, err = r.engine.Confirm(ctx, true, ps.topic.Name, ps.partition); err != nil {
			return err
		}
	}
	return nil
}

// nearest reports whether a follower on this node may serve the read. A key listing compares
// the log with the leader's key index, so it needs the leader's log.
func (r *Reader) nearest() bool { return !r.opts.Linearizable && !r.opts.Keys }

// knownOffsets returns the offsets that a follower must have reached to serve the read, or nil
// if the leader has reported none. They must date from the current client request: that is what
// makes a read at a follower see every write and trim that was acknowledged before it.
func (r *Reader) knownOffsets(ps *partitionState) *partition.Offsets {
	if !r.nearest() || ps.trustedEpoch == 0 && ps.offsets == (partition.Offsets{}) {
		return nil
	}
	return &ps.offsets
}
