package server

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/broker/hosted"
	"github.com/chroniklog/chronik/server/internal/metadata/format"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/plog"
)

// UploadRequest identifies the upload to plan.
type UploadRequest struct {
	Topic     Topic
	Partition int32 // or AnyPartition
	Key       string
	User      string // as for KeyOwner
	// AwaitFormat gives a cluster that has just started a moment to agree on manifests.
	AwaitFormat bool
	// AwaitLeaders lets FindLine wait through the failover of a partition that may have the line.
	AwaitLeaders bool
}

// UploadPlan says where the lines of an upload go, so that a retry meets earlier attempts.
// It is not safe for concurrent use.
type UploadPlan struct {
	// Layout places new lines. It is that of an earlier attempt if one was found. Only Refresh changes it.
	partition.Layout
	// Owner owns the upload's key.
	Owner partition.Owner
	// TextHeaders is set once manifests may be stored in their text form.
	TextHeaders bool

	b   *Broker
	e   *hosted.TopicEntry
	key string
	// LineKeys has the partitions that hold lines of an attempt made without manifests,
	// and those that have not responded yet.
	lineKeys map[int32]*lineKeyQuery
	// layouts are those that an earlier attempt may have used. holders has the partitions with
	// lines of one, and those that have not responded yet. Both are empty unless the topic's
	// layout has changed recently.
	layouts []partition.Layout
	holders map[int32]*lineHolder
	// anyPartition: the layout places the lines. contested: another attempt may be running with another one.
	anyPartition, contested bool
	// unavailable: a partition did not respond to the last survey.
	unavailable bool
}

// lineKeyQuery is the state of the query whether a partition has line keys of an upload.
type lineKeyQuery struct {
	found  bool
	waited bool  // for a leader; only once, or an offline partition would delay every piece
	err    error // is kept, so that no line overtakes an earlier one of its key that has failed
}

// PlanUpload prepares an upload. The plan is nil while some node can't read manifests: each
// line needs a partition.LineKey then. A partition that can't be queried fails only the lines
// that it may have (see FindLine and FindLineKey), unless it may know the only layout that an
// older node can continue. Nothing was applied then, and PlanUpload may be called again.
func (b *Broker) PlanUpload(ctx context.Context, req UploadRequest) (*UploadPlan, error) {
	if !b.meta.Allows(format.Uploads) && (!req.AwaitFormat || !b.meta.AwaitAllowed(ctx, format.Uploads)) {
		return nil, nil
	}
	e, p := b.cache.TopicByID(req.Topic.ID), req.Partition
	plan := &UploadPlan{
		Layout: partition.Layout{Partitions: req.Topic.Partitions},
		Owner:  b.KeyOwner(req.User),
		b:      b, e: e, key: req.Key, lineKeys: map[int32]*lineKeyQuery{}, holders: map[int32]*lineHolder{},
	}
	plan.TextHeaders = b.meta.Allows(format.TextHeaders)
	if e == nil { // deleted since: the append will say so
		return plan, nil
	}
	plan.Partitioner = e.Partitioner()
	plan.anyPartition = p == AnyPartition
	began := plan.survey(ctx, p, !req.AwaitLeaders)
	if began.Partitions == 0 && !b.meta.Allows(format.SplitUploads) {
		var err error
		if began, err = plan.awaitLayout(ctx); err != nil {
			return nil, err
		}
	}
	if began.Partitions > 0 {
		plan.Layout = began
	}
	plan.contested = len(plan.layouts) > 0 && plan.unavailable
	return plan, nil
}

// survey asks one partition, or all, what they have of the upload. It returns the layout of the
// latest attempt, which may still be running, or zero if it found none. With waited, no later
// query of a partition that is new to the plan waits for a leader.
func (p *UploadPlan) survey(ctx context.Context, only int32, waited bool) (latest partition.Layout) {
	current, before := p.e.Layout(), p.holders
	p.layouts, p.holders, p.unavailable = nil, map[int32]*lineHolder{}, false
	if p.anyPartition && p.b.o.Now().Sub(p.e.LayoutSince) <= formerLayoutTTL {
		p.layouts = p.e.Former.All(current)
	}
	changed := len(p.layouts) > 0
	timeout := describeAheadTimeout
	if changed {
		timeout = FailoverTime // the responses decide the layout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var mu sync.Mutex
	var g errgroup.Group
	g.SetLimit(hosted.DescribeParallel)
	for _, part := range p.e.Partitions {
		if only != AnyPartition && only != part.Number || !changed && part.LineKeys.Settled.Load() {
			continue
		}
		g.Go(func() error {
			info, err := p.describe(ctx, part, false)
			mu.Lock()
			defer mu.Unlock()
			if !p.contested && (err != nil && !part.LineKeys.Settled.Load() || info.LineKeys) {
				p.lineKeys[part.Number] = &lineKeyQuery{found: err == nil}
			}
			if h := before[part.Number]; h != nil && h.err != nil {
				p.holders[part.Number] = h
			} else if changed && (err != nil || info.Partitions > 0) {
				p.holders[part.Number] = &lineHolder{layout: info.Layout, first: -1, waited: waited || h != nil && h.waited}
			}
			p.unavailable = p.unavailable || err != nil
			if latest != current && (info.Partitions > latest.Partitions || info.Layout == current) {
				latest = info.Layout
			}
			return nil
		})
	}
	_ = g.Wait() // errors are in the plan
	return latest
}

// Refresh precedes each further chunk of a stream. Two overlapping attempts can have different
// layouts if the topic's has changed during one, and the other could not find that one. Both then
// look for each other's lines again, and the older one continues in the newer layout.
func (p *UploadPlan) Refresh(ctx context.Context) {
	p.TextHeaders = p.TextHeaders || p.b.meta.Allows(format.TextHeaders)
	if !p.anyPartition || !p.b.meta.Allows(format.SplitUploads) {
		return
	}
	e := p.b.cache.TopicByID(p.e.Topic.ID)
	if e == nil || !p.contested && e.Layout() == p.e.Layout() {
		return
	}
	p.e, p.contested = e, true
	if latest := p.survey(ctx, AnyPartition, false); latest == e.Layout() || latest.Partitions > p.Partitions {
		p.Layout = latest
	}
	p.contested = len(p.layouts) > 0
}

// describe queries a partition, with wait through a failover.
func (p *UploadPlan) describe(ctx context.Context, of *hosted.PartitionEntry, wait bool) (partition.UploadInfo, error) {
	info, err := queryUpload(ctx, p, of.Number, wait, &forward.DescribeUpload, p.scopedKey())
	if err == nil {
		p.e.NoteLineKeys(p.b.o.Now(), of, info)
	}
	return info, err
}

func (p *UploadPlan) scopedKey() partition.ScopedKey {
	return partition.ScopedKey{Owner: p.Owner, Key: p.key}
}

func queryUpload[Q, A any](ctx context.Context, p *UploadPlan, number int32, wait bool, m *forward.Method[Q, A], q Q) (A, error) {
	query := callLeader[Q, A]
	if wait {
		query = callLeaderWithRetry[Q, A]
	}
	ctx, cancel := context.WithTimeout(ctx, describeUploadTimeout)
	defer cancel()
	a, err := query(ctx, p.b, p.e.Topic.Name, number, "query", m, q)
	switch {
	case err == nil:
		return a, nil
	case ctx.Err() != nil:
		err = fmt.Errorf("%w: %v", ErrNoLeader, err)
	}
	return a, fmt.Errorf("look for the Idempotency-Key in %s/%d: %w", p.e.Topic.Name, number, err)
}

const (
	// describeUploadTimeout covers a failover.
	describeUploadTimeout = 2 * FailoverTime
	// describeAheadTimeout limits the queries that are made before any line needs them.
	describeAheadTimeout = time.Second
)

// MayHaveLineKeys reports whether lines must be looked up with FindLineKey.
func (p *UploadPlan) MayHaveLineKeys() bool { return len(p.lineKeys) > 0 }

// ForgetErrors lets the next line that needs an unavailable partition query it again.
//
// Deprecated: That line could overtake one that has failed.
func (p *UploadPlan) ForgetErrors() {
	for _, q := range p.lineKeys {
		q.err = nil
	}
	for _, h := range p.holders {
		h.err = nil
	}
}

// hasLineKeys reports whether a partition holds line keys of the upload. An unavailable one
// that had none of any upload the last time is taken to have none.
func (p *UploadPlan) hasLineKeys(ctx context.Context, number int32) (bool, error) {
	q := p.lineKeys[number]
	if q == nil {
		return false, nil
	}
	if q.found || q.err != nil {
		return q.found, q.err
	}
	of := p.e.Partitions[number]
	hadNone := of.LineKeys.Since.Load() != 0
	info, err := p.describe(ctx, of, !q.waited && !hadNone)
	switch q.waited = true; {
	case err != nil && !hadNone:
		q.err = err
	case err == nil && info.LineKeys:
		q.found = true
	default:
		delete(p.lineKeys, number)
	}
	return q.found, q.err
}

// FindLineKey returns the partition where a line must be appended under its partition.LineKey,
// as in an attempt without manifests. If ok is false, the line belongs in a manifest. number is
// the partition that the client chose, or AnyPartition.
//
// All attempts decide alike, because a line key that is not stored yet goes only to its
// partition in the plan's layout, and only if that one has line keys already.
func (p *UploadPlan) FindLineKey(ctx context.Context, number int32, recordKey []byte, line partition.Attempt) (at int32, ok bool, err error) {
	var buf [24]int32
	var others []int32
	if number == AnyPartition {
		others = p.b.candidatePartitions(buf[:0], p.e, int32(len(p.e.Partitions)), recordKey, line.Key)
		if recordKey != nil {
			number = p.Partitioner.Partition(recordKey, p.Partitions)
		} else {
			number = p.PartitionOfBlock(line.Key)
		}
	}
	for _, other := range slices.Backward(others) {
		if other == number {
			continue
		}
		if ok, err = p.hasLineKeys(ctx, other); ok {
			if ok, err = p.b.remembers(ctx, p.e.Topic.Name, other, line); err != nil {
				err = fmt.Errorf("look for the Idempotency-Key in %s/%d: %w", p.e.Topic.Name, other, err)
			}
		}
		if ok || err != nil {
			return other, ok, err
		}
	}
	ok, err = p.hasLineKeys(ctx, number)
	return number, ok, err
}

// PartitionOfBlock is the partition of the lines of a named block that have no record key.
func (p *UploadPlan) PartitionOfBlock(block string) int32 {
	return PartitionOfBlock(block, p.Partitions)
}

// PartitionOfBlock is UploadPlan.PartitionOfBlock for any partition count.
func PartitionOfBlock(block string, partitions int32) int32 {
	var buf [24]int32
	list := jumpHashPartitions(buf[:0], block, partitions)
	return list[len(list)-1]
}

// DescribeUpload implements forward.UploadDescriber.
func (l *Local) DescribeUpload(_ context.Context, id plog.ID, key partition.ScopedKey) (partition.UploadInfo, error) {
	r, err := l.usedReplica(id)
	if r == nil {
		return partition.UploadInfo{}, err
	}
	return r.LookUpUpload(key)
}
