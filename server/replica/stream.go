package replica

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/chroniklog/chronik/server/internal/keyindex"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

// maxErasedKeys limits the markers that Erasures returns, to about 12 MiB.
const maxErasedKeys = 1 << 19

// KeyStream returns the committed state of a key's stream. It ignores the erasure markers below from.
// If the stream has expired, it first erases it.
func (r *Replica) KeyStream(ctx context.Context, key []byte, from int64) (s partition.KeyStream, err error) {
	for range keyAttempts {
		s, err = r.tryKeyStream(ctx, key, from)
		if !errors.Is(err, errNeedKey) {
			return s, err
		}
	}
	return s, &partition.ThrottledError{RetryAfter: time.Second}
}

func (r *Replica) tryKeyStream(ctx context.Context, key []byte, from int64) (s partition.KeyStream, err error) {
	keys, cfg := [][]byte{key}, r.Config()
	found, end, err := r.committedRecords(ctx, 0, keys)
	if err != nil {
		return s, err
	}
	last := &found[0]
	if cfg.Ends && !cfg.Mirrored && !cfg.ReadOnly && r.StreamExpiry(last) <= r.clusterTime() {
		p, err := r.expireStreams(ctx, keys)
		if p != nil {
			_, err = p.Wait(ctx)
			return s, cmp.Or(notUnknown(err), errNeedKey)
		} else if err != nil && !errors.Is(err, partition.ErrKeyInTransaction) {
			return s, err
		}
	}
	s = partition.KeyStream{Last: last.Offset, Closed: last.Closed, Expires: r.StreamExpiry(last) != partition.Never, HighWatermark: end}
	if cfg.Erases && !r.opts.Mutation.NoErasures {
		found, err = r.keyIndex().LastErasures(ctx, keyindex.LastQuery{Keys: keys, From: from, To: end})
		s.Start, s.ErasedAt = found[0].Offset+1, found[0].Timestamp
	}
	return s, err
}

// notUnknown turns the unknown outcome of a side effect into the error of a read that can be retried.
func notUnknown(err error) error {
	if errors.Is(err, partition.ErrOutcomeUnknown) {
		return fmt.Errorf("%w: %v", partition.ErrOffsetNotAvailable, err)
	}
	return err
}

// StreamExpiry returns when the history that ends with a record is erased, or partition.Never.
func (r *Replica) StreamExpiry(last *partition.LastRecord) int64 {
	return r.Config().StreamExpiry(last, r.log.LateArrivalOf)
}

// ExpireStreams stages erasure markers for those of some distinct keys that have expired. It does not wait for the
// commit. The error is partition.ErrKeyInTransaction if an open transaction has yet to decide about a key.
func (r *Replica) ExpireStreams(ctx context.Context, keys [][]byte) error {
	_, err := r.expireStreams(ctx, keys)
	return err
}

func (r *Replica) expireStreams(ctx context.Context, keys [][]byte) (*Pending, error) {
	return r.withKeys(ctx, keys, func(l *keyLookup) (*Pending, error) {
		r.mu.Lock()
		defer r.mu.Unlock()
		p, err := r.settleKeys(l)
		if err == nil && slices.ContainsFunc(l.last, func(last partition.LastRecord) bool { return r.st.InOpenTransaction(&last) }) {
			err = partition.ErrKeyInTransaction
		}
		if err == nil && p == nil && len(keys) == 1 && l.last[0].Offset == partition.NoOffset { // an earlier marker may be staged
			return r.pendingForVerdict(&partition.Verdict{Cites: r.st.End()}, partition.AcksAll)
		}
		return p, err
	})
}

// settleKeys brings a lookup up to the end of the log, and erases the streams in it that have expired. It returns
// the Pending of the last marker, if there is any, or errNeedKey if the lookup is too old. The caller holds mu.
func (r *Replica) settleKeys(l *keyLookup) (p *Pending, err error) {
	if l.epoch != r.st.LeaderEpoch() || !r.opts.Mutation.NoRecentKeys && !r.updateLookup(l) {
		return nil, errNeedKey
	}
	cfg := r.st.Config()
	if !cfg.Ends {
		return nil, nil
	}
	var expired []record.KeyDigest
	now := r.clusterTime()
	for i := range l.last {
		if last := &l.last[i]; cfg.StreamExpiry(last, r.log.LateArrivalOf) <= now && !r.st.InOpenTransaction(last) {
			expired, *last = append(expired, record.DigestOf(l.keys[i])), partition.NoRecord()
		}
	}
	return r.stageErasures(expired, false)
}

// checkOpen rejects the records of closed streams, and otherwise returns accepted. Only an upload has a result for
// each record, so any other batch fails as a whole. The caller holds mu.
func (r *Replica) checkOpen(a *partition.BatchAppend, l *keyLookup, accepted partition.Verdict) partition.Verdict {
	if l == nil {
		return partition.Verdict{NeedKey: true}
	}
	closed := map[string]partition.Verdict{}
	for i := range l.last {
		switch v := partition.CheckOpen(&l.last[i]); {
		case !v.Final():
		case a.Upload == nil || a.Cond.ExpectOffset != partition.NoOffset:
			v.Err = fmt.Errorf("no record of this batch is stored, because it has the key %.100q: %w", l.keys[i], v.Err)
			return v
		default:
			closed[string(l.keys[i])] = v
		}
	}
	if len(closed) == 0 {
		return accepted
	}
	return r.st.RejectKeys(a, accepted, closed, r.opts.MaxDecompressed)
}

// distinctKeys returns copies of the keys in a batch.
func distinctKeys(batch []byte, maxDecompressed int) (keys [][]byte, err error) {
	var reader record.Reader
	_, err = reader.Reset(batch, maxDecompressed)
	seen := map[string]bool{}
	for rec := (record.Record{}); err == nil && reader.Next(&rec); {
		if rec.Key != nil && !seen[string(rec.Key)] {
			seen[string(rec.Key)], keys = true, append(keys, slices.Clone(rec.Key))
		}
	}
	return keys, cmp.Or(err, reader.Err())
}

// Erase appends erasure markers, waits until they are committed, and returns the offset of the last. Unless always is
// set, it returns partition.NoOffset instead if the log has never had the keys.
func (r *Replica) Erase(ctx context.Context, keys []record.KeyDigest, purge, always bool) (offset int64, err error) {
	r.mu.Lock()
	r.seal()
	end, err := r.log.EndOffset(), cmp.Or(r.down, r.st.TailKnown())
	r.mu.Unlock()
	if err != nil || len(keys) == 0 || !always && !r.keyIndex().MayHave(ctx, keys, end) {
		return partition.NoOffset, err
	}
	r.mu.Lock()
	p, err := r.stageErasures(keys, purge)
	r.mu.Unlock()
	if err != nil {
		return 0, err
	}
	res, err := p.Wait(ctx)
	return res.Offset, err
}

// stageErasures returns the Pending of the last marker, or nil if there are no keys. The caller holds mu.
func (r *Replica) stageErasures(keys []record.KeyDigest, purge bool) (p *Pending, err error) {
	if len(keys) == 0 {
		return nil, nil
	}
	now := r.moment(true)
	r.endYieldIfDue(now)
	if err := cmp.Or(r.down, r.st.CheckErasure(now.earliest), r.checkLimits(record.HeaderLen)); err != nil {
		return nil, err
	}
	r.seal()
	for part := range slices.Chunk(keys, record.MaxErasureKeys) {
		e := record.Erasure{Keys: part, Time: r.clusterTime(), Purge: purge}
		batch, offset, g := e.Batch(), r.st.StageErasure(), &gate{}
		record.Place(batch, offset, r.st.LeaderEpoch())
		r.append(batch, g)
		p = r.pending(g, partition.AcksAll, partition.Appended{Offset: offset, LastOffset: offset, Timestamp: e.Time})
	}
	if r.setDirty() {
		r.log.MarkDirty() // safe under mu: the log does not call the replica from MarkDirty
	}
	return p, nil
}

// Erasures returns the first committed markers between two offsets, and the offset at which to continue.
func (r *Replica) Erasures(ctx context.Context, from, to int64) (set *record.Erasures, next int64, err error) {
	b := indexedLog{r.log, r}.Bounds()
	return r.keyIndex().Erasures(ctx, max(from, b.Start), min(to, b.Durable), maxErasedKeys)
}

// Suspects calls visit with ranges that contain all records between two offsets that a set of markers covers.
func (r *Replica) Suspects(ctx context.Context, set *record.Erasures, from, to int64, visit func(from, to int64)) error {
	return r.keyIndex().Suspects(ctx, set, from, min(to, r.log.EndOffset()), visit)
}

// ErasedTo returns the offset below which the records of all erasure markers have left this replica's files.
func (r *Replica) ErasedTo() int64 { return r.log.ErasedOffset() }
