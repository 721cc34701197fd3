package hosted

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"github.com/chroniklog/chronik/server/internal/broker/keypurge"
	"github.com/chroniklog/chronik/server/replica"
	"github.com/chroniklog/chronik/storage/plog"
	"github.com/chroniklog/chronik/storage/record"
)

const (
	// maxPurges limits the logs that are being rewritten at once to remove erased records.
	maxPurges = 2
	// After a failure, a purge pauses for purgeBackoff times as long as it took.
	purgeBackoff = 4
)

// purges removes erased records from the replicas of this node. Only keyLoop uses it.
type purges struct {
	h     *Replicas
	of    map[*replica.Replica]*purge
	slots chan struct{}
}

type purge struct {
	keypurge.Purger
	keyTask
	retryAt time.Time
}

func newPurges(h *Replicas) *purges {
	return &purges{h, map[*replica.Replica]*purge{}, make(chan struct{}, maxPurges)}
}

func (ps *purges) visit(e *TopicEntry, r *replica.Replica, log *plog.Log, round int) {
	if !e.Limits.Erases {
		return
	}
	h, p := ps.h, ps.of[r]
	if p == nil {
		p = &purge{Purger: keypurge.Purger{Replica: r, Log: log, Wipe: h.store.Wipe, Slots: ps.slots}}
		if e.Topic.Internal {
			p.Log = internalLog{log}
		}
		ps.of[r] = p
	}
	p.round = round
	if p.running.Load() || log.ErasedOffset() == log.EndOffset() || time.Now().Before(p.retryAt) {
		return
	}
	p.running.Store(true)
	h.wg.Go(func() {
		defer p.running.Store(false)
		began := time.Now()
		err := p.Step(h.ctx, h.o.ClusterTime(), e.Limits.EraseLag)
		if err != nil {
			p.retryAt = time.Now().Add(purgeBackoff * time.Since(began))
		}
		if p.note(h.o.Now(), err) && h.ctx.Err() == nil {
			h.o.Logger.Warn("the records of erased keys are still in the files", "topic", e.Topic.Name, "partition", log.ID().Partition, "error", err)
		}
	})
}

// internalLog purges by compaction. Its writer has replaced the records that must go before it wrote the marker.
type internalLog struct{ *plog.Log }

// Erase implements keypurge.Log.
func (l internalLog) Erase(ctx context.Context, set *record.Erasures, _ plog.Suspects) error {
	if set.Len() == 0 {
		return nil
	}
	last := slices.MaxFunc(set.Keys(), func(a, b record.ErasedKey) int { return cmp.Compare(a.Offset, b.Offset) })
	return l.CompactBelow(ctx, last.Offset)
}

// Quarantined is the result of ErasedTo for a log with files that only an operator removes.
const Quarantined = -1

// ErasedTo returns the offset below which no file of this node has records that a marker of a log covers.
func (h *Replicas) ErasedTo(id plog.ID) int64 {
	if names, _ := h.store.Quarantined(id); len(names) > 0 {
		return Quarantined
	}
	if log, ok := h.store.Log(id); ok {
		return log.ErasedOffset()
	}
	if _, p, err := h.cache.PartitionByID(id); err == nil && !h.Assigned(p.State()) && !h.store.AwaitsWipe(id) {
		return math.MaxInt64
	}
	return 0 // it may still copy them from its leader, or have those of a former replica
}
