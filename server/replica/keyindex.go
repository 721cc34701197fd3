package replica

import (
	"context"

	"github.com/chroniklog/chronik/server/internal/keyindex"
	"github.com/chroniklog/chronik/server/partition"
)

// IndexKeys starts the key index, which otherwise waits for the first lookup.
func (r *Replica) IndexKeys() { r.keyIndex() }

// DropKeyIndex stops the key index and deletes its files. The next lookup starts it again.
func (r *Replica) DropKeyIndex() {
	r.keysMu.Lock()
	defer r.keysMu.Unlock()
	if x := r.keys.Swap(nil); x != nil {
		x.Close()
	}
	r.opts.Keys.Remove(r.opts.ID)
}

func (r *Replica) keyIndex() *keyindex.Index {
	if x := r.keys.Load(); x != nil {
		return x
	}
	r.keysMu.Lock()
	defer r.keysMu.Unlock()
	if r.keys.Load() == nil {
		set := r.opts.Keys
		if r.ctx.Err() != nil { // the files may belong to the next replica of this log
			set = keyindex.NewSet(keyindex.Options{})
		}
		r.keys.Store(set.Open(r.opts.ID, indexedLog{r.log, r}))
	}
	return r.keys.Load()
}

// closeKeyIndex runs after r.ctx was canceled.
func (r *Replica) closeKeyIndex() {
	r.keysMu.Lock()
	defer r.keysMu.Unlock()
	if x := r.keys.Load(); x != nil {
		x.Close()
	}
}

// verifyKeyIndex runs between a truncation and the next append.
func (r *Replica) verifyKeyIndex() {
	if r.keys.Load() != nil || r.opts.Keys.Stored(r.opts.ID) {
		r.keyIndex().Verify()
	}
}

// ReadKey is like ReadContext, but the result may omit the records of other keys. An empty batch then spans
// their last offsets.
func (r *Replica) ReadKey(ctx context.Context, key []byte, from int64, maxBytes int, iso partition.Isolation) ([]byte, partition.Offsets, error) {
	limit, offs, err := r.readable(from, iso)
	if err != nil || from >= limit {
		return nil, offs, err
	}
	batches, err := r.readKey(ctx, key, from, limit, maxBytes, iso)
	if err != nil {
		return nil, offs, r.readError(from, err)
	}
	return batches, offs, nil
}

func (r *Replica) readKey(ctx context.Context, key []byte, from, limit int64, maxBytes int, iso partition.Isolation) ([]byte, error) {
	q := keyindex.Query{Key: key, From: from, To: limit, MaxBytes: maxBytes, HideAborted: iso == partition.ReadCommitted}
	batches, err := r.keyIndex().Read(ctx, q)
	if len(batches) == 0 && (err == nil || ctx.Err() != nil) {
		batches, _, err = r.readLog(ctx, from, limit, maxBytes, modeOf(iso, false))
	}
	return batches, err
}

// indexedLog implements keyindex.Log.
type indexedLog struct {
	keyindex.LocalLog
	r *Replica
}

func (l indexedLog) Bounds() keyindex.Bounds {
	r := l.r
	r.mu.Lock()
	defer r.mu.Unlock()
	o := r.localOffsets()
	b := keyindex.Bounds{
		Start: r.logStart(o.LogStart), LocalStart: o.LogStart, Durable: min(o.HighWatermark, r.log.FlushedOffset()), End: r.log.EndOffset(),
	}
	b.Retained = b.Start
	if !r.remote.Empty() {
		b.Retained = min(b.Start, r.remote.Start)
	}
	return b
}

func (l indexedLog) Batches(ctx context.Context, from int64, maxBytes int, committed bool) ([]byte, error) {
	mode := keepAborted
	if committed {
		mode = hideAborted
	}
	batches, _, err := l.r.readLog(ctx, from, l.r.log.EndOffset(), maxBytes, mode)
	return batches, err
}

func (l indexedLog) EpochAt(offset int64) int32 {
	r := l.r
	r.mu.Lock()
	defer r.mu.Unlock()
	if offset < r.log.StartOffset() && offset >= r.remote.Start && offset < r.remote.End() {
		return r.remote.EpochAt(offset)
	}
	return r.log.EpochAt(offset)
}
