package replica

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/chroniklog/chronik/server/internal/keyindex"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

// keyAttempts limits how often a key lookup starts again because the log has changed.
const keyAttempts = 8

// errNeedKey means that a key must be looked up, or looked up again, without the lock. Callers never see it.
var errNeedKey = errors.New("the key's last record is not known")

// Key finds the last committed write of a key in a compacted topic. offset is NoOffset if there is none, and live
// is false for a tombstone or an expired value. It waits for the part of the key index that it needs.
//
// A transactional write counts once the high watermark has passed its commit marker. The last stable offset is not
// used, so an open transaction does not affect the keys that it did not write.
func (r *Replica) Key(ctx context.Context, key []byte) (offset int64, live bool, err error) {
	found, err := r.KeysFrom(ctx, 0, [][]byte{key})
	if err != nil {
		return 0, false, err
	}
	return found[0].Offset, found[0].Live, nil
}

// KeysFrom is like Key for many keys. A key without a committed write at or after from gets an offset below from.
func (r *Replica) KeysFrom(ctx context.Context, from int64, keys [][]byte) ([]partition.KeyState, error) {
	if !r.Config().Compact {
		return nil, partition.ErrNotCompacted
	}
	for range keyAttempts {
		found, _, err := r.committedRecords(ctx, from, keys)
		if errors.Is(err, errNeedKey) {
			continue
		}
		states, now := make([]partition.KeyState, len(found)), r.clusterTime()
		for i, last := range found {
			states[i] = partition.KeyState{Offset: last.Offset, Live: last.Live && last.Expiry > now}
		}
		return states, err
	}
	return nil, &partition.ThrottledError{RetryAfter: time.Second}
}

// committedRecords returns the last records of keys below the high watermark, which is end.
func (r *Replica) committedRecords(ctx context.Context, from int64, keys [][]byte) (found []partition.LastRecord, end int64, err error) {
	rewrites := r.log.Rewrites()
	r.mu.Lock()
	offs, erases, err := r.offsets(), r.st.Config().Erases, cmp.Or(r.down, r.st.TailKnown())
	r.mu.Unlock()
	if err != nil {
		return nil, 0, err
	}
	visible := visibility{r: r, stable: offs.LastStable, scanned: offs.HighWatermark}
	found, err = r.keyIndex().Last(ctx, keyindex.LastQuery{
		Keys: keys, From: from, To: offs.HighWatermark, Erasures: erases,
		Hidden: func(h *record.Header) bool { return visible.hides(ctx, h) },
	})
	if err := r.checkLookup(offs, rewrites, cmp.Or(err, visible.err)); err != nil {
		return nil, 0, err
	}
	return found, offs.HighWatermark, nil
}

// checkLookup returns the error of a lookup that began with the given offsets and number of rewrites.
func (r *Replica) checkLookup(before partition.Offsets, rewrites uint64, err error) error {
	switch now := r.Offsets(); {
	case errors.Is(err, partition.ErrOffsetNotAvailable):
		return err
	case r.log.Rewrites() != rewrites, now.LeaderEpoch != before.LeaderEpoch, now.LogStart != before.LogStart:
		return errNeedKey
	case err != nil:
		return r.wrapLocal("look up a key in", err)
	}
	return nil
}

// visibility finds the transactions whose markers a high watermark had not passed.
type visibility struct {
	r       *Replica
	stable  int64           // the last stable offset at that time
	scanned int64           // the markers between the high watermark and this offset are in first
	first   map[int64]int64 // each producer's first offset in those transactions
	err     error
}

func (v *visibility) hides(ctx context.Context, h *record.Header) bool {
	if h.NextOffset() <= v.stable {
		return false
	}
	v.r.mu.Lock()
	open, markerEnd := v.r.st.TransactionAt(h.ProducerID, h.BaseOffset)
	v.r.mu.Unlock()
	if open {
		return true
	}
	if markerEnd > v.scanned && v.err == nil {
		v.err = v.r.log.Scan(ctx, v.scanned, v.note)
	}
	first, ended := v.first[h.ProducerID]
	return ended && first <= h.BaseOffset
}

func (v *visibility) note(batch []byte, h record.Header) error {
	v.scanned = h.NextOffset()
	if _, known := v.first[h.ProducerID]; known || !h.Control() {
		return nil
	}
	m, ok, err := record.ParseMarker(batch)
	if ok {
		if v.first == nil {
			v.first = map[int64]int64{}
		}
		v.first[h.ProducerID] = m.First
	}
	return err
}
