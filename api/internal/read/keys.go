package read

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

const (
	// keysReadAhead is how many keys are looked up beyond those that fit the page.
	keysReadAhead = 250
	// maxSkipRounds limits the search for the key that follows a full page.
	maxSkipRounds = 8
)

// keyListing scans a compacted topic like a search, one partition after the other, and
// delivers the records that the key index names as the latest of their keys. keySweep
// describes how it reaches the keys that are overwritten meanwhile.
type keyListing struct {
	sweep    keySweep         // of the current partition
	perFetch int              // the most keys to look up for one fetch
	last     map[string]int64 // the last offset, in the current fetch, of each key with a value
	latest   map[int64]bool   // those offsets that are not overwritten
}

// seekKeys moves a listing to its start or to its cursor.
func (r *Reader) seekKeys(at *cursor) {
	for i := range r.parts {
		ps := &r.parts[i]
		// The changes start at the last stable offset, so they include what commits later.
		ps.next, ps.changesFrom = max(ps.next, ps.offsets.LogStart), ps.offsets.LastStable
	}
	switch {
	case at == nil:
		return
	case at.timePos != nil:
		r.turn = int(at.timePos.partition)
		r.parts[r.turn].next = at.timePos.offset
		if at.timePos.limit > 0 { // earlier releases leave it out
			r.parts[r.turn].changesFrom = at.timePos.limit
		}
	case at.keys:
		r.parts[r.turn].changesFrom = at.changesFrom
	default: // a cursor of records: list the keys that were written since
		r.turn = 0
	}
	r.keys.sweep, _ = keySweepOf(at.extra) // parseCursor has checked them
}

// nextKeys is one round of a listing.
func (r *Reader) nextKeys(ctx context.Context, maxBytes int, to Sink) (index, n int, err error) {
	for ; r.turn < len(r.parts); r.finishPartition() {
		ps := &r.parts[r.turn]
		ps.autoReset = true // a key that retention has deleted no longer exists
		if n, err = r.sweepKeys(ctx, ps, maxBytes, to); n > 0 || err != nil || r.progressed {
			return r.turn, n, err
		}
	}
	return 0, 0, nil
}

// finishPartition moves the listing to the next partition, and rewinds this one to changesFrom.
// A read of records with the last cursor then sees every change, including deletions of listed keys.
func (r *Reader) finishPartition() {
	ps := &r.parts[r.turn]
	ps.next, r.keys.sweep = ps.changesFrom, keySweep{}
	r.ahead.drop(ps)
	r.turn++
}

// findLatest fills keys.latest for the fetched batches. If they have more than perFetch
// keys, it ends the partition before the rest.
func (r *Reader) findLatest(ctx context.Context, ps *partitionState, batches []byte) error {
	k := r.keys
	clear(k.last)
	clear(k.latest)
	err := r.eachRecord(ctx, ps, batches, nil, func(h *record.Header, rec *record.Record) bool {
		switch {
		case h.Control():
		case len(k.last) >= k.perFetch:
			ps.end = rec.Offset
			return false
		case rec.Key == nil || !bytes.HasPrefix(rec.Key, r.opts.Prefix):
		case rec.Value == nil && h.Transactional(): // it may not be committed
		case rec.Value == nil:
			delete(k.last, string(rec.Key))
		default:
			k.last[string(rec.Key)] = rec.Offset
		}
		return true
	})
	if err != nil || len(k.last) == 0 {
		return err
	}
	if res := r.ahead.results[ps.key()]; res != nil && res.HasLatest {
		last := slices.Max(slices.Collect(maps.Values(k.last)))
		for _, at := range res.Latest {
			if ps.next <= at && at <= last {
				k.latest[at] = true
			}
		}
		return nil
	}
	keys := make([][]byte, 0, len(k.last))
	for key := range k.last {
		keys = append(keys, []byte(key))
	}
	found, err := r.keyOffsets(ctx, ps, keys)
	for i := range found {
		// The committed record may be before the key's last one, which can be open or aborted.
		if at := found[i].Offset; found[i].Live && ps.next <= at && at <= k.last[string(keys[i])] {
			k.latest[at] = true
		}
	}
	return err
}

// eachRecord visits the records of batches from ps.next on, control records included, until
// visit returns false. afterBatch may be nil.
func (r *Reader) eachRecord(
	ctx context.Context, ps *partitionState, batches []byte, afterBatch func(*record.Header), visit func(*record.Header, *record.Record) bool,
) error {
	_, err := r.metered(ctx, func() (_ int, err error) {
		var h record.Header
		for ; len(batches) > 0; batches = batches[h.Size():] {
			if h, err = r.decoder.Reset(batches, ps.limits.MaxDecompressed); err != nil {
				return 0, unreadable(err)
			}
			for r.decoder.Next(&r.rec) {
				if r.rec.Offset >= ps.next && !visit(&h, &r.rec) {
					return 0, nil
				}
			}
			if err := r.decoder.Err(); err != nil {
				return 0, unreadable(err)
			}
			if afterBatch != nil {
				afterBatch(&h)
			}
		}
		return 0, nil
	})
	return err
}

// skipToNextKey moves past the overwritten and deleted records that follow a full page. They
// may reach the end of the log, and the page must know whether it is the last one.
func (r *Reader) skipToNextKey(ctx context.Context) error {
	if r.keys.sweep.byHash {
		if r.keys.sweep.exhausted() {
			r.finishPartition()
		}
		return nil
	}
	ps, next := &r.parts[r.turn], int64(NoLimit)
	for at := range r.keys.latest {
		if at >= ps.next {
			next = min(next, at)
		}
	}
	if r.opts.Query.Where == nil && next < NoLimit {
		ps.next = next
		return nil
	}
	for range maxSkipRounds {
		if _, n, err := r.Next(ctx, pushBack{r}); err != nil || n > 0 || !r.progressed || r.keys.sweep.byHash {
			return err
		}
	}
	return nil
}

// pushBack is a Sink that rewinds a listing to the first record that it receives.
type pushBack struct{ r *Reader }

func (p pushBack) Emit(_ string, _ int32, rec *record.Record) (int, bool) {
	p.r.parts[p.r.turn].next = rec.Offset
	return 0, false
}

// keyOffsets looks up keys that were found at or after ps.next in the key index.
func (r *Reader) keyOffsets(ctx context.Context, ps *partitionState, keys [][]byte) ([]partition.KeyState, error) {
	r.ahead.drop(ps) // the lookup may name records after the end of an earlier read
	if b := r.engine.Broker.keys; b != nil {
		if found, err := b.KeyOffsets(ctx, ps.topic.Name, ps.partition, ps.next, keys); !errors.Is(err, errors.ErrUnsupported) {
			return found, err
		}
	}
	found := make([]partition.KeyState, len(keys))
	for i, key := range keys {
		if offset, live, err := r.engine.Broker.KeyOffset(ctx, ps.topic.Name, ps.partition, key); err == nil {
			found[i].Offset, found[i].Live = offset, live
		} else if !errors.Is(err, server.ErrUnknownKey) {
			return nil, err
		}
	}
	return found, nil
}
