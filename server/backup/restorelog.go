package backup

import (
	"context"
	"fmt"
	"io"
	"math"
	"slices"
	"time"

	"github.com/chroniklog/chronik/storage/record"
)

// restoreChunk is about how many bytes one request restores.
const restoreChunk = 4 << 20

// logTarget is a partition without a leader. Its methods return its end offset.
type logTarget interface {
	// Begin keeps the batches of an earlier attempt. state may be nil.
	Begin(ctx context.Context, first int64, state []byte) (end int64, err error)
	// Append must not retain batches.
	Append(ctx context.Context, batches []byte) (end int64, err error)
}

// logRestoring copies one partition. Every attempt writes the same batches.
type logRestoring struct {
	src        source
	log        *Log
	hasBatches bool
	chunkBytes int // of one Append
	target     logTarget
	abortedAt  time.Time // the timestamp of the markers that end open transactions
	detached   bool      // see appendDetached
	progress   func(records, bytes int64)
	// forks gives the log's new epoch to the batches from the first transaction on that is open at boundary, or begins after it.
	// The old cluster's objects have them too, but may commit what the restore aborts. With other bytes, they get other keys.
	forks    bool
	boundary int64

	open    producers
	since   int64 // the offset that open is valid for
	next    int64 // what the target has
	packed  int64 // what is in chunk, too
	chunk   []byte
	records int64
}

// begin installs the partition's state, and finds where an earlier attempt has stopped.
func (l *logRestoring) begin(ctx context.Context) error {
	state, err := readState(l.src, l.log)
	if err == nil {
		l.open, l.since, err = producersOf(state)
	}
	if err == nil && l.detached && state != nil {
		state, err = withoutProducers(state)
	}
	if err == nil {
		l.next, err = l.target.Begin(ctx, l.log.First, state)
	}
	return err
}

// fill appends the remaining batches. It sends the last one only after the source has reported its end.
func (l *logRestoring) fill(ctx context.Context) (end int64, err error) {
	l.packed = l.next
	epoch, stable, forked := int32(0), l.open.lastStable(l.boundary), false
	if l.hasBatches {
		err = eachBatch(l.src, l.log.file(), io.Discard, func(b []byte, h record.Header) error {
			if forked = forked || l.forks && h.Transactional() && h.BaseOffset >= stable; forked {
				b, h.LeaderEpoch = slices.Clone(b), l.log.LeaderEpoch
				record.Place(b, h.BaseOffset, h.LeaderEpoch)
			}
			epoch = h.LeaderEpoch
			if h.NextOffset() > l.since {
				if err := l.open.apply(b, &h); err != nil {
					return err
				}
			}
			return l.add(ctx, b, h)
		})
	}
	if err == nil {
		err = l.hole(ctx, l.log.End, epoch)
	}
	if err == nil {
		end, err = l.abort(ctx)
	}
	if err != nil {
		return 0, err
	}
	if l.next > end {
		return 0, fmt.Errorf("the partition has records up to %d, the backup up to %d", l.next, end)
	}
	return end, l.send(ctx)
}

// abort packs abort markers for the transactions that are open at the end of the
// backup, and returns the offset after them.
func (l *logRestoring) abort(ctx context.Context) (end int64, err error) {
	markers := l.open.endings(l.log.End, l.log.LeaderEpoch, l.abortedAt.UnixMilli(), func(*record.Marker) bool { return true })
	for _, batch := range markers {
		h, err := record.ParseHeader(batch)
		if err == nil {
			err = l.add(ctx, batch, h)
		}
		if err != nil {
			return 0, err
		}
	}
	return l.log.End + int64(len(markers)), nil
}

// add packs a batch, after what stands for the records that are missing before.
func (l *logRestoring) add(ctx context.Context, batch []byte, h record.Header) error {
	if h.NextOffset() <= l.packed {
		return nil
	}
	if len(l.chunk) > 0 && len(l.chunk)+len(batch) > l.chunkBytes {
		if err := l.send(ctx); err != nil {
			return err
		}
	}
	if err := l.hole(ctx, h.BaseOffset, h.LeaderEpoch); err != nil {
		return err
	}
	if l.detached {
		l.chunk = appendDetached(l.chunk, batch, &h)
	} else {
		l.chunk = append(l.chunk, batch...)
	}
	l.packed = h.NextOffset()
	l.records += int64(h.Count)
	return nil
}

// hole packs what stands for the records that are missing below an offset: a
// batch for every 2^31, which may be more than one request takes.
func (l *logRestoring) hole(ctx context.Context, to int64, epoch int32) error {
	for l.packed < to {
		next := min(to, l.packed+math.MaxInt32)
		l.chunk = record.AppendHole(l.chunk, l.packed, next, epoch)
		l.packed = next
		if len(l.chunk) > l.chunkBytes {
			if err := l.send(ctx); err != nil {
				return err
			}
		}
	}
	return nil
}

// send has what was packed appended.
func (l *logRestoring) send(ctx context.Context) error {
	if len(l.chunk) == 0 {
		return nil
	}
	next, err := l.target.Append(ctx, l.chunk)
	if err != nil {
		return err
	}
	if next != l.packed {
		return fmt.Errorf("the partition ends at %d after batches up to %d", next, l.packed)
	}
	l.progress(l.records, int64(len(l.chunk)))
	l.next, l.chunk, l.records = next, l.chunk[:0], 0
	return nil
}
