package uploader

import (
	"context"
	"slices"

	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/remotelog"
	"github.com/chroniklog/chronik/storage/record"
)

// A tiered chain continues the partition's remote range, or else begins with a salt so that it shares no object
// with another chain. So a leader has verified each of its objects, and each lists all its aborted transactions.

// repairBytes is the size of the objects that replace missing ones.
const repairBytes = 4 << 20

// SetTiered decides whether the chain serves tiered storage, and reports whether it needs Resume. It does so if
// the topic wants that, and as long as the partition has a remote range. generation changes when tiering ends,
// because the objects are then no longer protected.
func (c *Chain) SetTiered(wanted bool, generation uint64) (changed bool) {
	stored, _ := c.Replica.Remote()
	tiered := wanted || !stored.Empty()
	if changed = tiered != c.tiered || generation != c.generation; changed && tiered {
		c.head = logobject.Key{}
	}
	c.tiered, c.copies, c.generation = tiered, wanted, generation
	c.continueStored()
	return changed
}

func (c *Chain) continueStored() {
	if stored, _ := c.Replica.Remote(); c.tiered && !stored.Empty() && c.head.Next < stored.End() {
		c.head, c.first, c.remote, c.purged = stored.Head(), stored.Start, stored, c.Log.LocalPurgedOffset()
	}
}

// Verified returns the objects of a tiered chain. ok is false if there are none.
func (c *Chain) Verified() (_ remotelog.Range, ok bool) {
	c.remote.LeaderEpoch = c.Epoch
	return c.remote, c.tiered && c.head.Next > 0
}

// tieredEnd returns the offset below which the chain's records may leave the disks.
func (c *Chain) tieredEnd() int64 {
	if stored, _ := c.Replica.Remote(); c.tiered && !c.copies {
		return stored.End()
	} else if c.tiered {
		return c.head.Next
	}
	return 0
}

// addToRange lets an object age from its newest timestamp, but from no later than its upload.
func (c *Chain) addToRange(key logobject.Key, b *logobject.Builder, logStart int64) {
	age := c.Now()
	if b.MaxTimestamp() >= 0 {
		age = min(age, max(b.MaxTimestamp(), c.Log.LateArrival(key.First, key.Next)))
	}
	c.remote = c.remote.Append(remotelog.Object{
		Key: key, Epochs: b.Epochs(), Sparse: b.Sparse(), Bytes: b.Size(), MaxTimestamp: b.MaxTimestamp(), Time: age,
	}, c.Log.StartOffset()).Trim(logStart)
}

// repair uploads the records of missing objects again, as far as the disk has them. Ref begins after any other.
func (c *Chain) repair(ctx context.Context, store Store, logStart int64) error {
	remote := c.remote.Trim(logStart)
	if c.lost = nil; c.head.Next == 0 || remote.Empty() {
		return nil
	}
	keys, sizes, err := store.ListLog(ctx, c.dir())
	if err != nil {
		return err
	}
	for i := range remote.Spans { // the size that an object must have is known even if its parent is missing
		keys = slices.Insert(keys, 0, remote.Parent(i))
	}
	keys = logobject.DropTruncated(keys, sizes)
	listing := logobject.NewListing(keys)
	remote = remote.JoinSpans(listing.Inside(remote.Ref()))
	c.first = remote.Start
	for i, span := range remote.Spans {
		parent := remote.Parent(i)
		for head := (logobject.Key{Link: span.Link, Bytes: parent.Bytes + span.Bytes}); ; {
			ref := logobject.Ref{Head: head.Link, Start: max(parent.Next, remote.Start)}
			gap, gapEnd := listing.Check(ref), listing.First(ref.Head)
			if gap == nil {
				break
			}
			from, ok, err := c.findAnchor(keys, parent, gapEnd, ref.Head)
			if !ok && err == nil {
				from, ok, err = c.anchorOnDisk(parent, gapEnd, head)
			}
			put := func(key logobject.Key, parts [][]byte) error { return c.put(ctx, store, key, parts) }
			if ok {
				ok, err = c.rebuild(from, ref.Head, put)
			} else if err == nil {
				from, head.Epoch = parent, c.remote.EpochAt(head.Next-1)
				ok, err = c.bridge(from, head, put)
			}
			if err != nil {
				return err
			} else if !ok {
				c.first, c.lost = gapEnd, gap
				break
			}
			head = from
		}
	}
	return nil
}

// findAnchor returns the last object before a gap from which the log's batches lead to a link, or else the
// span's parent. The listing also has the objects of other chains.
func (c *Chain) findAnchor(keys []logobject.Key, parent logobject.Key, gapEnd int64, to logobject.Link) (logobject.Key, bool, error) {
	var candidates []logobject.Key
	for _, k := range slices.Backward(keys) {
		if k.Next >= parent.Next && k.Link != parent.Link && k.Next < gapEnd && len(candidates) < maxCandidates {
			candidates = append(candidates, k)
		}
	}
	for _, k := range append(candidates, parent) {
		if ok, err := c.rebuild(k, to, func(logobject.Key, [][]byte) error { return nil }); ok || err != nil {
			return k, ok, err
		}
	}
	return parent, false, nil
}

// anchorOnDisk derives the key of an object that would end where the local log begins, if that is within a gap. Local retention
// would otherwise delete the only copy of the gap's last records.
func (c *Chain) anchorOnDisk(parent logobject.Key, gapEnd int64, head logobject.Key) (at logobject.Key, ok bool, _ error) {
	at.Next = c.Log.StartOffset()
	batch, _ := c.Log.Read(at.Next, head.Next, 1) // rebuild reports an unreadable log
	if h, err := record.ParseHeader(batch); err == nil && h.BaseOffset < at.Next {
		at.Next = h.NextOffset()
	}
	if at.Next <= parent.Next || at.Next >= gapEnd {
		return at, false, nil
	}
	var last logobject.Key
	_, err := c.rebuild(at, head.Link, func(key logobject.Key, _ [][]byte) error { last = key; return nil })
	at.Sum, at.Bytes, at.MaxTimestamp = logobject.SumBefore(head.Sum, last.Sum, last.Bytes), max(head.Bytes-last.Bytes, 0), parent.MaxTimestamp
	return at, err == nil && last.Next == head.Next, err
}
