package uploader

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sort"

	"github.com/google/uuid"

	"github.com/chroniklog/chronik/server/internal/objects/logobject"
	"github.com/chroniklog/chronik/server/internal/objects/remotelog"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
)

const (
	readBytes = 1 << 20
	// maxCandidates limits the chains whose last object a new leader reads.
	maxCandidates = 8
	// pointEpochs limits restorepoint.Log.Epochs.
	pointEpochs = 8
	// copySlack keeps a small compacted log from being copied again for every restore point.
	copySlack = 64 << 10
)

var errNoBatch = errors.New("no batch ends at offset")

// Store is a cluster's directory in an object store.
type Store interface {
	writer
	// ListLog returns the objects in a logobject.Dir and their sizes. A truncated one counts as missing.
	ListLog(ctx context.Context, dir string) ([]logobject.Key, map[logobject.Key]int64, error)
}

type writer interface {
	restorepoint.RangeReader
	Put(ctx context.Context, key string, parts ...[]byte) error
}

// Replica is implemented by *replica.Replica.
type Replica interface {
	TailKnown() error
	Offsets() partition.Offsets
	Remote() (remote remotelog.Range, localStart int64)
}

// Chain uploads one partition during one leader epoch. It has no goroutine or clock, so that
// the simulator can run it, and it is not safe for concurrent use.
type Chain struct {
	ID       plog.ID
	Epoch    int32
	Replica  Replica
	Log      *plog.Log
	Mutation Mutation
	// Salt begins a tiered chain, and must be random and not 0. Now returns Unix milliseconds. Only SetTiered and Repair need them.
	Salt func() uint32
	Now  func() int64
	// Erased is nil unless the log may have erasure markers. It returns those that an upload from an offset must apply.
	Erased func(from int64) (*record.Erasures, error)

	head  logobject.Key // of the last verified object
	first int64         // the chain is complete from here on
	// purged is Log.LocalPurgedOffset from before the chain's first batch was read.
	purged   int64
	horizon  logobject.Horizon
	identity logobject.Identity // without Epochs
	// unusable, unless it is zero, is a damaged object of the chain that could not be replaced.
	unusable logobject.Key
	salted   bool // a new chain must not reuse the names of an unusable one

	// See tiered.go.
	tiered     bool
	copies     bool // the remote range grows with the chain
	generation uint64
	final      bool // the topic is deleted, so only a restore reads further objects
	remote     remotelog.Range
	lost       error // names the missing offsets before first
}

// Mutation disables safeguards, to check that the simulator notices.
type Mutation struct{ ResumesAnyChain, IgnoresPurges, TiersOpenTransactions bool }

func (c *Chain) dir() string { return logobject.Dir(uuid.UUID(c.ID.Topic).String(), c.ID.Partition) }

// Offsets fails unless the replica leads in the chain's epoch and knows what is committed.
func (c *Chain) Offsets() (partition.Offsets, error) {
	err := c.Replica.TailKnown()
	o := c.Replica.Offsets()
	if err == nil && o.LeaderEpoch != c.Epoch {
		err = partition.ErrNotLeader
	}
	return o, err
}

// Ref returns what has been uploaded. If that is nothing, it is empty and starts with the log.
func (c *Chain) Ref() logobject.Ref {
	if c.head.Next == 0 {
		return logobject.Ref{Start: c.Replica.Offsets().LogStart}
	}
	return logobject.Ref{Head: c.head.Link, Start: c.first}
}

// uploaded describes the chain to a restore point.
func (c *Chain) uploaded() restorepoint.Uploaded {
	u := restorepoint.Uploaded{Ref: c.Ref(), LeaderEpoch: c.Epoch, TieredEnd: c.tieredEnd()}
	if c.lost != nil {
		u.Lost = c.lost.Error()
	}
	if c.tiered {
		u.Identity = &logobject.Identity{Epochs: c.remote.Epochs[max(len(c.remote.Epochs)-pointEpochs, 0):]}
		return u
	}
	u.Identity = new(c.identity)
	for end := c.head.Next; end > c.Log.StartOffset() && len(u.Epochs) < pointEpochs; {
		epoch, start := c.Log.EpochAt(end-1), c.Log.StartOffset()
		end = start + int64(sort.Search(int(end-start), func(i int) bool { return c.Log.EpochAt(start+int64(i)) >= epoch }))
		u.Epochs = slices.Insert(u.Epochs, 0, logobject.EpochStart{Offset: end, Epoch: epoch})
	}
	return u
}

// Resume lists the partition's objects, and continues the longest complete chain that is a prefix
// of the log. It must precede the first Upload, and be repeated after objects were deleted.
func (c *Chain) Resume(ctx context.Context, store Store) error {
	o, err := c.Offsets()
	if err != nil {
		return err
	} else if c.tiered {
		return c.repair(ctx, store, o.LogStart)
	}
	c.lost = nil
	if o.LogStart >= o.HighWatermark {
		c.head = logobject.Key{}
		return nil
	}
	keys, sizes, err := store.ListLog(ctx, c.dir())
	if err != nil {
		return err
	}
	listing := logobject.NewListing(keys)
	complete := func(k logobject.Key) bool { return k.Next > o.LogStart && listing.First(k.Link) <= o.LogStart }
	if !complete(c.head) {
		c.head, c.purged = logobject.Key{}, c.Log.LocalPurgedOffset()
		candidates := slices.DeleteFunc(slices.Clone(keys), func(k logobject.Key) bool {
			return !complete(k) || k.Next > o.HighWatermark || k.Next < c.Log.PurgedOffset() || !c.Mutation.ResumesAnyChain && c.Log.EpochAt(k.Next-1) != k.Epoch
		})
		// Of two copies of a compacted log, the smaller is the newer.
		slices.SortFunc(candidates, func(a, b logobject.Key) int {
			return cmp.Or(cmp.Compare(b.Next, a.Next), cmp.Compare(a.Bytes, b.Bytes))
		})
		for _, k := range candidates[:min(len(candidates), maxCandidates)] {
			t, err := restorepoint.ReadTrailer(ctx, store, c.dir(), k, sizes[k])
			if err != nil {
				return err
			}
			if c.matches(k, &t, o.HighWatermark) || c.Mutation.ResumesAnyChain {
				c.head, c.horizon = k, t.Horizon
				break
			}
		}
	}
	c.first, c.identity = listing.First(c.head.Link), logobject.Identity{}
	chain, err := listing.Resolve(logobject.Ref{Head: c.head.Link, Start: c.first})
	for _, k := range chain {
		c.identity.Add(k.Link)
	}
	return err
}

// matches reports whether the log has a chain's last batch, and the records that replace those it
// skipped. An equal epoch is not enough: a cluster that starts from snapshots of its disks uses epochs again.
// But once a purge has changed that batch, only the epoch is left.
func (c *Chain) matches(k logobject.Key, t *logobject.Trailer, highWatermark int64) bool {
	if end := t.Horizon.Offset; t.Next == 0 || end > highWatermark || end > t.Next && c.Log.EpochAt(end-1) != t.Horizon.Epoch {
		return false
	}
	batch, _ := c.Log.Read(t.Next-1, highWatermark, 1) // Upload reports an unreadable log
	h, err := record.ParseHeader(batch)
	purged := c.Erased != nil && (h.SourceGaps() || k.Rewritten())
	return err == nil && (h.NextOffset() == t.Next && h.CRC == t.LastCRC || purged && (h.NextOffset() == t.Next || h.Count == 0))
}

// RestartIfOversized begins a new copy of a compacted log once the chain is twice as large as the log.
func (c *Chain) RestartIfOversized() {
	if !c.tiered && oversized(c.head.Bytes, c.Log) {
		c.head = logobject.Key{}
	}
}

// restartIfUnusable must be part of a restore point, or else a cleanup could delete the new copy.
func (c *Chain) restartIfUnusable() {
	if c.unusable.Next > 0 && !c.tiered {
		c.head, c.salted = logobject.Key{}, true
	}
	c.unusable = logobject.Key{}
}

func oversized(chainBytes int64, log *plog.Log) bool { return chainBytes > 2*log.Size()+copySlack }

// Upload writes the next object, with about maxBytes of the committed batches below limit. It
// reports whether nothing below limit is left.
func (c *Chain) Upload(ctx context.Context, store Store, limit, maxBytes int64) (done bool, err error) {
	o, done, err := c.build(limit, maxBytes)
	if o == nil {
		return done, err
	}
	if err := c.put(ctx, store, o.key, o.parts); err != nil {
		return false, err
	}
	c.add(o)
	return done, nil
}

// object follows the head of a chain, but is not stored yet.
type object struct {
	key      logobject.Key
	parts    [][]byte
	builder  *logobject.Builder
	logStart int64
}

// build is the first half of Upload. It returns nil if there is nothing to store.
func (c *Chain) build(limit, maxBytes int64) (_ *object, done bool, err error) {
	o, err := c.Offsets()
	if c.continueStored(); c.tiered && !c.final && !c.Mutation.TiersOpenTransactions {
		limit = min(limit, o.LastStable)
	}
	if limit = min(limit, o.HighWatermark); err != nil || c.head.Next >= limit {
		return nil, true, err
	}
	from := c.head.Next
	if from == 0 || from < o.LogStart {
		c.head, c.horizon, c.purged, from = logobject.Key{}, logobject.Horizon{}, c.Log.LocalPurgedOffset(), o.LogStart
	}
	if from >= limit {
		return nil, true, nil
	}
	parent := c.head
	if (c.tiered || c.salted) && parent.Next == 0 {
		parent.Sum, c.remote = c.Salt(), remotelog.Range{Start: from}
	}
	b := logobject.NewBuilder(c.ID.Topic, c.ID.Partition, parent, from)
	err = c.read(b, limit, maxBytes)
	if end := c.Replica.Offsets().HighWatermark; b.Sparse() {
		c.horizon = logobject.Horizon{Offset: end, Epoch: c.Log.EpochAt(end - 1)}
	}
	if _, deposed := c.Offsets(); deposed != nil { // the log may have been truncated during the read
		return nil, false, deposed
	}
	// A missed tombstone or marker would revive the records that it deleted or aborted.
	if errors.Is(err, plog.ErrTrimmed) || c.Log.LocalPurgedOffset() > max(c.purged, from) && !c.Mutation.IgnoresPurges {
		c.head = logobject.Key{}
		return nil, false, nil
	}
	if err != nil {
		return nil, false, err
	}
	key, parts := b.Finish(o.LastStable, c.horizon)
	return &object{key, parts, b, o.LogStart}, key.Next >= limit, nil
}

// add continues the chain with an object that was stored.
func (c *Chain) add(o *object) {
	if c.head.Next == 0 {
		c.first, c.identity = o.key.First, logobject.Identity{}
	}
	c.identity.Add(o.key.Link)
	c.head = o.key
	if c.tiered {
		c.addToRange(o.key, o.builder, o.logStart)
	}
}

func (c *Chain) read(b *logobject.Builder, limit, maxBytes int64) error {
	for b.Next() < limit && b.Size() < maxBytes {
		batches, aborted, err := c.Log.ReadWithAborted(b.Next(), limit, int(min(readBytes, maxBytes-b.Size())))
		if err == nil && c.Erased != nil {
			batches, err = c.withoutErased(batches, b.Next(), limit)
		}
		if err == nil && len(batches) == 0 {
			err = fmt.Errorf("%w %d", errNoBatch, limit)
		}
		if err = cmp.Or(err, b.Add(batches)); err != nil {
			return err
		}
		for _, a := range aborted {
			b.AddAborted(logobject.Aborted(a))
		}
	}
	return nil
}

func (c *Chain) put(ctx context.Context, store Store, key logobject.Key, parts [][]byte) error {
	return putAndVerify(ctx, store, c.dir()+key.String(), parts, fmt.Sprintf("offsets %d to %d", key.First, key.Next-1))
}

// putAndVerify reads the last part back, which proves that the store has the whole object.
func putAndVerify(ctx context.Context, store writer, name string, parts [][]byte, what string) error {
	if err := store.Put(ctx, name, parts...); err != nil {
		return err
	}
	last, position := parts[len(parts)-1], int64(0)
	for _, part := range parts[:len(parts)-1] {
		position += int64(len(part))
	}
	stored, err := store.ReadRange(ctx, name, position, int64(len(last)))
	if err == nil && !bytes.Equal(stored, last) {
		err = errors.New("the store returned other data than it received: test it with chronik storage check")
	}
	if err != nil {
		return fmt.Errorf("verify the upload of %s: %w", what, err)
	}
	return nil
}
