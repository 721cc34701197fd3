package uploader

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/logstore"
	"github.com/chroniklog/chronik/server/internal/objects/objstore"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
)

// A leader writes the replacements of objects with erased records, and the controller deletes the originals. The key
// index cannot name those objects, because it may have been built from a purged log. So the leader reads each large
// object once, and stores a list of its keys' hashes for later erasures.

// eraseTime is how long one request may delay the partition's uploads, and the controller.
const eraseTime = 2 * time.Second

// Markers describes the erasure markers that a leader has purged, from the offset that the controller knows to To.
// Its JSON form is sent between nodes, in both directions.
type Markers struct {
	Log      plog.ID `json:"log"`
	To       int64   `json:"to"`
	Epoch    int32   `json:"epoch"` // of the record before To
	LogStart int64   `json:"log_start,omitempty"`
	ErasedTo int64   `json:"erased_to,omitempty"` // on the leader's disk
	// End is the offset after the last marker, and UrgentEnd is the same once a marker has asked for a purge at once.
	End       int64 `json:"end,omitempty"`
	UrgentEnd int64 `json:"urgent_end,omitempty"`
	// Diverged means that an unclean election has replaced records below To.
	Diverged bool `json:"diverged,omitempty"`
}

// ReadMarkers continues m. It fails unless this node leads the partition.
func (u *Uploader) ReadMarkers(ctx context.Context, m Markers) (Markers, error) {
	topic, entry, err := u.o.Replicas.Cache().PartitionByID(m.Log)
	if err != nil {
		return m, err
	}
	rep, err := u.o.Replicas.Open(topic, entry)
	if err == nil {
		err = rep.TailKnown()
	}
	log, ok := u.o.Logs.Log(m.Log)
	if err != nil || !ok {
		return m, cmp.Or(err, plog.ErrDeleted)
	}
	o := rep.Offsets()
	m.LogStart, m.ErasedTo = o.LogStart, rep.ErasedTo()
	m.Diverged = m.To > o.HighWatermark || m.To > log.StartOffset() && m.Epoch >= 0 && log.EpochAt(m.To-1) != m.Epoch
	if m.To < o.LogStart { // the trimmed records may have included markers
		m.To, m.Epoch, m.End = o.LogStart, -1, o.LogStart
	}
	if m.Diverged || m.ErasedTo <= m.To {
		return m, nil
	}
	set, next, err := readErasures(ctx, rep, m.To, m.ErasedTo)
	if err != nil {
		return m, err
	}
	for _, k := range set.Keys() {
		m.End = max(m.End, k.Offset+1)
	}
	m.To, m.Epoch = next, epochBefore(log, next)
	if set.Purge {
		m.UrgentEnd = m.End
	}
	return m, nil
}

// readErasures is Replica.Erasures, but it fails if the log no longer has the offset from.
func readErasures(ctx context.Context, rep *replica.Replica, from, to int64) (*record.Erasures, int64, error) {
	if from >= to {
		return new(record.Erasures), from, nil
	}
	set, next, err := rep.Erasures(ctx, from, to)
	if err == nil && rep.Offsets().LogStart > from {
		err = plog.ErrTrimmed
	}
	return set, next, err
}

// epochBefore returns -1 if the disk does not have the record before an offset.
func epochBefore(log *plog.Log, offset int64) int32 {
	if offset <= log.StartOffset() {
		return -1
	}
	return log.EpochAt(offset - 1)
}

// unpurged returns Chain.Erased for one upload. A new leader may still have records that have left the store.
func (u *Uploader) unpurged(ctx context.Context, rep *replica.Replica) func(int64) (*record.Erasures, error) {
	local, stored := max(rep.ErasedTo(), rep.Offsets().LogStart), u.o.Erased(rep.ID())
	load := sync.OnceValues(func() (*record.Erasures, error) {
		stored := min(stored, rep.Offsets().HighWatermark)
		set, next, err := rep.Erasures(ctx, local, stored)
		if err == nil && next < stored {
			err = errors.New("the leader must first remove erased records from its disk")
		}
		return set, err
	})
	return func(from int64) (*record.Erasures, error) {
		if max(from, local) >= stored {
			return new(record.Erasures), nil
		}
		return load()
	}
}

// withoutErased adapts the result of a read of the offsets [from, limit) to the chain.
func (c *Chain) withoutErased(batches []byte, from, limit int64) (_ []byte, err error) {
	if len(batches) == 0 { // a gap may continue after the limit
		batches, err = c.Log.Read(from, math.MaxInt64, 1)
	}
	h, invalid := record.ParseHeader(batches)
	if err != nil || invalid != nil {
		return nil, err
	}
	rest := batches[h.Size():]
	first := logobject.ClipGap(batches[:h.Size()], &h, from, limit)
	if h.NextOffset() > limit {
		return nil, nil
	}
	erased, err := c.Erased(from)
	if err != nil {
		return nil, err
	}
	parts, _, err := logobject.Filter(slices.Concat(first, rest), erased)
	return bytes.Join(parts, nil), err
}

// erase needs p.busy, so that the listing has every upload from before the leader's purge.
func (u *Uploader) erase(ctx context.Context, p *ledPartition, rep *replica.Replica, req restorepoint.Erase) (*restorepoint.Erased, error) {
	if _, err := p.chain.Offsets(); err != nil {
		return nil, err
	} else if req.To > max(req.From, rep.ErasedTo()) {
		return nil, errors.New("the leader must first remove the records from its disk")
	}
	set, next, err := readErasures(ctx, rep, req.From, req.To)
	if err != nil {
		return nil, err
	}
	res, end := &restorepoint.Erased{Rest: req, Epoch: epochBefore(p.chain.Log, next)}, req.Start
	res.Rest.To, res.Rest.After = next, 0
	for _, k := range set.Keys() {
		end = max(end, k.Offset)
	}
	r := u.newRound("", logstore.Topics)
	log, err := r.view.List(ctx, p.dir, time.Time{})
	if err != nil {
		return nil, err
	} else if log.Unreadable != nil {
		res.Failure = log.Unreadable.Error()
	}
	began, visited := time.Now(), req.After
	for _, k := range log.Keys {
		if k.Next <= req.After || k.First >= end {
			continue
		} else if k.Next > visited && time.Since(began) > eraseTime {
			res.Rest.After = visited
			break
		}
		visited = k.Next
		switch replaced, err := u.eraseObject(ctx, r.of(&p.stored), log, k, req.Start, set); {
		case errors.Is(err, objstore.ErrUnavailable) || ctx.Err() != nil:
			return nil, cmp.Or(err, ctx.Err())
		case err != nil:
			res.Failure = fmt.Sprintf("%s: %v", log.Location(k), err)
		case replaced:
			res.Replaced = append(res.Replaced, k)
		}
	}
	return res, nil
}

// eraseObject reports whether an object had to be replaced, and is no longer needed.
func (u *Uploader) eraseObject(ctx context.Context, store *partitionStore, log *logstore.Log, k logobject.Key, start int64, set *record.Erasures) (bool, error) {
	if k.Next <= start {
		return true, nil
	}
	memory := min(2*log.Sizes[k], bufferedObjects*u.o.ObjectBytes)
	if err := u.memory.Acquire(ctx, memory); err != nil {
		return false, err
	}
	defer u.memory.Release(memory)
	large := log.Object(k).Pack == "" && log.Sizes[k] >= min(logobject.IndexInterval, u.o.ObjectBytes/2)
	if large && k.First >= start {
		if list, err := store.round.readAll(ctx, logobject.KeyListName(log.Dir+k.String()), log.Sizes[k]); err != nil && !objstore.Lost(err) {
			return false, err
		} else if logobject.Unaffected(k, list, set) {
			return false, nil
		}
	}
	content, err := log.Read(ctx, k)
	if err != nil {
		return false, err
	}
	key, content, err := logobject.Erase(log.Dir, k, content, start, set)
	if err != nil && !hasSubstitute(ctx, log, k) {
		return false, errors.New("it is damaged: run chronik storage verify")
	} else if err != nil {
		return true, nil
	}
	if key != k {
		if err := store.Put(ctx, log.Dir+key.String(), content); err != nil {
			return false, err
		} else if err := scanObject(ctx, store.round.view.Join(log.Dir, nil, logstore.Packed{}), key); err != nil {
			return false, fmt.Errorf("verify its replacement: %w", err)
		}
	}
	if list, err := logobject.KeyList(content); large && err == nil {
		_ = store.round.Put(ctx, logobject.KeyListName(log.Dir+key.String()), list) // the next erasure reads the object otherwise
	}
	return key != k, nil
}

// hasSubstitute reports whether a repair has stored all records of a damaged object in other objects.
func hasSubstitute(ctx context.Context, log *logstore.Log, k logobject.Key) bool {
	others := log.Whole().Substitutes(k)
	return len(others) > 0 && others[len(others)-1].First <= k.First &&
		!slices.ContainsFunc(others, func(other logobject.Key) bool { return scanObject(ctx, log, other) != nil })
}

// scanObject reads an object, and checks it against its name.
func scanObject(ctx context.Context, log *logstore.Log, k logobject.Key) error {
	body, err := log.Open(ctx, k)
	if err != nil {
		return err
	}
	defer body.Close()
	return logobject.Scan(body, k, func([]byte, *record.Header) error { return nil })
}

func (r *round) readAll(ctx context.Context, key string, limit int64) ([]byte, error) {
	body, err := r.GetRange(ctx, key, 0, -1)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	return io.ReadAll(io.LimitReader(body, limit))
}
