package server

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/chroniklog/chronik/server/forward"
	"github.com/chroniklog/chronik/server/internal/format"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/storage/plog"
)

// agreementLag is how long other nodes are assumed to write line keys after this one
// has learned that manifests are allowed.
const agreementLag = time.Minute

// UploadPlan says where the lines of an upload go, so that a retry meets earlier attempts.
type UploadPlan struct {
	// Layout is that of the first attempt.
	partition.Layout
	// LineKeys has the partitions that hold lines of an attempt made without manifests,
	// with a nil error, and those that could not be queried. Lines that such an attempt
	// would have sent there must use partition.LineKey again, or fail with the error.
	LineKeys map[int32]error
}

// lineKeyCheck caches that a partition has no line keys. Once all nodes write
// manifests, it gets no new ones.
type lineKeyCheck struct {
	since   atomic.Int64 // Unix nanoseconds of the first response without any; 0: none yet
	settled atomic.Bool  // a response agreementLag later had none either
}

func (c *lineKeyCheck) note(now time.Time, info partition.UploadInfo) {
	switch since := c.since.Load(); {
	case info.AnyLineKeys:
		c.since.Store(0)
	case since == 0:
		c.since.Store(now.UnixNano())
	case now.UnixNano()-since > int64(agreementLag):
		c.settled.Store(true)
	}
}

// PlanUpload prepares an upload to partition p of a topic, or to AnyPartition. The plan
// is nil while some node can't read manifests: each line needs a partition.LineKey then.
// With wait, a cluster that has just started gets a moment to agree on them. After an
// error nothing was applied.
func (b *Broker) PlanUpload(ctx context.Context, t Topic, p int32, key string, wait bool) (*UploadPlan, error) {
	if !b.allows(format.Uploads) && (!wait || !b.awaitAllowed(ctx, format.Uploads)) {
		return nil, nil
	}
	plan := &UploadPlan{Layout: partition.Layout{Partitions: t.Partitions}, LineKeys: map[int32]error{}}
	e := b.dir.id(t.ID)
	if e == nil { // deleted since: the append will say so
		return plan, nil
	}
	plan.Partitioner = e.partitioner()
	var former int32 // the partitions below it may know an attempt with another layout
	switch {
	case p != AnyPartition || b.o.Now().Sub(e.since) > askFormerHomes:
	case len(e.former.partitioners) > 0:
		former = int32(len(e.parts))
	case len(e.former.counts) > 0:
		former = slices.Max(e.former.counts)
	}
	var (
		g       errgroup.Group
		mu      sync.Mutex
		began   partition.Layout
		missing error
	)
	g.SetLimit(describeParallel)
	for _, part := range e.parts {
		needed := part.number < former
		if p != AnyPartition && p != part.number || !needed && part.lineKeys.settled.Load() {
			continue
		}
		g.Go(func() error {
			info, err := b.describeUpload(ctx, e, part, key, needed)
			mu.Lock()
			defer mu.Unlock()
			if err != nil || info.LineKeys {
				plan.LineKeys[part.number] = err
			}
			if err != nil && needed {
				missing = err
			}
			if info.Partitions > began.Partitions {
				began = info.Layout
			}
			return nil
		})
	}
	_ = g.Wait() // errors are in the plan
	if began.Partitions > 0 {
		plan.Layout = began
	} else if missing != nil {
		return nil, missing
	}
	return plan, nil
}

// describeUpload queries a partition. Unless the response is needed, it does not wait for
// the leader of one that had no line keys the last time.
func (b *Broker) describeUpload(ctx context.Context, e *entry, p *part, key string, needed bool) (partition.UploadInfo, error) {
	optional := !needed && p.lineKeys.since.Load() != 0
	query := askAgain[string, partition.UploadInfo]
	if optional {
		query = ask[string, partition.UploadInfo]
	}
	ctx, cancel := context.WithTimeout(ctx, describeUploadTimeout)
	defer cancel()
	info, err := query(ctx, b, e.topic.Name, p.number, "query", &forward.DescribeUpload, key)
	switch {
	case err == nil:
		p.lineKeys.note(b.o.Now(), info)
		return info, nil
	case optional:
		return info, nil
	case ctx.Err() != nil:
		err = fmt.Errorf("%w: %v", ErrNoLeader, err)
	}
	return info, fmt.Errorf("look for the Idempotency-Key in %s/%d: %w", e.topic.Name, p.number, err)
}

// describeUploadTimeout covers a failover.
const describeUploadTimeout = 2 * FailoverTime

// PartitionOfBlock is the partition of the lines of a named block that have no record key.
func (p *UploadPlan) PartitionOfBlock(block string) int32 {
	var room [24]int32
	list := homes(room[:0], block, p.Partitions)
	return list[len(list)-1]
}

// DescribeUpload implements forward.UploadDescriber.
func (l *Local) DescribeUpload(_ context.Context, id plog.ID, key string) (partition.UploadInfo, error) {
	r, err := l.usedReplica(id)
	if r == nil {
		return partition.UploadInfo{}, err
	}
	return r.DescribeUpload(key), nil
}
