package read

import (
	"bytes"
	"context"
	"encoding/binary"
	"maps"
	"slices"
	"strings"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

const (
	// sweepSlack is how far the first pass follows writes. A listing with few writes
	// therefore keeps the log's order, and cursors of version 1.
	sweepSlack = 1000
	// maxHashedKeys and maxHashedBytes limit the keys that one scan collects for the
	// pass by hash. The scan holds twice as much at most.
	maxHashedKeys  = 50_000
	maxHashedBytes = 4 << 20
	// maxFetchedKeys and maxFetchedBytes limit the records that one round loads.
	maxFetchedKeys  = 1000
	maxFetchedBytes = 4 << 20
)

// keySweep is the progress of a key listing in one partition.
//
// The latest record of every key that is not listed yet is at or after partitionState.next. A pass
// reads up to a fixed offset and lists the records that are still the latest. Keys that
// were overwritten meanwhile are then after that offset, so another pass follows, as
// long as each is clearly shorter than the one before.
//
// If not, writers are about as fast as the client, and following them would never end.
// The last pass then takes the keys between partitionState.next and the end of the log in the order
// of their hashes, which no write changes, and lists the latest record of each.
type keySweep struct {
	end    int64 // of the pass; 0: it is the first
	length int64 // of a later pass in the log's order, in offsets
	byHash bool
	after  partition.KeyHash // the last key that the pass by hash has handled

	// Not in the cursor:
	queue []hashedKey // the next keys, by hash
	last  bool        // no keys follow the queue
}

type hashedKey struct {
	hash partition.KeyHash
	key  []byte
}

func compareHashes(a, b partition.KeyHash) int { return bytes.Compare(a[:], b[:]) }

// numbers returns the sweep for a cursor.
func (s *keySweep) numbers() []uint64 {
	switch {
	case s.byHash:
		return []uint64{uint64(s.end), binary.BigEndian.Uint64(s.after[:8]), binary.BigEndian.Uint64(s.after[8:])}
	case s.end > 0:
		return []uint64{uint64(s.end), uint64(s.length)}
	}
	return nil
}

// keySweepOf is the inverse of numbers.
func keySweepOf(numbers []uint64) (s keySweep, ok bool) {
	switch len(numbers) {
	case 2:
		s.length = int64(numbers[1])
	case 3:
		s.byHash = true
		binary.BigEndian.PutUint64(s.after[:8], numbers[1])
		binary.BigEndian.PutUint64(s.after[8:], numbers[2])
	default:
		return s, len(numbers) == 0
	}
	s.end = int64(numbers[0])
	return s, s.end > 0 && s.end <= server.MaxOffset && s.length >= 0 && s.length <= server.MaxOffset
}

// exhausted reports whether the pass by hash has handled every key.
func (s *keySweep) exhausted() bool { return s.last && len(s.queue) == 0 }

// sweepKeys is one round in a partition. Without records and r.progressed the partition is done.
func (r *Reader) sweepKeys(ctx context.Context, ps *partitionState, maxBytes int, to Sink) (n int, err error) {
	s := &r.keys.sweep
	if s.byHash {
		return r.listByHash(ctx, ps, to)
	}
	end, length := s.end, s.length
	if end == 0 {
		end = ps.changesFrom + sweepSlack
		length = ps.changesFrom - ps.offsets.LogStart
	}
	if ps.next < end || r.version1 {
		return r.readPartition(ctx, ps, maxBytes, to)
	}
	if err := r.refresh(ctx, ps); err != nil { // a key may have been overwritten since the last read
		return 0, err
	}
	s.end = r.visibleEnd(ps)
	s.length = s.end - ps.next
	s.byHash, r.progressed = s.length > length/4*3, s.length > 0
	return 0, nil
}

// listByHash is one round of the pass by hash.
func (r *Reader) listByHash(ctx context.Context, ps *partitionState, to Sink) (n int, err error) {
	s := &r.keys.sweep
	if r.progressed = !s.exhausted(); !r.progressed {
		return 0, nil
	}
	if len(s.queue) == 0 {
		if err := r.collectKeys(ctx, ps); err != nil {
			return 0, err
		}
	}
	latest, err := r.fetchLatest(ctx, ps, s.queue[:min(len(s.queue), maxFetchedKeys, r.keys.perFetch)])
	if err != nil {
		return 0, err
	}
	clear(r.keys.latest)
	return r.metered(ctx, func() (n int, _ error) {
		for _, rec := range latest {
			s.after, s.queue = s.queue[0].hash, s.queue[1:]
			if rec == nil {
				continue
			}
			if r.keys.latest[rec.Offset] = true; !r.matches(ps, rec) {
				if r.search.roundIsOver() {
					break
				}
				continue
			}
			if n++; !r.deliver(to, ps, rec) {
				break
			}
		}
		return n, nil
	})
}

// collectKeys fills the queue with the keys of the pass that follow sweep.after.
func (r *Reader) collectKeys(ctx context.Context, ps *partitionState) error {
	s := &r.keys.sweep
	lowest := lowestKeys{after: s.after, keys: map[partition.KeyHash][]byte{}}
	probe := *ps
	end, expected := s.end, ps.next
	reach := func(offset int64) {
		if expected < min(offset, end) { // compaction has removed records, so their keys may be at higher offsets
			end = max(end, r.visibleEnd(&probe))
		}
		expected = offset
	}
	for read := true; read && probe.next < end; reach(probe.next) {
		var err error
		if read, err = r.scanFetch(ctx, &probe, FetchBytes, func(h *record.Header, rec *record.Record) bool {
			reach(rec.Offset)
			expected++
			if !h.Control() && rec.Key != nil && rec.Value != nil && rec.Offset < end && bytes.HasPrefix(rec.Key, r.opts.Prefix) {
				lowest.add(rec.Key)
			}
			return true
		}); err != nil {
			return err
		}
	}
	s.queue = lowest.prune()
	s.last = lowest.limit == nil
	return nil
}

// scanFetch visits the records of one fetch, control records included, and moves past them.
// read is false at the end of the log.
func (r *Reader) scanFetch(ctx context.Context, ps *partitionState, maxBytes int, visit func(*record.Header, *record.Record) bool) (
	read bool, err error,
) {
	if r.engine.Draining() {
		return false, server.ErrShuttingDown
	}
	if err := context.Cause(ctx); err != nil {
		return false, err
	}
	ps.autoReset = true
	batches, err := r.fetch(ctx, ps, maxBytes)
	if err != nil || len(batches) == 0 {
		return false, err
	}
	return true, r.eachRecord(ctx, ps, batches, func(h *record.Header) {
		r.search.countBytes(h, ps.next, h.NextOffset())
		ps.next = max(ps.next, h.NextOffset())
	}, visit)
}

// fetchLatest loads the latest records of the first keys, of at least one. The record of a
// key is nil if it is deleted, or was listed by an earlier pass.
func (r *Reader) fetchLatest(ctx context.Context, ps *partitionState, keys []hashedKey) ([]*record.Record, error) {
	const tries = 5 // compaction can remove a record between the lookup and the read
	for try := 0; try < tries; {
		names := make([][]byte, len(keys))
		for i := range keys {
			names[i] = keys[i].key
		}
		states, err := r.keyOffsets(ctx, ps, names)
		if err != nil {
			return nil, err
		}
		wanted := map[int64]int{}
		for i, state := range states {
			if state.Live && state.Offset >= ps.next {
				wanted[state.Offset] = i
			}
		}
		latest := make([]*record.Record, len(keys))
		size, err := r.loadRecords(ctx, *ps, wanted, latest)
		r.countKeys(size)
		switch {
		case err != nil:
			return nil, err
		case len(wanted) == 0:
			return latest, nil
		case size > maxFetchedBytes:
			keys = keys[:max((len(keys)-len(wanted))/2, 1)]
			continue
		}
		if first := slices.Min(slices.Collect(maps.Values(wanted))); first > 0 {
			return latest[:first], nil
		}
		try++
	}
	return nil, partition.ErrOffsetNotAvailable
}

// loadRecords copies the record at each wanted offset to its index in latest, and deletes it from
// wanted. It returns their size in bytes, and stops when that exceeds maxFetchedBytes.
func (r *Reader) loadRecords(ctx context.Context, probe partitionState, wanted map[int64]int, latest []*record.Record) (int, error) {
	const (
		readBytes   = 16 << 10 // the records may be far apart
		headerBytes = 40       // of an empty header in memory
	)
	size := 0
	for _, offset := range slices.Sorted(maps.Keys(wanted)) {
		if offset < probe.next || size > maxFetchedBytes {
			continue
		}
		probe.next = offset
		if _, err := r.scanFetch(ctx, &probe, readBytes, func(h *record.Header, rec *record.Record) bool {
			i, ok := wanted[rec.Offset]
			if !ok || size > maxFetchedBytes {
				return true
			}
			delete(wanted, rec.Offset)
			partition.HideIdempotency(h, rec)
			kept := *rec
			kept.Key, kept.Value, kept.Headers = bytes.Clone(rec.Key), bytes.Clone(rec.Value), slices.Clone(rec.Headers)
			size += len(kept.Key) + len(kept.Value)
			for j, header := range kept.Headers {
				kept.Headers[j] = record.HeaderKV{Key: strings.Clone(header.Key), Value: bytes.Clone(header.Value)}
				size += headerBytes + len(header.Key) + len(header.Value)
			}
			latest[i] = &kept
			return true
		}); err != nil {
			return size, err
		}
	}
	return size, nil
}

// lowestKeys collects the keys with the lowest hashes above after.
type lowestKeys struct {
	after partition.KeyHash
	limit *partition.KeyHash // keys from here on were dropped; nil: none
	keys  map[partition.KeyHash][]byte
	bytes int
}

func (l *lowestKeys) add(key []byte) {
	hash := partition.HashKey(key)
	if _, known := l.keys[hash]; known || compareHashes(hash, l.after) <= 0 || l.limit != nil && compareHashes(hash, *l.limit) >= 0 {
		return
	}
	l.keys[hash] = bytes.Clone(key)
	if l.bytes += len(key); len(l.keys) > 2*maxHashedKeys || l.bytes > 2*maxHashedBytes {
		l.prune()
	}
}

// prune drops the keys that exceed the limits, and returns the others in order.
func (l *lowestKeys) prune() []hashedKey {
	var kept []hashedKey
	l.bytes = 0
	hashes := slices.SortedFunc(maps.Keys(l.keys), compareHashes)
	for _, hash := range hashes {
		if len(kept) == maxHashedKeys || l.bytes > maxHashedBytes {
			delete(l.keys, hash)
			continue
		}
		kept, l.bytes = append(kept, hashedKey{hash, l.keys[hash]}), l.bytes+len(l.keys[hash])
	}
	if len(kept) < len(hashes) {
		l.limit = new(hashes[len(kept)])
	}
	return kept
}
