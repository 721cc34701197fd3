package replica

import (
	"bytes"
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

const (
	// keyAttempts limits the retries of a key lookup. A retry is needed if the key index evicts keys during a log scan.
	keyAttempts = 8
	// scanBytes is how much of the log is read at once.
	scanBytes = 1 << 20
)

// keyBuild tracks the construction of the key index. The index is built on first use, so a topic without
// key lookups pays nothing for it.
type keyBuild struct {
	active   atomic.Bool   // mirrors State.IndexesKeys, for reading without the lock
	from     int64         // the index tracks appends from this offset on; a log scan adds the earlier keys
	building chan struct{} // non-nil while that scan runs, and closed when it ends
	ready    bool
	windows  keyWindows
}

// drop invalidates the key index, for example when leadership is lost. A running scan then discards its result.
func (k *keyBuild) drop() {
	k.active.Store(false)
	k.ready, k.building = false, nil
	k.windows.forget()
}

// Key finds the last committed write of a key in a compacted topic. offset is NoOffset if there is none,
// and live is false for a tombstone. The first call scans the whole log, as does a call for a key that
// does not fit in the index (Limits.Keys).
func (r *Replica) Key(ctx context.Context, key []byte) (offset int64, live bool, err error) {
	var known *partition.KnownKey
	found, err := r.lookUp(ctx, []partition.KeyHash{partition.HashKey(key)},
		func(partition.KeyHash) *partition.KnownKey { return known },
		func([]partition.KeyHash) (err error) {
			known, err = r.searchKey(ctx, key, false)
			return err
		})
	if err != nil {
		return 0, false, err
	}
	return found[0].Offset, found[0].Live, nil
}

// lookUp finds the last committed write of each key. It consults the key index, and calls known for the results of
// earlier log scans. If keys are still missing, it calls find to scan the log for them, and then tries again.
func (r *Replica) lookUp(
	ctx context.Context, keys []partition.KeyHash, known func(partition.KeyHash) *partition.KnownKey,
	find func(missing []partition.KeyHash) error,
) ([]partition.KeyState, error) {
	// Keep results between attempts, because finding one key may evict another.
	found, done := make([]partition.KeyState, len(keys)), make([]bool, len(keys))
	for range keyAttempts {
		if err := r.awaitKeyIndex(ctx); err != nil {
			return nil, err
		}
		var missing []partition.KeyHash
		r.mu.Lock()
		indexed, err := r.st.IndexesKeys(), r.st.TailKnown()
		if indexed {
			r.st.SetLogStart(r.log.StartOffset())
		}
		for i, h := range keys {
			if err == nil && indexed && !done[i] {
				found[i], done[i] = r.st.LookupSettled(h, known(h))
			}
			if !done[i] {
				missing = append(missing, h)
			}
		}
		r.mu.Unlock()
		if err != nil {
			return nil, err
		}
		if len(missing) == 0 {
			return found, nil
		}
		if err := find(missing); err != nil {
			return nil, err
		}
	}
	return nil, &partition.ThrottledError{RetryAfter: time.Second}
}

// awaitKeyIndex waits until the key index is built and safe to read. The index treats all records below
// keys.from as committed, so the high watermark must first reach that offset.
func (r *Replica) awaitKeyIndex(ctx context.Context) error {
	if err := r.buildKeys(ctx); err != nil {
		return err
	}
	r.mu.Lock()
	if r.keys.from <= r.st.HighWatermark() {
		r.mu.Unlock()
		return nil
	}
	p := &Pending{gate: r.gateAt(r.keys.from), atCommit: true, err: partition.ErrNotLeader}
	p.done = p.gate.committedCh()
	r.mu.Unlock()
	select {
	case <-p.done:
		if p.failure() != nil {
			return partition.ErrNotLeader
		}
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%w: %v", partition.ErrOffsetNotAvailable, context.Cause(ctx))
	}
}

// buildKeys builds the key index, or waits for a build that is already running.
func (r *Replica) buildKeys(ctx context.Context) error {
	for {
		r.mu.Lock()
		if r.keys.ready && (!r.st.IndexesKeys() || r.st.KeysNeedScan()) {
			r.keys.drop()
			r.keys.active.Store(r.st.IndexesKeys())
		}
		if err := r.checkIndexable(); err != nil || r.keys.ready {
			r.mu.Unlock()
			return err
		}
		if building := r.keys.building; building != nil {
			r.mu.Unlock()
			select {
			case <-building:
				continue
			case <-ctx.Done():
				return fmt.Errorf("%w: %v", partition.ErrOffsetNotAvailable, context.Cause(ctx))
			}
		}
		done := make(chan struct{})
		r.keys.building = done
		r.seal() // the scan can see only sealed batches
		from := r.st.ActivateKeys()
		r.keys.from = from
		r.keys.active.Store(true)
		scan := r.st.NewKeyScan()
		r.mu.Unlock()

		err := r.scanKeys(ctx, 0, from, scan)
		r.mu.Lock()
		current := r.keys.building == done
		if current {
			r.keys.building = nil
			if err == nil {
				r.st.MergeKeys(from, scan)
				r.keys.ready = true
			}
		}
		r.mu.Unlock()
		close(done)
		if err != nil {
			return r.wrap("index keys", err)
		}
		if current { // scan only once: large transactions could otherwise force rescans forever
			return nil
		}
	}
}

func (r *Replica) checkIndexable() error {
	switch {
	case r.down != nil:
		return r.down
	case !r.st.Config().Compact:
		return partition.ErrNotCompacted
	}
	return r.st.TailKnown()
}

// keyAdder receives the keys that scanKeys reads from each batch. It ignores records at or above the offset limit.
type keyAdder interface {
	AddBatch(h *record.Header, limit int64, keys []partition.BatchKey)
}

// scanKeys reads the keys at offsets [from, limit) into a keyAdder. If from is inside a batch, it reads all of it.
func (r *Replica) scanKeys(ctx context.Context, from, limit int64, to keyAdder) error {
	var (
		reader record.Reader
		keys   []partition.BatchKey
	)
	return r.scan(ctx, from, limit, func(batch []byte, h *record.Header) (err error) {
		keys, err = partition.HashKeys(keys[:0], &reader, batch, r.opts.MaxDecompressed)
		to.AddBatch(h, limit, keys)
		return err
	})
}

// findKey scans the log for the key of a conditional append that the index cannot decide.
func (r *Replica) findKey(ctx context.Context, key []byte) (*partition.KnownKey, error) {
	return r.searchKey(ctx, key, true)
}

// searchKey scans the log for one key that the index does not hold; see partition.KeySearch.
func (r *Replica) searchKey(ctx context.Context, key []byte, condition bool) (*partition.KnownKey, error) {
	if err := r.buildKeys(ctx); err != nil {
		return nil, err
	}
	r.mu.Lock()
	if !r.st.IndexesKeys() { // the key index was dropped after buildKeys; the caller tries again
		r.mu.Unlock()
		return nil, nil
	}
	search := r.st.NewKeySearch(partition.HashKey(key), condition)
	from, below := search.Range()
	if below > r.log.EndOffset() {
		r.seal()
	}
	r.mu.Unlock()
	var (
		reader record.Reader
		rec    record.Record
	)
	err := r.scan(ctx, from, below, func(batch []byte, h *record.Header) error {
		if _, err := reader.Reset(batch, r.opts.MaxDecompressed); err != nil {
			return err
		}
		for !h.Control() && reader.Next(&rec) && rec.Offset < below {
			if rec.Key != nil && bytes.Equal(rec.Key, key) {
				search.Add(h, partition.KeyState{Offset: rec.Offset, Live: rec.Value != nil})
			}
		}
		return reader.Err()
	})
	if err != nil {
		return nil, r.wrap("look up a key", err)
	}
	return search.Known(), nil
}

// scan calls fn for each batch that overlaps the offsets [from, limit), even above the high watermark. It omits
// the records of aborted transactions, but not those of open ones.
func (r *Replica) scan(ctx context.Context, from, limit int64, fn func(batch []byte, h *record.Header) error) error {
	end := r.log.EndOffset()
	for from = max(from, r.log.StartOffset()); from < limit; {
		if err := ctx.Err(); err != nil {
			return err
		}
		batches, err := r.log.ReadCommitted(from, end, scanBytes)
		if err != nil {
			if start := r.log.StartOffset(); start > from { // the log was trimmed past from during the scan
				from = start
				continue
			}
			return err
		}
		if len(batches) == 0 {
			return nil
		}
		for len(batches) > 0 {
			var batch []byte
			if batch, batches, err = record.Split(batches); err != nil {
				return err
			}
			h, err := record.ParseHeader(batch)
			if err != nil {
				return err
			}
			from = h.NextOffset()
			if h.BaseOffset >= limit {
				return nil
			}
			if err := fn(batch, &h); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *Replica) hashKeys(batch []byte) ([]partition.BatchKey, error) {
	var reader record.Reader
	keys, err := partition.HashKeys(nil, &reader, batch, r.opts.MaxDecompressed)
	if err != nil {
		return nil, r.wrap("append", err)
	}
	return keys, nil
}
