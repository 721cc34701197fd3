package uploader

import (
	"context"

	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/objects/logstore"
	"github.com/chroniklog/chronik/server/internal/objects/remotelog"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
)

// restoredObjectBytes keeps the pauses of a restore short.
const restoredObjectBytes = 8 << 20

// Restored uploads a tiered partition while it is being restored, and so has no leader. It is not safe for concurrent use.
type Restored struct {
	u     *Uploader
	entry *hosted.PartitionEntry
	log   *plog.Log

	scanned int64           // the offset up to which open is known
	open    map[int64]int64 // the first offsets of transactions, by producer
}

// Restored returns the uploader of a partition's log.
func (u *Uploader) Restored(entry *hosted.PartitionEntry, log *plog.Log) *Restored {
	return &Restored{u: u, entry: entry, log: log, open: map[int64]int64{}}
}

// TailKnown implements Replica.
func (r *Restored) TailKnown() error {
	if r.entry.State().Leader != 0 {
		return partition.ErrNotLeader
	}
	return nil
}

// Remote implements Replica.
func (r *Restored) Remote() (remotelog.Range, int64) {
	remote, _ := r.entry.Remote()
	return remote, r.log.StartOffset()
}

// Offsets implements Replica. Restored batches are final, so all of them count as committed.
func (r *Restored) Offsets() partition.Offsets {
	remote, start := r.Remote()
	o := partition.Offsets{LogStart: remote.LogStart(start), HighWatermark: r.scanned, LastStable: r.scanned, LeaderEpoch: r.entry.State().LeaderEpoch}
	for _, first := range r.open {
		o.LastStable = min(o.LastStable, first)
	}
	return o
}

// Next uploads one object, and returns the range that ends with it. ok is false until a segment or an object is full.
func (r *Restored) Next(ctx context.Context, segmentBytes int64) (_ remotelog.Range, ok bool, err error) {
	remote, start := r.Remote()
	from, size := max(remote.End(), start), min(r.u.o.ObjectBytes, restoredObjectBytes)
	full := func(to int64) bool { return to > from && r.log.SizeBetween(from, to) >= min(segmentBytes, size) }
	if !full(r.log.EndOffset()) {
		return remote, false, nil
	}
	if r.scanned < from { // another replica has uploaded those
		r.scanned = from
		clear(r.open)
	}
	err = r.log.Scan(ctx, r.scanned, func(_ []byte, h record.Header) error {
		if _, open := r.open[h.ProducerID]; h.Control() {
			delete(r.open, h.ProducerID)
		} else if h.Transactional() && h.Count > 0 && !open {
			r.open[h.ProducerID] = h.BaseOffset
		}
		r.scanned = h.NextOffset()
		return nil
	})
	o := r.Offsets()
	if err != nil || !full(o.LastStable) {
		return remote, false, err
	}
	c := r.u.newChain(r.log, r, o.LeaderEpoch)
	c.SetTiered(true, 0)
	if _, err := r.u.uploadObject(ctx, r.u.newRound("", logstore.OnePartition).of(&stored{}), &c, o.LastStable, size); err != nil {
		return remote, false, err
	}
	remote, ok = c.Verified()
	if !ok || remote.End() <= from {
		return remote, false, nil
	}
	return remote.RetainedSince(c.Now()), true, nil
}
