package uploader

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/logstore"
	"github.com/chroniklog/chronik/server/internal/objects/objstore"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
)

// Repair uploads a part of any chain again if the log has the same batches. It deletes nothing,
// because a damaged or archived object may have the only copy of some records.
func (c *Chain) Repair(ctx context.Context, store Store, r restorepoint.Repair) (restorepoint.RepairResult, error) {
	o, err := c.Offsets()
	if err != nil || r.Part.Next <= c.Log.StartOffset() || r.Part.Next > o.HighWatermark {
		return "", err
	}
	var repaired bool
	put := func(key logobject.Key, parts [][]byte) error { return c.put(ctx, store, key, parts) }
	if r.Part.Missing {
		repaired, err = c.fillGap(ctx, store, r.Part.Key, put)
	} else {
		repaired, err = c.replace(r.Part.Key, r.Bytes, put)
	}
	switch {
	case repaired && err == nil:
		if c.unusable == r.Part.Key {
			c.unusable = logobject.Key{}
		}
		return restorepoint.Repaired, nil
	case errors.Is(err, objstore.ErrUnavailable):
	case r.Newest && !r.Tiered && !r.Part.Missing: // also if the store rejects an overwrite; Resume avoids a missing object
		err = cmp.Or(err, c.noteUnusable(ctx, store, r.Part))
	case err != nil || !r.Tiered:
	case r.Part.Missing:
		err = c.Resume(ctx, store)
	default:
		err = c.saveLocalPart(r.Part.Key, put)
	}
	return restorepoint.Differs, err
}

// noteUnusable has no effect once a restore point has replaced the chain that has the part.
func (c *Chain) noteUnusable(ctx context.Context, store Store, part logobject.Part) error {
	if c.unusable.Next > 0 {
		return nil
	}
	keys, _, err := store.ListLog(ctx, c.dir())
	if slices.Contains(slices.Collect(logobject.NewListing(keys).Parts(c.Ref())), part) {
		c.unusable = part.Key
	}
	return err
}

type putFunc func(key logobject.Key, parts [][]byte) error

// fillGap continues a listed object, or begins a chain.
func (c *Chain) fillGap(ctx context.Context, store Store, gap logobject.Key, put putFunc) (bool, error) {
	keys, _, err := store.ListLog(ctx, c.dir())
	if err != nil {
		return false, err
	}
	origin := logobject.Key{Link: logobject.Link{Next: c.Log.StartOffset()}}
	if c.tiered && !c.remote.Empty() && c.remote.Origin.Next == origin.Next {
		keys = slices.Insert(keys, 0, c.remote.Parent(0))
	}
	from, ok, err := c.findAnchor(keys, origin, gap.Next, gap.Link)
	if !ok && err == nil && gap.First <= origin.Next {
		from, ok, err = c.deriveAnchor(keys, gap.Link)
	}
	if !ok {
		return false, err
	}
	return c.rebuild(from, gap.Link, put)
}

// deriveAnchor works back from an object after a gap to where the log begins. If that passes through the gap's end, the log
// has the same batches and epochs from there on. It then has the same earlier ones too, unless it was compacted.
func (c *Chain) deriveAnchor(keys []logobject.Key, to logobject.Link) (none logobject.Key, _ bool, _ error) {
	later := slices.DeleteFunc(keys, func(k logobject.Key) bool { return k.Next <= to.Next })
	for _, k := range later[:min(len(later), maxCandidates)] {
		from, ok, err := c.anchorOnDisk(logobject.Key{Link: logobject.Link{Next: -1}, MaxTimestamp: k.MaxTimestamp}, to.Next, k)
		at := from
		for ok && at.Next < to.Next {
			b, err := c.reread(at, to.Next, repairBytes)
			if b == nil || b.Sparse() {
				return none, false, err
			}
			at, _ = c.finishRepair(b)
		}
		if err != nil || ok && at.Link == to {
			return from, err == nil, err
		}
	}
	return none, false, nil
}

// replace overwrites an object. The checksum in its name proves that the batches are the same.
func (c *Chain) replace(k logobject.Key, maxBytes int64, put putFunc) (bool, error) {
	b, err := c.reread(parentOf(k), k.Next, maxBytes)
	if b == nil {
		return false, err
	}
	key, parts := c.finishRepair(b)
	if key.Link != (logobject.Link{Next: k.Next, Sum: k.ContentSum()}) {
		return c.bridge(parentOf(k), k, put)
	}
	return true, put(k, parts)
}

// bridge uploads the tiered records between two links again after a purge has changed their batches. The last object
// counts as rewritten, so that it has the old link. In a tiered chain, equal epochs prove equal records.
func (c *Chain) bridge(from, to logobject.Key, put putFunc) (ok bool, _ error) {
	if !c.tiered || c.Erased == nil || to.Next > c.remote.End() || c.remote.EpochAt(to.Next-1) != to.Epoch {
		return false, nil
	}
	_, err := c.rebuild(from, to.Link, func(key logobject.Key, parts [][]byte) error {
		ok = key.Next == to.Next
		if ok {
			t, _ := logobject.ParseTrailer(parts[len(parts)-1])
			key.Link, key.Bytes, key.Own = to.Link, to.Bytes, logobject.Content{Bytes: t.BatchBytes, Sum: key.Sum}
		}
		return put(key, parts)
	})
	return ok && err == nil, err
}

// parentOf returns what an object's name says about the one before it. Its MaxTimestamp is an upper limit.
func parentOf(k logobject.Key) logobject.Key {
	return logobject.Key{Link: logobject.Link{Next: k.First, Sum: k.ParentSum}, MaxTimestamp: k.MaxTimestamp}
}

// saveLocalPart uploads the end of a damaged tiered object, before local retention deletes those records too.
func (c *Chain) saveLocalPart(k logobject.Key, put putFunc) error {
	from, ok, err := c.anchorOnDisk(parentOf(k), k.Next, k)
	if ok {
		_, err = c.rebuild(from, k.Link, put)
	}
	return err
}

// rebuild passes the objects after at to put, and reports whether they end at a link.
func (c *Chain) rebuild(at logobject.Key, to logobject.Link, put putFunc) (bool, error) {
	for at.Next < to.Next {
		b, err := c.reread(at, to.Next, repairBytes)
		if b == nil {
			return false, err
		}
		key, parts := c.finishRepair(b)
		if err := put(key, parts); err != nil {
			return false, err
		}
		at = key
	}
	return at.Link == to, nil
}

// reread returns the object after parent, or nil if the log does not have its batches.
func (c *Chain) reread(parent logobject.Key, limit, maxBytes int64) (*logobject.Builder, error) {
	b := logobject.NewBuilder(c.ID.Topic, c.ID.Partition, parent, parent.Next)
	err := c.read(b, limit, maxBytes)
	switch _, deposed := c.Offsets(); {
	case deposed != nil: // the log may have been truncated during the read
		return nil, deposed
	case errors.Is(err, plog.ErrTrimmed), errors.Is(err, record.ErrCorrupt), errors.Is(err, errNoBatch): // another chain may end within a batch
		return nil, nil
	case err != nil:
		return nil, err
	}
	return b, nil
}

// finishRepair uses the end of the log as the horizon, because the original one is unknown.
func (c *Chain) finishRepair(b *logobject.Builder) (logobject.Key, [][]byte) {
	o := c.Replica.Offsets()
	return b.Finish(o.LastStable, logobject.Horizon{Offset: o.HighWatermark, Epoch: c.Log.EpochAt(o.HighWatermark - 1)})
}

// repair needs p.busy.
func (u *Uploader) repair(ctx context.Context, p *ledPartition, r restorepoint.Repair) (restorepoint.RepairResult, error) {
	round := u.newRound("", logstore.OnePartition)
	u.o.Indexes.Expire(time.Now().Add(-time.Minute))
	// An upload up to offset 0 only prepares the chain.
	if err := u.upload(ctx, round, p, restorepoint.Upload{Kind: restorepoint.UpToBoundary}, p.listed); err != nil {
		return "", err
	}
	return u.repairChain(ctx, round.of(&p.stored), &p.chain, r)
}

func (u *Uploader) repairChain(ctx context.Context, store Store, c *Chain, r restorepoint.Repair) (restorepoint.RepairResult, error) {
	memory := min(max(r.Bytes, repairBytes), bufferedObjects*u.o.ObjectBytes)
	if err := u.memory.Acquire(ctx, memory); err != nil {
		return "", err
	}
	defer u.memory.Release(memory)
	r.Bytes = max(r.Bytes, u.o.ObjectBytes+readBytes) // the object may be truncated
	return c.Repair(ctx, store, r)
}
