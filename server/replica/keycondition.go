package replica

import (
	"bytes"
	"context"
	"errors"
	"sort"
	"time"

	"github.com/chroniklog/chronik/server/internal/keyindex"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/record"
)

// A conditional append looks its key up without the lock, because that reads files. Under the lock it then
// searches only the batches that were appended meanwhile, which the replica keeps while any lookup runs.

const (
	// maxRetainedBytes limits recentBatches. A lookup that it no longer covers starts again.
	maxRetainedBytes = 1 << 20
	// lookupTimeout limits the wait of an append for the key index.
	lookupTimeout = 5 * time.Second
)

// recentBatches are the last batches of the log. The replica's lock guards it.
type recentBatches struct {
	lookups int
	list    []recentBatch
	bytes   int
}

type recentBatch struct {
	header record.Header
	data   []byte
}

func (b *recentBatches) add(data []byte, h record.Header) {
	if b.lookups == 0 {
		return
	}
	for b.bytes > maxRetainedBytes {
		b.bytes -= len(b.list[0].data)
		b.list[0], b.list = recentBatch{}, b.list[1:]
	}
	b.list, b.bytes = append(b.list, recentBatch{h, data}), b.bytes+len(data)
}

// keyLookup is a key's last record below an offset.
type keyLookup struct {
	last  partition.LastRecord
	below int64
	epoch int32
}

// tryConditional is tryRecord after a lookup of the key.
func (r *Replica) tryConditional(ctx context.Context, a *partition.RecordAppend) (*Pending, error) {
	rewrites := r.log.Rewrites()
	r.mu.Lock()
	r.recent.lookups++
	offs, end, err := r.offsets(), r.log.EndOffset(), r.st.TailKnown()
	r.mu.Unlock()
	defer r.endLookup()
	if err != nil {
		return nil, err
	}
	found, err := r.keyIndex().Last(ctx, keyindex.LastQuery{Keys: [][]byte{a.Key}, To: end, GapTimeout: lookupTimeout})
	if err := r.checkLookup(offs, rewrites, err); err != nil {
		return nil, err
	}
	return r.tryRecord(a, &keyLookup{found[0], end, offs.LeaderEpoch})
}

func (r *Replica) endLookup() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.recent.lookups--
	if r.recent.lookups == 0 {
		r.recent = recentBatches{}
	}
}

// checkKey decides the condition of an append, unless the lookup is too old for that. The caller holds mu.
func (r *Replica) checkKey(a *partition.RecordAppend, l *keyLookup) partition.Verdict {
	if l.epoch != r.st.LeaderEpoch() || !r.opts.Mutation.NoRecentKeys && !r.updateLookup(a.Key, l) {
		return partition.Verdict{NeedKey: true}
	}
	return r.st.CheckLastRecord(r.clusterTime(), &a.Cond, l.last)
}

// updateLookup applies the records that were staged since a lookup began, and reports whether it could.
func (r *Replica) updateLookup(key []byte, l *keyLookup) bool {
	if r.pack.b != nil && r.pack.b.MayHaveKey(key) {
		r.seal()
	}
	list := r.recent.list
	for _, b := range list[sort.Search(len(list), func(i int) bool { return list[i].header.BaseOffset >= l.below }):] {
		if b.header.BaseOffset != l.below || !l.apply(key, &b) {
			return false
		}
		l.below = b.header.NextOffset()
	}
	return l.below == r.log.EndOffset()
}

func (l *keyLookup) apply(key []byte, b *recentBatch) (ok bool) {
	switch h := &b.header; {
	case h.Control():
		m, isMarker, err := record.ParseMarker(b.data)
		aborted := isMarker && !m.Commit && l.last.Transactional && l.last.Producer == h.ProducerID && m.First <= l.last.Offset
		return err == nil && !aborted
	case h.Codec() == record.CodecNone && !bytes.Contains(b.data, key):
		return true
	}
	var reader record.Reader
	h, err := reader.Reset(b.data, 0)
	for rec := (record.Record{}); reader.Next(&rec); {
		if rec.Key != nil && bytes.Equal(rec.Key, key) {
			l.last = partition.LastRecordOf(&h, &rec)
		}
	}
	return errors.Join(err, reader.Err()) == nil
}
