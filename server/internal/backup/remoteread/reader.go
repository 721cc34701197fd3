// Package remoteread reads the records of tiered partitions from the object store.
//
// A random read downloads only the blocks that it needs. A reader that reaches the end of its chunk gets
// the following ones prefetched. All readers on a node share the downloads and one memory limit.
package remoteread

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sort"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/logstore"
	"github.com/chroniklog/chronik/server/internal/objects/remotelog"
	"github.com/chroniklog/chronik/server/internal/objects/storestatus"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
)

const (
	// The sizes of chunks. The smallest one is a single block.
	smallChunk, mediumChunk, largeChunk = logobject.IndexInterval, 1 << 20, 4 << 20
	prefetchedChunks                    = 4
	// smallPerChunk is how many small objects are prefetched in place of a chunk.
	smallPerChunk = 12
	maxMoves      = 4
	// downloadTimeout also limits how long a dead connection delays readers after an outage.
	downloadTimeout = 20 * time.Second
	// keepTime is how long unused downloads stay in memory, and a failure stays in the status.
	keepTime    = time.Minute
	logInterval = 10 * time.Second
)

// Options are required unless noted.
type Options struct {
	Store   logstore.Store
	Indexes *logstore.Indexes
	Memory  int64
	Logger  *slog.Logger
	// Check fails unless Store is the cluster's. Otherwise a wrong URL or mount would look like lost records.
	Check func(context.Context) error
	// Failed counts a read that has failed. damaged is false if a retry may succeed.
	Failed func(damaged bool)
	// Erased, unless nil, returns the offset below which the erasure markers of a log were applied to its objects.
	Erased func(plog.ID) int64
}

// Reader is safe for concurrent use. It implements replica.RemoteReader.
type Reader struct {
	o       Options
	view    *logstore.View
	spans   *cache[spanKey, listedSpan]
	footers *cache[object, *logobject.Footer]
	chunks  *cache[chunkKey, chunk]
	buffers buffers

	ctx    context.Context // of the downloads
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu                 sync.Mutex
	cause              error // of the last download, if the store has failed
	failure            error // of the last read that has failed
	failedAt, loggedAt time.Time
}

// New returns a Reader that serves reads until Run returns.
func New(o Options) *Reader {
	r := &Reader{o: o, view: logstore.NewView(o.Store, o.Indexes, logstore.OnePartition), buffers: buffers{limit: o.Memory / 8}}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	r.spans, r.footers = newCache[spanKey, listedSpan](o.Memory/16, r.start), newCache[object, *logobject.Footer](o.Memory/16, r.start)
	r.chunks = newCache[chunkKey, chunk](o.Memory-o.Memory/8-r.buffers.limit, r.start)
	r.chunks.free = func(c chunk) { r.buffers.put(c.data) }
	return r
}

// Run frees unused memory until ctx is done. It then cancels the downloads, and waits for them.
func (r *Reader) Run(ctx context.Context) {
	retry.Every(ctx, keepTime, func() { r.freeUnusedSince(time.Now().Add(-keepTime)) })
	r.mu.Lock()
	r.cancel()
	r.mu.Unlock()
	r.wg.Wait()
	r.freeUnusedSince(time.Now().Add(keepTime)) // the collector does not free chunks
}

func (r *Reader) freeUnusedSince(t time.Time) {
	r.spans.removeUnusedSince(t)
	r.footers.removeUnusedSince(t)
	r.chunks.removeUnusedSince(t)
	r.buffers.clear()
}

func (r *Reader) start(task func(context.Context)) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ctx.Err() == nil {
		r.wg.Go(func() { task(r.ctx) })
	}
	return r.ctx.Err() == nil
}

// Memory returns the bytes in use.
func (r *Reader) Memory() int64 { return r.spans.size() + r.footers.size() + r.chunks.size() }

// Failure returns the error of a recent read, unless the store has recovered since.
func (r *Reader) Failure() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Since(r.failedAt) > keepTime {
		return nil
	}
	return r.failure
}

// newDownload adds the timeout to load, and records how the store has responded.
func newDownload[K comparable, V any](r *Reader, key K, bytes int64, load func(context.Context) (V, int64, error)) download[K, V] {
	return download[K, V]{key, bytes, func() (V, int64, error) {
		ctx, cancel := context.WithTimeout(r.ctx, downloadTimeout)
		defer cancel()
		value, bytes, err := load(ctx)
		r.mu.Lock()
		defer r.mu.Unlock()
		if !errors.Is(err, plog.ErrCorrupt) {
			r.cause = err
		}
		if err == nil && !errors.Is(r.failure, plog.ErrCorrupt) {
			r.failure = nil
		}
		return value, bytes, err
	}}
}

// explain gives the error of a read its sentinel, and reports it.
func (r *Reader) explain(q *replica.RemoteRead, err error) error {
	if err == nil {
		return nil
	}
	damaged, downloading := errors.Is(err, plog.ErrCorrupt), errors.Is(err, remotelog.ErrDownloading)
	if downloading {
		return fmt.Errorf("%w: offset %d: %w", storestatus.ErrUnavailable, q.From, err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if errors.Is(err, errSlow) && r.cause != nil {
		err = r.cause
	}
	if !damaged {
		err = fmt.Errorf("%w: cannot download offset %d: %v", storestatus.ErrUnavailable, q.From, err)
	}
	r.o.Failed(damaged)
	r.failure, r.failedAt = fmt.Errorf("read %s/%d: %w", q.Topic, q.ID.Partition, err), time.Now()
	if r.failedAt.Sub(r.loggedAt) > logInterval {
		r.loggedAt = r.failedAt
		r.o.Logger.Warn("read from the object store failed", "topic", q.Topic, "partition", q.ID.Partition, "error", err)
	}
	return err
}

// locate returns the objects that have an offset of the range.
func (r *Reader) locate(ctx context.Context, q *replica.RemoteRead, offset int64) ([]object, error) {
	span, rng := r.spanAt(q, offset), q.Range
	e, err := r.spans.get(ctx, newDownload(r, span, firstPageKeys*objectBytes, func(ctx context.Context) (listedSpan, int64, error) {
		l, err := r.listSpan(ctx, span, rng)
		return l, int64(cap(l.objects)) * objectBytes, err
	}), q.Downloaded)
	if err != nil {
		return nil, err
	}
	defer r.spans.release(e, false)
	return r.objectsAt(e.value, span, offset)
}

// open returns the first of the objects whose footer is intact, or else the last one with its error.
func (r *Reader) open(ctx context.Context, q *replica.RemoteRead, objects []object) (o object, f *logobject.Footer, err error) {
	for _, o = range objects {
		if f, err = r.footer(ctx, q, o); !errors.Is(err, plog.ErrCorrupt) {
			break
		}
	}
	return o, f, err
}

func (r *Reader) footer(ctx context.Context, q *replica.RemoteRead, o object) (*logobject.Footer, error) {
	if o.small() {
		e, err := r.chunks.get(ctx, r.chunkDownload(chunkKey{o, 0, 1}, nil), q.Downloaded)
		if err != nil {
			return nil, err
		}
		defer r.chunks.unpin(e)
		return e.value.footer, nil
	}
	e, err := r.footers.get(ctx, newDownload(r, o, footerGuess, func(ctx context.Context) (*logobject.Footer, int64, error) {
		f, err := r.readFooter(ctx, o)
		if err != nil {
			return nil, 0, err
		}
		return f, f.FooterBytes(), nil
	}), q.Downloaded)
	if err != nil {
		return nil, err
	}
	defer r.footers.release(e, false)
	return e.value, nil
}

// chunkDownload needs no footer for a small object.
func (r *Reader) chunkDownload(k chunkKey, f *logobject.Footer) download[chunkKey, chunk] {
	size := int(k.size)
	if !k.small() {
		size = int(f.Boundary(k.key, k.end).Position - f.Index[k.first].Position)
	}
	return newDownload(r, k, int64(r.buffers.capacity(size)), func(ctx context.Context) (chunk, int64, error) {
		c, err := r.readChunk(ctx, k, f)
		if len(c.damaged) > 0 {
			r.chunks.distrust(k)
		}
		return c, int64(cap(c.data)), err
	})
}

// blockAt returns the last block that begins at or before an offset, or else the first.
func blockAt(f *logobject.Footer, offset int64) int {
	return max(sort.Search(len(f.Index), func(i int) bool { return f.Index[i].Offset > offset })-1, 0)
}

// chunkFor prefers a chunk that another read has already downloaded.
func (r *Reader) chunkFor(o object, f *logobject.Footer, block, maxBytes int) chunkKey {
	for _, size := range []uint32{largeChunk, mediumChunk, smallChunk} {
		if k := chunkAround(o, f, block, size); r.chunks.has(k) {
			return k
		}
	}
	if maxBytes > smallChunk {
		return chunkAround(o, f, block, mediumChunk)
	}
	return chunkAround(o, f, block, smallChunk)
}

// Read implements replica.RemoteReader.
func (r *Reader) Read(ctx context.Context, q replica.RemoteRead) (batches []byte, aborted []plog.AbortedTransaction, err error) {
	var f *logobject.Footer
	err = r.withObjects(ctx, &q, func(objects []object) (err error) {
		var o object
		o, f, err = r.open(ctx, &q, objects)
		if err == nil && q.Committed && f.Stable < f.Next { // only a substitute for a missing object can be like that
			err = r.damagedObject(o, q.From, f.Next, "the object that lists their aborted transactions is missing")
		}
		if err == nil {
			batches, err = r.readObject(ctx, &q, o, f, q.From, q.MaxBytes > 0)
		}
		return err
	})
	if err != nil {
		return nil, nil, err
	}
	if q.Committed {
		for _, a := range f.Aborted {
			if a.MarkerOffset >= q.From {
				aborted = append(aborted, plog.AbortedTransaction(a))
			}
		}
	}
	return batches, aborted, nil
}

// withObjects calls read with the objects at q.From, and again if they were merged or moved since their listing.
func (r *Reader) withObjects(ctx context.Context, q *replica.RemoteRead, read func([]object) error) error {
	for moves := 0; ; moves++ {
		objects, err := r.locate(ctx, q, q.From)
		if err == nil {
			err = read(objects)
		}
		if err == nil {
			return nil
		}
		vanished, ok := errors.AsType[vanishedError](err)
		if !ok || moves == maxMoves {
			return r.failed(q, objects, err)
		}
		r.spans.forget(r.spanAt(q, q.From), vanished.at)
	}
}

func (r *Reader) failed(q *replica.RemoteRead, objects []object, err error) error {
	if !errors.Is(err, remotelog.ErrDownloading) && !errors.Is(err, errSlow) && !errors.Is(err, errBusy) {
		r.spans.distrust(r.spanAt(q, q.From))
		for _, o := range objects {
			r.footers.distrust(o)
		}
	}
	return r.explain(q, err)
}

// readObject returns batches from one chunk.
func (r *Reader) readObject(ctx context.Context, q *replica.RemoteRead, o object, f *logobject.Footer, from int64, sequential bool) ([]byte, error) {
	for block := blockAt(f, from); block < len(f.Index); {
		k := r.chunkFor(o, f, block, q.MaxBytes)
		e, err := r.chunks.get(ctx, r.chunkDownload(k, f), q.Downloaded)
		if err != nil {
			return nil, err
		}
		end := k.end
		if i, _ := slices.BinarySearch(e.value.damaged, block); i < len(e.value.damaged) {
			end = e.value.damaged[i]
		}
		base := f.Index[k.first].Position
		batches, rest, err := cut(e.value.data[f.Index[block].Position-base:f.Boundary(o.key, end).Position-base], from, q.Limit, q.MaxBytes)
		batches = r.retain(e, batches, q.Loan)
		r.chunks.release(e, len(rest) == 0 && sequential)
		switch {
		case err != nil || end == block:
			return nil, r.damagedObject(o, f.Index[block].Offset, f.Boundary(o.key, block+1).Offset, "their checksum does not match")
		case !sequential:
		case e.prefetched && (len(rest) == 0 || block == k.first):
			r.prefetch(q, f.Boundary(o.key, k.end).Offset, prefetchedChunks)
		case len(rest) == 0:
			r.prefetch(q, f.Boundary(o.key, k.end).Offset, 1)
		}
		if len(batches)+len(rest) > 0 {
			return batches, nil
		}
		block = end // compaction has left a gap up to there
	}
	return nil, r.damagedObject(o, from, f.Next, "the object ends before them")
}

// retain keeps batches valid after the release of their chunk. It copies them unless it can lend the chunk.
func (r *Reader) retain(e *entry[chunkKey, chunk], batches []byte, loan *replica.Loan) []byte {
	if loan != nil && len(batches) > 0 {
		if giveBack := r.chunks.lend(e); giveBack != nil {
			loan.OnRelease(giveBack)
			return slices.Clip(batches)
		}
	}
	return bytes.Clone(batches)
}

// cut selects batches as plog.Log.Read does, and returns them with those that follow.
func cut(data []byte, from, limit int64, maxBytes int) (batches, rest []byte, err error) {
	start, end := 0, 0
	for end < len(data) {
		h, err := record.ParseHeader(data[end:])
		switch {
		case err != nil || h.Size() > len(data)-end:
			return nil, nil, record.ErrCorrupt
		case h.NextOffset() <= from:
			start = end + h.Size()
		case h.NextOffset() > limit || end > start && end+h.Size()-start > maxBytes:
			return data[start:end], data[end:], nil
		}
		end += h.Size()
	}
	return data[start:end], nil, nil
}

// prefetch starts the downloads of the next chunks, or of what is needed to find them. It does not wait.
func (r *Reader) prefetch(read *replica.RemoteRead, offset int64, chunks int) {
	ctx, cancel := context.WithCancel(r.ctx)
	cancel()
	q := *read
	q.Downloaded = nil
	for left := chunks * smallPerChunk; left > 0 && offset < min(q.LocalStart, q.Range.End()); {
		objects, err := r.locate(ctx, &q, offset)
		if err == nil && objects[0].small() {
			if !r.chunks.prefetch(r.chunkDownload(chunkKey{objects[0], 0, 1}, nil)) {
				return
			}
			offset, left = objects[0].key.Next, left-1
			continue
		}
		left -= smallPerChunk
		if err != nil {
			offset = r.spanAt(&q, offset).link.Next
			continue
		}
		o, f, err := r.open(ctx, &q, objects)
		if err != nil {
			offset = o.key.Next
			continue
		}
		k := chunkAround(o, f, blockAt(f, offset), largeChunk)
		if !r.chunks.prefetch(r.chunkDownload(k, f)) {
			return
		}
		offset = f.Boundary(o.key, k.end).Offset
	}
}

// FindTime implements replica.RemoteReader.
func (r *Reader) FindTime(ctx context.Context, q replica.RemoteRead, ts int64) (m plog.TimeMatch, ok bool, err error) {
	q.MaxBytes = smallChunk
	for q.From < q.LocalStart {
		if s, _ := q.Range.SpanAt(q.From); s.MaxTimestamp < ts {
			q.From = s.Next
			continue
		}
		var next int64
		err := r.withObjects(ctx, &q, func(objects []object) (err error) {
			m, ok, next, err = r.searchObject(ctx, &q, objects, ts)
			return err
		})
		if err != nil {
			return m, false, err
		} else if ok || next <= q.From {
			return m, ok, nil
		}
		q.From = next
	}
	return m, false, nil
}

// searchObject searches the first block that may have a match, and returns where to continue.
func (r *Reader) searchObject(ctx context.Context, q *replica.RemoteRead, objects []object, ts int64) (m plog.TimeMatch, ok bool, next int64, _ error) {
	if key := objects[0].key; key.MaxTimestamp < ts {
		return m, false, key.Next, nil
	}
	o, f, err := r.open(ctx, q, objects)
	if err != nil {
		return m, false, 0, err
	}
	first := sort.Search(len(f.Index), func(i int) bool { return f.Boundary(o.key, i+1).MaxTimestamp >= ts })
	if next = max(q.From, f.Boundary(o.key, first).Offset); next >= q.LocalStart {
		return m, false, next, nil
	}
	batches, err := r.readObject(ctx, q, o, f, next, false)
	if err != nil || len(batches) == 0 {
		return m, false, q.LocalStart, err
	}
	return plog.FindTimeIn(batches, next, ts)
}
