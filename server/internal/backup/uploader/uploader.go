// Package uploader copies the partitions that a node leads to the object store.
//
// It reads logs as a consumer does, so a slow store delays neither writes, reads nor retention.
// It keeps nothing on disk: a new leader learns from a listing what its predecessors uploaded.
package uploader

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/objects/logstore"
	"github.com/chroniklog/chronik/server/internal/objects/pack"
	"github.com/chroniklog/chronik/server/internal/objects/restorepoint"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/storage/plog"
)

const (
	// bufferedObjects is how many full objects a node holds in memory.
	bufferedObjects = 2
	// maxUnstableBytes behind an open transaction are left to each point, so that most objects list all their
	// aborted transactions. More are uploaded, because a transaction stays open while its coordinator is offline.
	maxUnstableBytes = 4 << 20
	// parallel limits the partitions of one scan that are uploaded at a time.
	parallel     = 8
	scanInterval = time.Second
	maxBackoff   = 30 * time.Second
)

// Options are all required.
type Options struct {
	Directory   func() restorepoint.Directory
	Check       func(context.Context) error // returns nil if the node may write to the directory
	Replicas    *hosted.Replicas
	Logs        *plog.Store
	Logger      *slog.Logger
	ObjectBytes int64
	Interval    time.Duration // after which records are uploaded although their object is not full
	MayPack     func() bool
	Indexes     *logstore.Indexes
	OnlyTiered  func() bool // other topics are uploaded only for a restore point
	// Erased returns the offset below which the erasure markers of a log were applied to its objects.
	Erased func(plog.ID) int64
}

// Uploader is safe for concurrent use.
type Uploader struct {
	o      Options
	memory *semaphore.Weighted

	packLimit     pack.Limit
	unlistedPacks atomic.Int32 // written since crowded last listed them

	mu         sync.Mutex
	partitions map[plog.ID]*ledPartition
	attempt    *round // of the latest restore point
}

// ledPartition is a partition in one leader epoch.
type ledPartition struct {
	name, dir string
	entry     *hosted.PartitionEntry
	busy      *semaphore.Weighted // guards the following fields
	chain     Chain
	listed    string // the Request.Listing that chain was resumed for
	packedIn  string // the attempt whose pack has all earlier records
	stored

	// Guarded by Uploader.mu:
	resumed    bool
	tiered     bool      // the chain has been offered to tiered storage since the topic last enabled that
	generation uint64    // of that offer
	next       int64     // the first offset that is not uploaded
	bytes      int64     // of the chain
	since      time.Time // when a record was first seen there
	err        error     // of the last upload
}

// New returns an Uploader that serves requests. Run adds the uploads between restore points.
func New(o Options) *Uploader {
	return &Uploader{o: o, memory: semaphore.NewWeighted(bufferedObjects * o.ObjectBytes), packLimit: pack.LimitFor(o.ObjectBytes), partitions: map[plog.ID]*ledPartition{}}
}

// Request asks a leader to upload for a restore point. Its JSON form is sent between nodes.
type Request struct {
	restorepoint.Upload
	Log plog.ID `json:"log"`
	// Attempt is the same in all requests for one restore point.
	Attempt string `json:"attempt"`
	// Listing changes whenever objects may have been deleted, so that the leader lists them again.
	Listing string `json:"listing"`
	// Pack replaces Upload, Log and Listing. It asks for the small uploads of all partitions that the node leads.
	Pack bool `json:"pack,omitempty"`
	// Repair, unless it is zero, replaces Upload, Attempt and Listing.
	Repair restorepoint.Repair `json:"repair,omitzero"`
	// Erase, unless it is zero, replaces Upload and Listing.
	Erase restorepoint.Erase `json:"erase,omitzero"`
	// Retired replaces Upload and Listing for the log of a deleted topic, whose last leader epoch is at most Epoch.
	Retired bool  `json:"retired,omitempty"`
	Epoch   int32 `json:"epoch,omitempty"`
	// ReadBack is how long such a log may verify its earlier objects.
	ReadBack time.Duration `json:"read_back,omitempty"`
}

// Serve returns when the upload is complete.
func (u *Uploader) Serve(ctx context.Context, req Request) (res restorepoint.Uploaded, err error) {
	if req.Retired {
		return u.uploadRetired(ctx, req)
	} else if req.Pack {
		res.Packs, err = u.packForPoint(ctx, req)
		return res, err
	}
	topic, entry, err := u.o.Replicas.Cache().PartitionByID(req.Log)
	if err != nil {
		return res, err
	}
	rep, err := u.o.Replicas.Open(topic, entry)
	if err != nil {
		return res, err
	}
	u.mu.Lock()
	p := u.track(topic, entry.Number, rep)
	u.mu.Unlock()
	if p == nil {
		return res, partition.ErrNotLeader
	}
	if err := p.busy.Acquire(ctx, 1); err != nil {
		return res, err
	}
	defer p.busy.Release(1)
	if req.Repair != (restorepoint.Repair{}) {
		res.Repair, err = u.repair(ctx, p, req.Repair)
		return res, err
	} else if req.Erase != (restorepoint.Erase{}) {
		res.Erased, err = u.erase(ctx, p, rep, req.Erase)
		return res, err
	}
	if err := u.upload(ctx, u.roundOf(req.Attempt), p, req.Upload, req.Listing); err != nil {
		return res, err
	}
	res = p.chain.uploaded()
	res.InPacks = p.inPacks
	return res, nil
}

// roundOf returns the round of a restore point's attempt.
func (u *Uploader) roundOf(attempt string) *round {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.attempt == nil || u.attempt.id != attempt {
		u.attempt = u.newRound(attempt, logstore.Everything)
	}
	return u.attempt
}

func (u *Uploader) newChain(log *plog.Log, rep Replica, epoch int32) Chain {
	return Chain{
		ID: log.ID(), Epoch: epoch, Replica: rep, Log: log,
		Salt: func() uint32 { return rand.Uint32() | 1 }, Now: func() int64 { _, latest := u.o.Logs.Times(); return latest },
	}
}

// track returns nil if the log was deleted. The caller holds mu.
func (u *Uploader) track(topic *hosted.TopicEntry, number int32, rep *replica.Replica) *ledPartition {
	id, epoch := domain.LogID(topic.Topic.ID, number), rep.Offsets().LeaderEpoch
	if p := u.partitions[id]; p != nil && p.chain.Replica == rep && p.chain.Epoch == epoch {
		return p
	}
	log, ok := u.o.Logs.Log(id)
	if !ok {
		return nil
	}
	chain := u.newChain(log, rep, epoch)
	u.partitions[id] = &ledPartition{
		name: fmt.Sprintf("%s/%d", topic.Topic.Name, number), busy: semaphore.NewWeighted(1),
		entry: topic.Partitions[number], chain: chain, dir: chain.dir(), stored: storedAt(rep),
	}
	return u.partitions[id]
}

// Status describes the partitions that a node leads.
type Status struct {
	PendingBytes int64         // an estimate of what is not uploaded
	Lag          time.Duration // how long the oldest of it has waited
	Err          error         // of one partition whose last upload failed
	// Oversized is set if a compacted log needs a new copy. It can shrink while no offset changes.
	Oversized bool
}

// Status makes no request.
func (u *Uploader) Status() Status {
	s, _ := u.scan()
	return s
}

// scan forgets the partitions that the node no longer leads, and returns the uploads that are due.
// A replica that nobody has opened waits for the next restore point.
func (u *Uploader) scan() (s Status, due map[*ledPartition]restorepoint.Upload) {
	onlyTiered, mayPack := u.o.OnlyTiered(), u.o.MayPack()
	u.mu.Lock()
	defer u.mu.Unlock()
	led, now := make(map[plog.ID]*ledPartition, len(u.partitions)), time.Now()
	uploaded := make(map[*ledPartition]*hosted.TopicEntry, len(u.partitions))
	for _, topic := range u.o.Replicas.Cache().All() {
		for _, number := range topic.Led {
			if rep := topic.Partitions[number].Replica(); rep != nil && !topic.Topic.Internal {
				if p := u.track(topic, number, rep); p != nil {
					led[p.chain.ID] = p
					p.tiered = p.tiered && topic.Values.Tiering.Copies() && p.generation == p.entry.TieringGeneration()
					if !onlyTiered || topic.Values.Tiering.Copies() {
						uploaded[p] = topic
					}
					s.Oversized = s.Oversized || topic.Values.Compact && oversized(p.bytes, p.chain.Log)
				}
			}
		}
	}
	u.partitions, due = led, map[*ledPartition]restorepoint.Upload{}
	early := map[*ledPartition]restorepoint.Upload{} // small uploads that share the pack of an overdue one
	for p, topic := range uploaded {
		o, err := p.chain.Offsets()
		tiers := topic.Values.Tiering.Copies()
		if tiers && !p.tiered { // it gets a chain of its own
			p.next = 0
		}
		if err != nil || max(p.next, o.LogStart) >= o.LastStable {
			p.since, p.err = time.Time{}, nil
			continue
		}
		if p.since.IsZero() {
			p.since = now
		}
		if p.err != nil {
			s.Err = p.err
		}
		size, lag := p.chain.Log.SizeBetween(p.next, o.LastStable), now.Sub(p.since)
		s.PendingBytes, s.Lag = s.PendingBytes+size, max(s.Lag, lag)
		// Local retention waits for the upload of whole segments.
		segment := tiers && (size >= topic.Values.SegmentBytes && size < u.o.ObjectBytes || lag >= topic.Values.SegmentAge)
		if lag >= u.o.Interval || p.err != nil || segment {
			due[p] = restorepoint.Upload{Kind: restorepoint.UpToBoundary, Boundary: o.LastStable}
		} else if size >= u.o.ObjectBytes || !p.resumed || tiers && !p.tiered {
			due[p] = restorepoint.Upload{Kind: restorepoint.FullObjects}
		} else if size <= u.packLimit.MemberBytes() && lag >= u.o.Interval/2 {
			early[p] = restorepoint.Upload{Kind: restorepoint.UpToBoundary, Boundary: o.LastStable}
		}
	}
	if s.Lag >= u.o.Interval && len(early) >= minPacked && mayPack {
		maps.Copy(due, early)
	}
	return s, due
}

// openTiered opens the replicas that would otherwise stay on the disk until their next use.
func (u *Uploader) openTiered() {
	for _, topic := range u.o.Replicas.Cache().All() {
		if !topic.Values.Tiering.Copies() {
			continue
		}
		for _, number := range topic.Led {
			if _, used := u.o.Logs.Log(domain.LogID(topic.Topic.ID, number)); used {
				_, _ = u.o.Replicas.Open(topic, topic.Partitions[number]) // its readers and writers report a failure
			}
		}
	}
}

// Run uploads full objects and overdue records while enabled returns true, until ctx is done.
func (u *Uploader) Run(ctx context.Context, enabled func() bool) {
	interval := min(scanInterval, u.o.Interval)
	for wait := interval; retry.Sleep(ctx, wait); {
		u.openTiered()
		s, due := u.scan()
		if wait = min(2*wait, maxBackoff); s.Err == nil {
			wait = interval
		}
		if !enabled() {
			continue
		}
		if s.Err != nil {
			u.o.Logger.Warn("upload to the object store failed", "error", s.Err)
		}
		u.uploadDue(ctx, due)
	}
}

// uploadDue leaves its failures to the next scan.
func (u *Uploader) uploadDue(ctx context.Context, due map[*ledPartition]restorepoint.Upload) {
	r := u.newRound("", logstore.Everything)
	_, _ = u.packSmall(ctx, r, due)
	var g errgroup.Group
	g.SetLimit(parallel)
	for _, p := range slices.SortedFunc(maps.Keys(due), compareDirs) {
		g.Go(func() error {
			if !p.busy.TryAcquire(1) {
				return nil
			}
			defer p.busy.Release(1)
			return u.upload(ctx, r, p, due[p], p.listed)
		})
	}
	_ = g.Wait()
}

func compareDirs(a, b *ledPartition) int { return strings.Compare(a.dir, b.dir) }
