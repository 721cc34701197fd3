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

// An append that depends on its keys looks them up without the lock, because that reads files. Under the lock it then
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

// keyLookup has the last records of distinct keys below an offset.
type keyLookup struct {
	keys    [][]byte
	last    []partition.LastRecord
	indexes map[string]int // of keys; nil until it is needed
	below   int64
	epoch   int32
}

// withKeys looks keys up and calls try, until that no longer returns errNeedKey.
func (r *Replica) withKeys(ctx context.Context, keys [][]byte, try func(*keyLookup) (*Pending, error)) (*Pending, error) {
	l := &keyLookup{keys: keys}
	r.countLookups(1)
	defer r.countLookups(-1)
	for range keyAttempts {
		err := r.lookUp(ctx, l)
		var p *Pending
		if err == nil {
			p, err = try(l)
		}
		if !errors.Is(err, errNeedKey) {
			return p, err
		}
	}
	return nil, &partition.ThrottledError{RetryAfter: time.Second}
}

func (r *Replica) lookUp(ctx context.Context, l *keyLookup) error {
	rewrites := r.log.Rewrites()
	r.mu.Lock()
	offs, end, erases, err := r.offsets(), r.log.EndOffset(), r.st.Config().Erases, r.st.TailKnown()
	r.mu.Unlock()
	if err != nil {
		return err
	}
	l.below, l.epoch = end, offs.LeaderEpoch
	l.last, err = r.keyIndex().Last(ctx, keyindex.LastQuery{Keys: l.keys, To: end, GapTimeout: lookupTimeout, Erasures: erases})
	return r.checkLookup(offs, rewrites, err)
}

func (r *Replica) countLookups(change int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.recent.lookups += change
	if r.recent.lookups == 0 {
		r.recent = recentBatches{}
	}
}

// updateLookup applies the records that were staged since a lookup began, and reports whether it could.
func (r *Replica) updateLookup(l *keyLookup) bool {
	if r.pack.b != nil && (len(l.keys) > 1 || r.pack.b.MayHaveKey(l.keys[0])) {
		r.seal()
	}
	list := r.recent.list
	for _, b := range list[sort.Search(len(list), func(i int) bool { return list[i].header.BaseOffset >= l.below }):] {
		if b.header.BaseOffset != l.below || !l.apply(&b) {
			return false
		}
		l.below = b.header.NextOffset()
	}
	return l.below == r.log.EndOffset()
}

func (l *keyLookup) apply(b *recentBatch) (ok bool) {
	switch h := &b.header; {
	case h.Control():
		return l.applyControl(b)
	case len(l.keys) == 1 && h.Codec() == record.CodecNone && !bytes.Contains(b.data, l.keys[0]):
		return true
	}
	var reader record.Reader
	h, err := reader.Reset(b.data, 0)
	for rec := (record.Record{}); reader.Next(&rec); {
		if i, found := l.indexOf(rec.Key); found && rec.Key != nil {
			l.last[i] = partition.LastRecordOf(&h, &rec)
		}
	}
	return errors.Join(err, reader.Err()) == nil
}

func (l *keyLookup) applyControl(b *recentBatch) (ok bool) {
	m, ends, err := record.ParseMarker(b.data)
	e, erases, bad := record.ParseErasure(b.data)
	var erased record.Erasures
	erased.Add(b.header.BaseOffset, &e)
	for i, last := range l.last {
		if ends && !m.Commit && last.Transactional && last.Producer == b.header.ProducerID && m.First <= last.Offset {
			return false
		}
		if erases && erased.Covers(l.keys[i], last.Offset) {
			l.last[i] = partition.NoRecord()
		}
	}
	return err == nil && bad == nil
}

func (l *keyLookup) indexOf(key []byte) (i int, found bool) {
	if len(l.keys) == 1 {
		return 0, bytes.Equal(key, l.keys[0])
	}
	if l.indexes == nil {
		l.indexes = make(map[string]int, len(l.keys))
		for i, key := range l.keys {
			l.indexes[string(key)] = i
		}
	}
	i, found = l.indexes[string(key)]
	return i, found
}
