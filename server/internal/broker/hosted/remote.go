package hosted

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/base/retry"
	"github.com/chroniklog/chronik/server/internal/base/wake"
	"github.com/chroniklog/chronik/server/internal/domain"
	"github.com/chroniklog/chronik/server/internal/election"
	"github.com/chroniklog/chronik/server/internal/objects/remotelog"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/storage/plog"
)

// The metadata has the remote range of each tiered partition. Every node applies it to its replica and log. The
// leader extends it by the objects that it has verified, shortens it for retention and trims, and deletes it when
// tiering is disabled. Its changes are fenced by its epoch, so a deposed leader's uploads are never read.

const (
	// publishPause collects the changes of many partitions in one command.
	publishPause = 100 * time.Millisecond
	// expiryInterval is how often retention is applied to remote ranges.
	expiryInterval       = time.Second
	maxChangesPerCommand = meta.MaxCommand / (remotelog.MaxEncodedBytes + 64)
)

// tiering is the state of a partition that is or was tiered.
type tiering struct {
	stored   atomic.Pointer[storedRange]
	verified atomic.Pointer[verifiedRange]
	// generation changes whenever tiering is enabled or disabled, and when the range is deleted.
	generation atomic.Uint64
	// proposed is set before this process first proposes a range, which may then be applied at any later time.
	proposed atomic.Bool
}

// storedRange is a range in the metadata. version is 0 if there is none.
type storedRange struct {
	remotelog.Range
	version uint64
}

// verifiedRange is what this node has uploaded as the leader of its LeaderEpoch.
type verifiedRange struct {
	remotelog.Range
	generation uint64
}

// TieringGeneration changes whenever the objects that were uploaded for tiering may have lost their protection.
func (p *PartitionEntry) TieringGeneration() uint64 {
	if t := p.tiering.Load(); t != nil {
		return t.generation.Load()
	}
	return 0
}

func (p *PartitionEntry) tiered() *tiering {
	p.tiering.CompareAndSwap(nil, new(tiering))
	return p.tiering.Load()
}

func (p *PartitionEntry) storedRange() storedRange {
	if t := p.tiering.Load(); t != nil {
		if s := t.stored.Load(); s != nil {
			return *s
		}
	}
	return storedRange{}
}

// Remote returns the partition's remote range, and whether the metadata has one.
func (p *PartitionEntry) Remote() (_ remotelog.Range, ok bool) {
	s := p.storedRange()
	return s.Range, s.version != 0
}

// tieredSet holds the partitions that publishLoop looks at.
type tieredSet struct {
	mu    sync.Mutex
	parts map[*PartitionEntry]domain.TopicID
	wake  chan struct{}
}

func (s *tieredSet) add(e *TopicEntry, p *PartitionEntry) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.parts[p] = e.Topic.ID
}

// UseRemote sets the reader of remote records. It must precede Start.
func (h *Replicas) UseRemote(r replica.RemoteReader) { h.remote = r }

// RemoteRangeIn decodes a partition's range. It panics if that fails, because a node that ignored
// the range would skip its records, or delete their objects.
func RemoteRangeIn(img *meta.Image, id plog.ID) (_ remotelog.Range, version uint64) {
	e, ok := img.Entry(meta.RemoteSpace, meta.RemoteKey(id.Topic, id.Partition))
	if !ok {
		return remotelog.Range{}, 0
	}
	r, err := remotelog.Decode(e.Value)
	if err != nil {
		panic(fmt.Sprintf("the metadata of log %s is corrupt, or from a newer release: %v", id, err))
	}
	return r, e.Version
}

// loadRemote applies the range in the image. Only the reconciler calls it.
func (h *Replicas) loadRemote(e *TopicEntry, p *PartitionEntry) {
	var s storedRange
	id := domain.LogID(e.Topic.ID, p.Number)
	h.meta.View(func(img *meta.Image) { s.Range, s.version = RemoteRangeIn(img, id) })
	if s.version == p.storedRange().version {
		return
	}
	p.tiered().stored.Store(&s)
	h.applyRemote(id, p, nil)
	if s.version == 0 { // after the replica has forgotten the range, or the next chain would continue it
		p.tiered().generation.Add(1)
	}
	h.tiered.add(e, p)
}

// applyRemote passes the range to the replica and the log. opening, unless nil, is a replica that p does not have yet.
func (h *Replicas) applyRemote(id plog.ID, p *PartitionEntry, opening *replica.Replica) {
	h.remoteMu.Lock()
	defer h.remoteMu.Unlock()
	remote, _ := p.Remote()
	if r := cmp.Or(opening, p.Replica()); r != nil {
		r.SetRemote(remote)
	}
	if log, ok := h.store.Log(id); ok && remote.Empty() {
		log.SetUploaded(0, 0)
	} else if ok {
		log.SetUploaded(remote.End(), remote.Time())
	}
}

// Verified offers the objects that this node has uploaded and verified as the leader of r.LeaderEpoch.
func (h *Replicas) Verified(e *TopicEntry, p *PartitionEntry, r remotelog.Range, generation uint64) {
	p.tiered().verified.Store(&verifiedRange{r, generation})
	h.tiered.add(e, p)
	wake.Signal(h.tiered.wake)
}

// publishLoop updates the ranges of the partitions that this node leads, until Close.
func (h *Replicas) publishLoop() {
	tick := time.NewTicker(expiryInterval)
	defer tick.Stop()
	for failed := false; retry.Sleep(h.ctx, publishPause); {
		select {
		case <-h.tiered.wake:
		case <-tick.C:
		case <-h.ctx.Done():
			return
		}
		err := h.publish()
		if err != nil && !failed && h.ctx.Err() == nil {
			h.o.Logger.Warn("tiered storage waits for the metadata", "error", err)
		}
		failed = err != nil
	}
}

func (h *Replicas) publish() error {
	h.tiered.mu.Lock()
	parts := maps.Clone(h.tiered.parts)
	h.tiered.mu.Unlock()
	var changes []meta.RemoteChange
	for p, topic := range parts {
		if e := h.cache.TopicByID(topic); e != nil && p.State().Leader == h.o.Node {
			if change, due := h.nextRange(e, p); due {
				changes = append(changes, change)
			}
		} else if e == nil && !h.topicExists(topic) { // the cache gets a new topic after its ranges
			h.tiered.mu.Lock()
			delete(h.tiered.parts, p)
			h.tiered.mu.Unlock()
		}
	}
	for chunk := range slices.Chunk(changes, maxChangesPerCommand) {
		if err := h.propose("store remote ranges", &meta.SetRemoteRanges{Changes: chunk}); err != nil {
			return err
		}
	}
	return nil
}

func (h *Replicas) topicExists(id domain.TopicID) (ok bool) {
	h.meta.View(func(img *meta.Image) { _, ok = img.TopicByID(id) })
	return ok
}

// nextRange returns the change that a led partition's range needs, if any.
func (h *Replicas) nextRange(e *TopicEntry, p *PartitionEntry) (change meta.RemoteChange, due bool) {
	t, stored := p.tiered(), p.storedRange()
	if !e.Values.Tiering.Enabled && stored.version == 0 {
		return change, false
	}
	t.proposed.Store(true) // before the log start is read; see TrimRemote
	rep, err := h.Open(e, p)
	if err != nil || rep.TailKnown() != nil {
		return change, false
	}
	o := rep.Offsets()
	change = meta.RemoteChange{TopicID: e.Topic.ID, Partition: p.Number, LeaderEpoch: o.LeaderEpoch, IfVersion: stored.version}
	if !e.Values.Tiering.Enabled {
		return change, true
	}
	next := stored.Range
	if v := t.verified.Load(); v != nil && e.Values.Tiering.Copies() && v.LeaderEpoch == o.LeaderEpoch && v.End() > next.End() &&
		v.generation == t.generation.Load() {
		next = v.Range
	}
	next = next.Trim(max(o.LogStart, stored.Start)) // the replica may not have the stored range yet
	if log, ok := h.store.Log(rep.ID()); ok && e.Values.Delete {
		cfg, cutoff := logConfig(&e.Values), int64(math.MinInt64)
		if now, _ := h.store.Times(); cfg.Retention > 0 {
			cutoff = now - cfg.Retention.Milliseconds()
		}
		// As without tiering, a record stays readable until its segment is deleted.
		next = next.Trim(min(next.RetainedFrom(cutoff, cfg.RetentionBytes, log.SizeBetween(next.End(), o.HighWatermark)), log.StartOffset()))
	}
	if next.Start == stored.Start && next.End() == stored.End() {
		return change, false
	}
	next.LeaderEpoch = o.LeaderEpoch
	change.Value = next.Encode()
	return change, true
}

// TrimRemote completes a leader's trim of its local log. It returns once no node serves remote records below start.
func (h *Replicas) TrimRemote(ctx context.Context, e *TopicEntry, p *PartitionEntry, epoch int32, start int64) error {
	for t := p.tiering.Load(); t != nil && !h.o.Mutation.KeepsRemoteRecords; {
		stored := p.storedRange()
		if stored.Start >= start || stored.version == 0 && !t.proposed.Load() {
			return nil
		}
		if h.cache.TopicByID(e.Topic.ID) == nil {
			return h.GoneError(e)
		} else if p.State().LeaderEpoch != epoch {
			return errors.New("the leader has changed")
		}
		next := stored.Trim(start)
		next.LeaderEpoch = epoch
		res, err := h.meta.Propose(ctx, &meta.SetRemoteRanges{Changes: []meta.RemoteChange{
			{TopicID: e.Topic.ID, Partition: p.Number, LeaderEpoch: epoch, IfVersion: stored.version, Value: next.Encode()},
		}})
		if err == nil {
			err = h.meta.AwaitIndex(ctx, res.Index)
		}
		if err != nil {
			return err
		} else if res.Value > 0 {
			return h.nodes.AwaitAllNodes(ctx, res.Index)
		}
	}
	return nil
}

// Expiries is plog.Log.Expiries for a log and its remote range.
func (h *Replicas) Expiries(e *TopicEntry, rep *replica.Replica, until int64) (list []plog.Expiry) {
	remote, _ := rep.Remote()
	retention := logConfig(&e.Values).Retention.Milliseconds()
	if remote.Empty() || retention <= 0 || !e.Values.Delete {
		return rep.Expiries(until)
	}
	for _, s := range remote.Spans {
		if s.Time >= until-retention {
			return list
		}
		list = append(list, plog.Expiry{End: s.Next, At: s.Time + retention + 1})
	}
	for _, x := range rep.Expiries(until) {
		if last := list[len(list)-1]; x.End > last.End {
			list = append(list, plog.Expiry{End: x.End, At: max(x.At, last.At)})
		}
	}
	return list
}

// describeTiering adds the remote range to a partition's description, and the first offset on the leader's disk.
func (h *Replicas) describeTiering(ctx context.Context, e *TopicEntry, p *PartitionEntry, info *domain.PartitionInfo) {
	remote, _ := p.Remote()
	if !info.OffsetsKnown || !e.Values.Tiering.Enabled && remote.Empty() {
		return
	}
	localStart := info.Offsets.LogStart
	if remote = remote.Trim(localStart); !remote.Empty() {
		request := LogRequest{forward.LogQuery{ID: domain.LogID(e.Topic.ID, p.Number)}, &election.Peer{Node: info.Leader}}
		if h.queryNode(ctx, info.Leader, []LogRequest{request}); request.Peer.Log == nil {
			return
		}
		localStart = max(localStart, request.Peer.Log.Start)
	}
	info.Tiered, info.LocalStart, info.RemoteEnd, info.RemoteBytes = true, localStart, remote.End(), remote.Bytes()
}
