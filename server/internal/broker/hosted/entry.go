package hosted

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/internal/broker/confirm"
	"github.com/chroniklog/chronik/server/internal/broker/timeblocks"
	"github.com/chroniklog/chronik/server/internal/broker/topicmeta"
	"github.com/chroniklog/chronik/server/internal/broker/watch"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/server/topicconfig"
	"github.com/chroniklog/chronik/storage/record"
)

// NoteAccepted records that the leader of an epoch accepts appends.
func (p *PartitionEntry) NoteAccepted(epoch int32) {
	if next := int64(epoch) + 1; p.proven.Load() < next {
		p.proven.Store(next)
	}
}

// NoteResumed records the resume count that a leader reports when it rejects an append.
func (p *PartitionEntry) NoteResumed(err error) {
	by, ok := errors.AsType[*partition.NotLeaderError](err)
	if !ok || by.Resumed == 0 {
		return
	}
	next := int64(by.Epoch)<<32 | int64(by.Resumed)
	for last := p.resumed.Load(); last < next && !p.resumed.CompareAndSwap(last, next); {
		last = p.resumed.Load()
	}
}

// ResumedIn returns the highest resume count that the leader of an epoch has reported.
func (p *PartitionEntry) ResumedIn(epoch int32) int32 {
	if last := p.resumed.Load(); int32(last>>32) == epoch {
		return int32(last)
	}
	return 0
}

// HasAccepted reports whether the leader of an epoch has accepted a forwarded append.
func (p *PartitionEntry) HasAccepted(epoch int32) bool { return p.proven.Load() == int64(epoch)+1 }

// TopicEntry is one topic in the cache. It is immutable: a change to the configs, the partition count or the led
// partitions replaces it. The new entry shares the PartitionEntry values.
type TopicEntry struct {
	Topic        domain.Topic
	Values       topicconfig.Values
	Limits       domain.TopicLimits
	Partitions   []*PartitionEntry
	Led          []int32           // partitions that this node leads
	InitialCount int32             // how many partitions the topic was created with
	Former       topicmeta.Layouts // how keys were mapped to partitions before
	LayoutSince  time.Time         // when this process learned the current mapping
	OnlyUploads  bool              // it was created after all nodes had agreed on manifests, so none writes line keys to it
	KeyUses      topicmeta.KeyUses
	// KeyUsesSpread has the uses that all live nodes are known to have applied.
	KeyUsesSpread *atomic.Uint32
	Sticky        *stickyCounter
	Times         *timeCaches

	restoredAt int64 // see plog.Config
}

// Partition finds one of the topic's partitions by number.
func (e *TopicEntry) Partition(p int32) (*PartitionEntry, error) {
	if p < 0 || int(p) >= len(e.Partitions) {
		return nil, fmt.Errorf("%w: %s/%d: the topic has %d partitions", domain.ErrUnknownPartition, e.Topic.Name, p, len(e.Partitions))
	}
	return e.Partitions[p], nil
}

// Records without a key stick to one partition for this many records or this long. That fills
// batches and still spreads the load.
const (
	stickiness = 64                     // records
	stickyTime = 100 * time.Millisecond // at a low rate, every partition still gets records
)

// stickyCounter counts a topic's records without a key. Each run of stickiness records is a
// turn, and goes to one partition.
type stickyCounter struct {
	records atomic.Uint32
	since   atomic.Int64 // when stickyTime last ended a turn, in Unix nanoseconds
}

// Turn returns the number of the next record's turn.
func (s *stickyCounter) Turn(now time.Time) uint32 {
	if at, since := now.UnixNano(), s.since.Load(); at-since > int64(stickyTime) && s.since.CompareAndSwap(since, at) {
		for {
			n := s.records.Load()
			if s.records.CompareAndSwap(n, n-n%stickiness+stickiness) {
				break
			}
		}
	}
	return (s.records.Add(1) - 1) / stickiness
}

// agreementLag is how long other nodes are assumed to write line keys after this one
// has learned that manifests are allowed.
const agreementLag = time.Minute

// lineKeyCheck caches that a partition has no line keys. It gets no new ones once all nodes write manifests.
type lineKeyCheck struct {
	Since   atomic.Int64 // Unix nanoseconds of the first response without any; 0: none yet
	Settled atomic.Bool  // a response that no node can outdate had none
}

// NoteLineKeys records whether a response from one of the topic's partitions reported line keys.
func (e *TopicEntry) NoteLineKeys(now time.Time, p *PartitionEntry, info partition.UploadInfo) {
	p.LineKeys.Note(now, info)
	if !info.AnyLineKeys && e.OnlyUploads && e.CheckNotMirrored() == nil {
		p.LineKeys.Settled.Store(true)
	}
}

// Note records whether a response reported line keys.
func (c *lineKeyCheck) Note(now time.Time, info partition.UploadInfo) {
	switch since := c.Since.Load(); {
	case info.AnyLineKeys:
		c.Since.Store(0)
	case since == 0:
		c.Since.Store(now.UnixNano())
	case now.UnixNano()-since > int64(agreementLag):
		c.Settled.Store(true)
	}
}

// Layout returns the topic's current partition count and partitioner.
func (e *TopicEntry) Layout() partition.Layout {
	return partition.Layout{Partitions: int32(len(e.Partitions)), Partitioner: e.Partitioner()}
}

// timeCaches holds what lookups by time have learned about a topic's partitions.
type timeCaches struct{ caches sync.Map }

// Of returns the cache for a partition and isolation level, and creates it on first use.
func (t *timeCaches) Of(p int32, isolation partition.Isolation) *timeblocks.Cache {
	cache, _ := t.caches.LoadOrStore([2]int32{p, int32(isolation)}, new(timeblocks.Cache))
	return cache.(*timeblocks.Cache)
}

// WatchState returns the partition's watch, which is allocated on first use.
func (p *PartitionEntry) WatchState() *watch.Watch {
	if p.watch.Load() == nil {
		p.watch.CompareAndSwap(nil, new(watch.Watch))
	}
	return p.watch.Load()
}

// Watched returns the partition's watch, or nil if it never had one.
func (p *PartitionEntry) Watched() *watch.Watch { return p.watch.Load() }

// PartitionEntry is one partition in the cache: its metadata and, from its first use, its
// replica on this node. An unused partition costs only this struct.
type PartitionEntry struct {
	Number  int32
	state   atomic.Pointer[meta.Partition]
	replica atomic.Pointer[replica.Replica]
	watch   atomic.Pointer[watch.Watch] // nil until the first Watch
	tiering atomic.Pointer[tiering]     // nil until the partition is tiered

	mu      sync.Mutex      // held while the replica opens, changes its role or closes
	closed  bool            // the topic was deleted or the broker is closed
	applied *meta.Partition // the state that was last applied to the replica
	// configured has the topic's latest configs, if they have changed. A request may open the replica with an older entry.
	configured *TopicEntry

	check logCheck

	LineKeys lineKeyCheck

	corrupt atomic.Bool // the log is unusable; roleLoop replaces it

	// Repairing is set from the discovery of damage until it is repaired, or no source of a copy is left to wait for.
	Repairing atomic.Bool

	removing atomic.Bool // the log is being deleted and must not be opened

	following    *fetchSource // set while the replica follows; only roleLoop uses it
	reportedLost bool         // this corrupt replica was the last complete one; only roleLoop uses it

	Rounds confirm.Rounds // of this node's leadership

	proven atomic.Int64 // one more than the last epoch whose leader accepted a forwarded append

	// resumed is the resume count that the leader last reported (see Leader.Resumed). The upper 32
	// bits hold its epoch.
	resumed atomic.Int64
}

// State returns the partition's latest metadata, which must not be modified.
func (p *PartitionEntry) State() *meta.Partition { return p.state.Load() }

// Replica returns the replica on this node, or nil if it is not open.
func (p *PartitionEntry) Replica() *replica.Replica { return p.replica.Load() }

// Partitioner returns the hash that maps the topic's keys to partitions.
func (e *TopicEntry) Partitioner() record.Partitioner {
	return record.Partitioner(e.Values.Partitioner)
}
